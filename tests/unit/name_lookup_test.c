/* tests/unit/name_lookup_test.c: a host name lookup that outlasts a request to stop. The sanitizer finds its leak. */
#include "base/env_linux_internal.h"
#include "tests/harness/test.h"

#include <dlfcn.h>
#include <netdb.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#define HELD_NAME "held.invalid"

enum { POLL_US = 1000, POLLS_MAX = 20 * 1000 };

static sem_t release;
static pid_t held_thread;

/* Replaces the C library's function in this program. Only HELD_NAME is treated differently. */
int getaddrinfo(const char *name, const char *service, const struct addrinfo *req,
                struct addrinfo **pai)
{
    if (name == NULL || strcmp(name, HELD_NAME) != 0) {
        return ((typeof(getaddrinfo) *)dlsym(RTLD_NEXT, "getaddrinfo"))(name, service, req, pai);
    }
    __atomic_store_n(&held_thread, gettid(), __ATOMIC_SEQ_CST);
    (void)sem_wait(&release);
    return EAI_AGAIN;
}

static bool held_thread_has_ended(void)
{
    const pid_t thread = __atomic_load_n(&held_thread, __ATOMIC_SEQ_CST);
    char path[ENV_PATH_BYTES];

    (void)snprintf(path, sizeof(path), "/proc/self/task/%d", thread);
    return thread != 0 && access(path, F_OK) != 0;
}

TEST(a_lookup_that_ends_after_a_stop_frees_its_memory)
{
    struct env_address address;
    struct env_poller *poller;
    struct env *env;

    CHECK_EQ(sem_init(&release, 0, 0), 0);
    CHECK_OK(env_linux_new(&env));
    CHECK_OK(env_poller_new(env, &poller));
    CHECK_OK(env_linux_on_stop(env, poller));
    CHECK_EQ(raise(SIGTERM), 0);
    CHECK_EQ(env_resolve(env, HELD_NAME, &address), ERR_NOT_FOUND);
    CHECK_EQ(sem_post(&release), 0);
    for (int i = 0; !held_thread_has_ended(); i++) {
        CHECK(i < POLLS_MAX);
        (void)usleep(POLL_US);
    }
    env_poller_free(env, poller);
    env_linux_free(env);
}
