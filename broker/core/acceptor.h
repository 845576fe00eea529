/* broker/core/acceptor.h: a listening socket that accepts connections while its owner has room for them.
 *
 * It accepts at most ACCEPTS_PER_TURN per event loop iteration. It pauses until acceptor_resume() when the owner is full, and for
 * ACCEPTOR_PAUSE_US when the process is out of descriptors or memory. Meanwhile new connections wait in the kernel's queue.
 */
#pragma once

#include "broker/core/core.h"

enum { ACCEPTS_PER_TURN = 32, ACCEPTOR_PAUSE_US = 100 * 1000 };

/* Embed this struct in the object that owns the listening socket, and zero it before use. */
struct acceptor {
    /* Set by the owner. */
    bool (*has_room)(struct acceptor *a); /* can the owner take one more connection? */
    /* Passes an accepted socket to the owner, which must close it. */
    void (*take)(struct acceptor *a, int socket, const struct env_address *peer,
                 const struct env_address *local);

    uint16_t port;
    /* Private to acceptor.c. */
    struct core_socket socket;
    struct core *core;
    struct timer pause;
    bool open, watched, full;
};

/* Starts listening at `at`. Blocks. Returns the errors of env_listen() and env_watch(). acceptor_close() is safe after an error. */
enum err acceptor_open(struct acceptor *a, struct core *c, const struct env_endpoint *at);
/* Resumes accepting. Call it when the owner may have room again. */
void acceptor_resume(struct acceptor *a);
/* Does nothing if the acceptor is not open. */
void acceptor_close(struct acceptor *a);
