/* base/env_linux_write.c: submits several direct writes, or several syncs, to the disk at once with Linux AIO.
 *
 * WHY      Each wait for the disk costs a notification of the device and a wake-up, and syncs share a cache flush only if they
 *          wait at the same time. io_submit(2) passes many requests at once. Containers allow it by default, unlike io_uring.
 * OWNER    A call borrows an AIO context from the env's cache. Contexts are reused, because io_destroy(2) takes milliseconds.
 * FAILURE  Ordinary system calls are the fallback if there is no context, or if the kernel rejects a request or writes only part.
 *          A write or sync that failed on the disk is not retried.
 */
#include "base/env_linux_internal.h"

#include <sys/syscall.h>
#include <unistd.h>

/* Returns 0 if the kernel cannot create another context. */
static aio_context_t context_take(struct write_contexts *pool)
{
    aio_context_t context = 0;

    (void)pthread_mutex_lock(&pool->lock);
    if (pool->count > 0) {
        context = pool->idle[--pool->count];
    }
    (void)pthread_mutex_unlock(&pool->lock);
    if (context == 0 && syscall(SYS_io_setup, (long)ENV_WRITES_MAX, &context) != 0) {
        return 0;
    }
    return context;
}

static void context_give(struct write_contexts *pool, aio_context_t context)
{
    (void)pthread_mutex_lock(&pool->lock);
    bool has_room = pool->count < WRITE_CONTEXTS_MAX;
    if (has_room) {
        pool->idle[pool->count++] = context;
    }
    (void)pthread_mutex_unlock(&pool->lock);
    if (!has_room) {
        (void)syscall(SYS_io_destroy, context);
    }
}

/* Returns how many requests the kernel accepted, and sets the result of each of those: a byte count or -errno. */
static int submit_and_wait(struct env *e, struct iocb *requests, int count, int64_t *results)
{
    struct write_contexts *pool = &CONTAINER_OF(e, struct env_linux, env)->write_contexts;
    aio_context_t context = count > 1 ? context_take(pool) : 0;
    struct iocb *list[ENV_WRITES_MAX];
    struct io_event events[ENV_WRITES_MAX];

    if (context == 0) {
        return 0;
    }
    for (int i = 0; i < count; i++) {
        requests[i].aio_data = (unsigned)i;
        list[i] = &requests[i];
    }
    long accepted = syscall(SYS_io_submit, context, (long)count, list);
    for (long left = accepted; left > 0;) {
        long got = syscall(SYS_io_getevents, context, left, left, events, NULL);

        ASSERT(got >= 0 || errno == EINTR); /* any other error means invalid arguments */
        for (long i = 0; i < got; i++, left--) {
            results[events[i].data] = events[i].res;
        }
    }
    context_give(pool, context);
    return accepted < 0 ? 0 : (int)accepted;
}

static enum err finish_write(struct env *e, const struct env_write *w, int64_t result)
{
    if (result < 0 && result != -EINVAL && result != -EAGAIN && result != -EINTR) {
        return env_linux_file_error((int)-result, "write", w->file);
    }
    size_t done = (size_t)MAX(result, 0);
    struct env_slice rest = {(uint8_t *)w->bytes.at + done, w->bytes.len - done};

    return env_write(e, w->file, &rest, 1, w->position + done);
}

static void write_all(struct env *e, struct env_write *writes, int count)
{
    struct iocb requests[ENV_WRITES_MAX];
    int64_t results[ENV_WRITES_MAX] = {0};

    ASSERT(count <= ENV_WRITES_MAX);
    for (int i = 0; i < count; i++) {
        requests[i] = (struct iocb){.aio_lio_opcode = IOCB_CMD_PWRITE,
                                    .aio_fildes = (uint32_t)writes[i].file,
                                    .aio_buf = (uintptr_t)writes[i].bytes.at,
                                    .aio_nbytes = writes[i].bytes.len,
                                    .aio_offset = (int64_t)writes[i].position};
    }
    (void)submit_and_wait(e, requests, count, results);
    for (int i = 0; i < count; i++) {
        err_keep(writes[i].outcome, finish_write(e, &writes[i], results[i]));
    }
}

/* The kernel syncs through the given descriptor, so it reports lost writes as fdatasync(2) does. */
static void sync_each(struct env *e, struct env_sync *files, int count)
{
    struct iocb requests[ENV_WRITES_MAX];
    int64_t results[ENV_WRITES_MAX] = {0};

    ASSERT(count <= ENV_WRITES_MAX);
    for (int i = 0; i < count; i++) {
        requests[i] =
            (struct iocb){.aio_lio_opcode = IOCB_CMD_FDSYNC, .aio_fildes = (uint32_t)files[i].file};
    }
    int accepted = submit_and_wait(e, requests, count, results);
    for (int i = 0; i < count; i++) {
        if (i >= accepted) {
            err_keep(files[i].outcome, env_sync(e, files[i].file));
        } else if (results[i] != 0) {
            err_keep(files[i].outcome,
                     env_linux_file_error((int)-results[i], "sync", files[i].file));
        }
    }
}

void env_linux_write_init(struct env_linux *e)
{
    (void)pthread_mutex_init(&e->write_contexts.lock, NULL); /* cannot fail on Linux */
    e->calls.write_all = write_all;
    e->calls.sync_each = sync_each;
}

void env_linux_write_deinit(struct env_linux *e)
{
    for (int i = 0; i < e->write_contexts.count; i++) {
        (void)syscall(SYS_io_destroy, e->write_contexts.idle[i]);
    }
    (void)pthread_mutex_destroy(&e->write_contexts.lock);
}
