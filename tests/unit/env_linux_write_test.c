/* tests/unit/env_linux_write_test.c: several writes and syncs at once, on real files. */
#include "base/env_linux.h"
#include "base/mem.h"
#include "tests/harness/test.h"

#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

enum { BLOCK_BYTES = 4096, FILES = ENV_WRITES_MAX, WRITE_BYTES = 2 * BLOCK_BYTES };

struct files {
    struct env *env;
    uint8_t *memory;
    struct env_write writes[FILES];
    struct env_sync syncs[FILES];
    struct err_kept outcomes[FILES];
};

/* Opens unnamed files for direct I/O, and prepares two blocks for each, filled with the file's
 * number. */
static void files_open(struct files *f)
{
    *f = (struct files){.memory = mem_pages((size_t)(FILES + 1) * WRITE_BYTES)};
    CHECK_OK(env_linux_new(&f->env));
    CHECK(f->memory != NULL);
    for (int i = 0; i < FILES; i++) {
        char path[] = "/tmp/weir-test-XXXXXX";
        uint8_t *at = f->memory + (size_t)i * WRITE_BYTES;
        int file;

        CHECK_EQ(close(mkstemp(path)), 0);
        CHECK_OK(env_open(f->env, path, ENV_OPEN_WRITE | ENV_OPEN_DIRECT, &file));
        CHECK_OK(env_unlink(f->env, path));
        CHECK_OK(env_truncate(f->env, file, (uint64_t)(i % 2) * 4 * BLOCK_BYTES));
        memset(at, i + 1, WRITE_BYTES);
        f->writes[i] = (struct env_write){file, {at, WRITE_BYTES}, BLOCK_BYTES, &f->outcomes[i]};
        f->syncs[i] = (struct env_sync){file, &f->outcomes[i]};
    }
}

static void check_written(struct files *f, int i)
{
    const struct env_write *w = &f->writes[i];
    uint8_t *to = f->memory + (size_t)FILES * WRITE_BYTES;
    size_t got;

    CHECK_OK(f->outcomes[i].err);
    CHECK_OK(env_read(f->env, w->file, to, w->bytes.len, w->position, &got));
    CHECK_EQ(got, w->bytes.len);
    CHECK(memcmp(to, w->bytes.at, got) == 0);
}

static void files_close(struct files *f)
{
    for (int i = 0; i < FILES; i++) {
        CHECK_OK(env_close(f->env, f->writes[i].file));
    }
    mem_free(f->memory);
    env_linux_free(f->env);
}

TEST(writes_and_syncs_of_many_files_all_arrive)
{
    struct files f;

    files_open(&f);
    f.writes[3].bytes.len = 100; /* not aligned: the page cache takes it */
    env_write_all(f.env, f.writes, FILES);
    env_sync_each(f.env, f.syncs, FILES);
    for (int i = 0; i < FILES; i++) {
        check_written(&f, i);
    }
    files_close(&f);
}

/* The kernel shortens the write that crosses the limit, and fails the write beyond it. */
TEST(a_write_that_fails_or_is_cut_short_fails_alone)
{
    struct files f;
    struct rlimit before;

    files_open(&f);
    f.writes[2].position = (uint64_t)7 * BLOCK_BYTES;
    f.writes[5].position = (uint64_t)9 * BLOCK_BYTES;
    CHECK(signal(SIGXFSZ, SIG_IGN) != SIG_ERR && getrlimit(RLIMIT_FSIZE, &before) == 0);
    CHECK_EQ(setrlimit(RLIMIT_FSIZE, &(struct rlimit){(rlim_t)8 * BLOCK_BYTES, before.rlim_max}),
             0);
    env_write_all(f.env, f.writes, FILES);
    CHECK_EQ(setrlimit(RLIMIT_FSIZE, &before), 0);
    for (int i = 0; i < FILES; i++) {
        if (i == 2 || i == 5) {
            CHECK(f.outcomes[i].err != OK && strstr(f.outcomes[i].why, "weir-test-") != NULL);
        } else {
            check_written(&f, i);
        }
    }
    files_close(&f);
}

/* The kernel rejects the sync of the pipe, and all later ones in the same submission. */
TEST(a_sync_that_fails_does_not_hide_the_later_ones)
{
    struct files f;
    int ends[2];

    files_open(&f);
    CHECK_EQ(pipe(ends), 0);
    f.syncs[4].file = ends[0];
    f.syncs[9].file = ends[1];
    env_sync_each(f.env, f.syncs, FILES);
    for (int i = 0; i < FILES; i++) {
        CHECK_EQ(f.outcomes[i].err != OK, i == 4 || i == 9);
    }
    CHECK(close(ends[0]) == 0 && close(ends[1]) == 0);
    files_close(&f);
}
