/* base/env_linux_internal.h: what the chapters of env_linux share. Nobody else includes it but its test.
 *
 *     env_linux.c         the table, clock, randomness, stop signals
 *     env_linux_file.c    files
 *     env_linux_write.c   several writes or syncs at once
 *     env_linux_net.c     sockets
 *     env_linux_poll.c    pollers and wake-ups
 *     env_linux_jobs.c    lanes and helper threads
 *     env_linux_actor.c   the threads of an actor
 *     env_linux_network.c which addresses the machine has
 *     env_linux_limits.c  what the machine and its control groups allow
 */
#pragma once

#include "base/env_linux.h"

#include <errno.h>
#include <linux/aio_abi.h>
#include <pthread.h>
#include <stdatomic.h>

enum { ENV_LINUX_NAME_BYTES = 16 }; /* of a thread */
enum { WRITE_CONTEXTS_MAX = 64 };

/* Kernel contexts for io_submit(2) that no thread is using. */
struct write_contexts {
    pthread_mutex_t lock;
    int count;
    aio_context_t idle[WRITE_CONTEXTS_MAX];
};

struct env_linux {
    struct env env; /* first */
    struct env_vtable calls;
    struct write_contexts write_contexts;
};

/* What a caller should do about an errno. */
enum err env_linux_error(int number);
/* Says errno in words. */
const char *env_linux_error_text(int number);

/* fail() for the errno of a system call on something that has a name. A macro, so that the crumb names the
 * line of the call. */
#define fail_errno(number, doing, name) \
    fail(env_linux_error(number), "%s %s: %s", (doing), (name), env_linux_error_text(number))

/* The same for a call on an open file. */
enum err env_linux_file_error(int number, const char *doing, int file);

/* The calls of a chapter, filled into the table. */
void env_linux_file_calls(struct env_vtable *v);
void env_linux_net_calls(struct env_vtable *v);
void env_linux_poll_calls(struct env_vtable *v);
void env_linux_job_calls(struct env_vtable *v);
void env_linux_actor_calls(struct env_vtable *v);
void env_linux_write_init(struct env_linux *e);
void env_linux_write_deinit(struct env_linux *e);

/* Starts a thread that no signal interrupts, except those of its own faults. Returns 0 or an errno. */
int env_linux_thread_create(const char *name, size_t stack_bytes, void *(*run)(void *),
                            void *context, pthread_t *out);
/* Lets the calling thread, and those that it starts, react sooner on a busy machine. Their share of the CPU stays the same. Does
 * nothing if the kernel refuses, or if the operator chose another scheduling policy. */
void env_linux_shorten_slice(void);

/* The calling actor takes this job to run it in place, and calls env_linux_lane_resume() later. False: it cannot, or the
 * caller is no actor. */
bool env_linux_actor_defer(struct env_lane *l, struct env_job *job);
/* Lets the helper continue, beginning with `not_run` unless that is NULL. */
void env_linux_lane_resume(struct env_lane *l, struct env_job *not_run);
enum env_linux_wait {
    ENV_LINUX_POLL,    /* call epoll_wait() with the timeout that is left */
    ENV_LINUX_JOB_RAN, /* a job has ended in place and nothing else has arrived */
    ENV_LINUX_ENDED,   /* the actor has ended on its other thread: do not touch the poller */
};
/* Called before each epoll_wait() of a poller. It may run a deferred job or do the waiting, and then changes the timeout. */
enum env_linux_wait env_linux_actor_wait(int64_t *timeout_us);

int env_linux_poller_epoll(const struct env_poller *p);
/* Each time that this descriptor becomes readable, a wait ends without an event. False: errno says why not. */
bool env_linux_poller_add_wake(struct env_poller *p, int descriptor);
/* Makes the poller's epoll readable, even if its actor is awake. Any thread, and signal handlers. */
void env_linux_poller_interrupt(struct env_poller *p);
/* The poller's actor does not sleep, so a wake needs no system call. */
void env_linux_poller_awake(struct env_poller *p);

/* Gives a finished job to its home poller. Any thread. */
void env_linux_job_done(struct env_job *job);
/* Ends a wait. Any thread, and signal handlers. */
void env_linux_wake(struct env *e, struct env_poller *p);

/* The same as in env_linux.h, with the files of /proc and /sys below `root` ("" for the real ones), and the
 * machine's own number given. */
int env_linux_core_count_below(const char *root, int machine);
uint64_t env_linux_memory_bytes_below(const char *root, uint64_t machine);
void env_linux_network_below(const char *root, struct network *out);
