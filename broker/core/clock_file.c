/* broker/core/clock_file.c: reads and saves <data>/clock.
 *
 * FORMAT   One line: "accepted.ms=N upgrade.ms=N age.ms=N crc32c=<8 hexadecimal digits>\n". The CRC covers the text before
 *          " crc32c".
 * UPGRADE  <data>/age, "age.ms=N crc32c=...", is the age counter of earlier builds. It is only read, so a rollback finds it as
 *          it was. If it differs from the value in the clock file, an earlier build has run since and this is a new upgrade.
 * FAILURE  A failed save is logged and repeated at the next interval. An outdated file only delays expiry after a restart.
 */
#include "broker/core/clock_file.h"

#include "base/crc32c.h"
#include "base/durable_file.h"
#include "base/log.h"
#include "broker/core/node.h"
#include "storage/store.h"

#include <stdio.h>

enum { ACCEPTED, UPGRADE, AGE, FIELDS, LINE_BYTES_MAX = 160 };

/* The age file has only the last field. */
static const char *const field_names[FIELDS] = {"accepted.ms=", "upgrade.ms=", "age.ms="};

static struct bytes print(const int64_t values[FIELDS], int first, char text[LINE_BYTES_MAX])
{
    size_t len = 0;

    for (int i = first; i < FIELDS; i++) {
        len += (size_t)snprintf(text + len, LINE_BYTES_MAX - len, "%s%s%" PRId64,
                                i == first ? "" : " ", field_names[i], values[i]);
    }
    len += (size_t)snprintf(text + len, LINE_BYTES_MAX - len, " crc32c=%08" PRIx32 "\n",
                            crc32c(0, (struct bytes){(const uint8_t *)text, len}));
    return (struct bytes){(const uint8_t *)text, len};
}

/* Parses a line of the file. The field names and the CRC are checked by printing the values again and comparing the two lines. */
static bool parse(struct bytes line, int first, int64_t values[FIELDS])
{
    char again[LINE_BYTES_MAX];
    struct bytes rest = line;

    for (int i = first; i < FIELDS; i++) {
        size_t from = strlen(field_names[i]);
        ptrdiff_t end = bytes_find(rest, ' ');

        if (end <= (ptrdiff_t)from ||
            bytes_to_i64(bytes_slice(rest, from, (size_t)end - from), &values[i]) != OK ||
            values[i] < 0 || values[i] > INT64_MAX / 4) {
            return false;
        }
        rest = bytes_slice(rest, (size_t)end + 1, SIZE_MAX);
    }
    return bytes_equal(print(values, first, again), line);
}

/* Reads the named file. On any error (such as ERR_NOT_FOUND or ERR_MALFORMED) all values are set to 0. */
static enum err load(struct env *env, const char *data_dir, const char *name, int first,
                     int64_t values[FIELDS])
{
    char text[LINE_BYTES_MAX];
    size_t len;
    enum err e = small_file_read(env, data_dir, name, text, sizeof(text), &len);

    if (e == OK && !parse((struct bytes){(const uint8_t *)text, len}, first, values)) {
        log_warn("a clock file is damaged; existing data may expire later than configured",
                 "path=%s/%s", data_dir, name);
        e = ERR_MALFORMED;
    }
    if (e != OK) {
        memset(values, 0, FIELDS * sizeof(*values));
    }
    return e;
}

static enum err write_file(const struct node *n)
{
    const struct clock_file *f = &n->clock;
    const int64_t values[FIELDS] = {f->accepted_ms, MAX(f->upgrade.wall_ms, 0), f->upgrade.age_ms};
    char text[LINE_BYTES_MAX];

    return small_file_write(n->env, n->data_dir, "clock", print(values, ACCEPTED, text));
}

static void warn_unless_saved(const struct node *n, enum err e)
{
    if (e != OK) {
        log_warn("cannot save the clock file", "path=%s/clock error=%s", n->data_dir, err_name(e));
    }
}

static void save(struct timer *t);

static void run(struct env_job *job)
{
    struct node *n = CONTAINER_OF(CONTAINER_OF(job, struct core_job, job), struct node, clock.job);

    n->clock.err = write_file(n);
}

static void saved(struct core *c, struct core_job *job)
{
    struct clock_file *f = CONTAINER_OF(job, struct clock_file, job);

    warn_unless_saved(c->node, f->err);
    f->saving = false;
    f->timer.fire = save;
    core_timer(c, &f->timer, (uint64_t)CLOCK_SAVE_MS * US_PER_MS);
}

static void save(struct timer *t)
{
    struct node *n = CONTAINER_OF(t, struct node, clock.timer);
    struct clock_file *f = &n->clock;

    f->accepted_ms = store_accepted_ms(n->cores[0]->store);
    f->saving = true;
    f->job = (struct core_job){.job = {.run = run, .home = n->cores[0]->poller}, .done = saved};
    env_job_submit(n->env, n->slow_lane, &f->job.job);
}

enum err clock_file_read(struct env *env, const char *data_dir, int64_t *accepted_ms)
{
    int64_t values[FIELDS];
    const enum err e = load(env, data_dir, "clock", ACCEPTED, values);

    *accepted_ms = values[ACCEPTED];
    return e == ERR_NOT_FOUND || e == ERR_MALFORMED ? OK : e;
}

enum err clock_file_open(struct core *core_0)
{
    struct node *n = core_0->node;
    struct clock_file *f = &n->clock;
    int64_t old[FIELDS], values[FIELDS];

    enum err e = load(n->env, n->data_dir, "age", AGE, old);
    TRY(e == ERR_NOT_FOUND || e == ERR_MALFORMED ? OK : e);
    e = load(n->env, n->data_dir, "clock", ACCEPTED, values);
    TRY(e == ERR_NOT_FOUND || e == ERR_MALFORMED ? OK : e);

    uint64_t now_us = env_now_us(n->env);
    if (e !=
        ERR_NOT_FOUND) { /* a corrupt file yields time 0 (1970), so the current time is treated as a clock step */
        expiry_clock_resume(&f->at_start, now_us, values[ACCEPTED]);
        f->at_start.logs = true;
    }
    int64_t now_ms = expiry_clock_read(&f->at_start, now_us, env_wall_ms(n->env)).latest_ms;
    bool upgraded = values[UPGRADE] >= EXPIRY_STAMP_MIN_MS && values[AGE] == old[AGE];
    f->upgrade =
        (struct expiry_upgrade){.age_ms = old[AGE], .wall_ms = upgraded ? values[UPGRADE] : now_ms};
    f->timer.fire = save;
    core_timer(core_0, &f->timer, 0);
    return OK;
}

void clock_file_close(struct core *core_0)
{
    struct node *n = core_0->node;

    if (core_0->store != NULL && !n->clock.saving) {
        n->clock.accepted_ms = store_accepted_ms(core_0->store);
        warn_unless_saved(n, write_file(n));
    }
}
