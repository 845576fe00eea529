/* base/env_linux_net.c: TCP sockets that never block.
 *
 * WHY      The broker and the command line need the same few calls, over IPv4 and IPv6 alike.
 * FORMAT   An address is text. "" listens on everything the machine has, both families on one socket where
 *          there is IPv6; so do "::" and, as in Java, "0.0.0.0": "localhost" is often ::1 first, and people who write
 *          0.0.0.0 mean to be reached. Peers that reach such a socket over IPv4 are shown in IPv4
 *          form. A host name is resolved by getaddrinfo(3), which may block: listening happens at start-up
 *          only, a broker has a helper resolve names (env_resolve()), and the command line may wait. Of several
 *          addresses of a name an IPv4 one is taken first: that is where Java listens at a name. "localhost" needs no
 *          /etc/hosts, which a bare container or chroot may lack.
 * OWNER    No state: a socket is its descriptor.
 * FAILURE  Would block: ERR_AGAIN, without a crumb. The peer or the way to it is gone: ERR_CLOSED. Out of
 *          descriptors or of kernel memory: ERR_LIMIT; the listener stays readable, so stop watching it for
 *          a while. A connection that died in the queue of a listener is ERR_AGAIN, not an error.
 * LIMITS   LISTEN_BACKLOG connections wait to be accepted (or fewer: net.core.somaxconn).
 */
#include "base/env_linux_internal.h"
#include "base/mem.h"

#include <arpa/inet.h>
#include <limits.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { LISTEN_BACKLOG = 4096, ENDPOINT_TEXT_BYTES = ENV_HOST_BYTES + 8 };
enum {
    LOOKUP_WHY_BYTES = 2 * ENV_HOST_BYTES,
    LOOKUP_POLL_NS = 100 * 1000 * 1000,
    NS_PER_SECOND = 1000 * 1000 * 1000,
};

static_assert(ENV_ADDRESS_BYTES >= INET6_ADDRSTRLEN, "every address fits");

union sock_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
    struct sockaddr_storage room;
};

static socklen_t address_bytes(const union sock_address *a)
{
    return a->any.sa_family == AF_INET ? sizeof(a->v4) : sizeof(a->v6);
}

static void set_port(union sock_address *a, uint16_t port)
{
    if (a->any.sa_family == AF_INET) {
        a->v4.sin_port = htons(port);
    } else {
        a->v6.sin6_port = htons(port);
    }
}

/* "host:port" for crumbs. */
static const char *say(const struct env_endpoint *a, char text[ENDPOINT_TEXT_BYTES])
{
    (void)snprintf(text, ENDPOINT_TEXT_BYTES, "%s:%u", a->host, a->port);
    return text;
}

static void to_text(const union sock_address *a, struct env_address *out)
{
    static const uint8_t v4_mapped[12] = {[10] = 0xff, [11] = 0xff};
    const void *at = &a->v4.sin_addr;
    int family = AF_INET;

    out->port = ntohs(a->any.sa_family == AF_INET ? a->v4.sin_port : a->v6.sin6_port);
    if (a->any.sa_family == AF_INET6) {
        bool mapped = memcmp(&a->v6.sin6_addr, v4_mapped, sizeof(v4_mapped)) == 0;
        at = mapped ? a->v6.sin6_addr.s6_addr + sizeof(v4_mapped) : a->v6.sin6_addr.s6_addr;
        family = mapped ? AF_INET : AF_INET6;
    }
    const char *text = inet_ntop(family, at, out->host, sizeof(out->host));
    ASSERT(text != NULL);
}

static enum err resolve_name(const struct env_endpoint *a, union sock_address *out)
{
    struct addrinfo want = {.ai_socktype = SOCK_STREAM, .ai_family = AF_UNSPEC}, *found = NULL;
    int failed = getaddrinfo(a->host, NULL, &want, &found);

    if (failed != 0 && strcmp(a->host, "localhost") == 0) {
        out->v4 =
            (struct sockaddr_in){.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
        return OK;
    }
    if (failed != 0) {
        return fail(ERR_NOT_FOUND, "cannot resolve host '%s': %s", a->host, gai_strerror(failed));
    }
    const struct addrinfo *best = NULL;
    for (const struct addrinfo *i = found; i != NULL; i = i->ai_next) {
        if (i->ai_family == AF_INET || (i->ai_family == AF_INET6 && best == NULL)) {
            best = i;
        }
        if (i->ai_family == AF_INET) {
            break;
        }
    }
    bool known = best != NULL && best->ai_addrlen <= sizeof(out->room);
    if (known) {
        memcpy(&out->room, best->ai_addr, best->ai_addrlen);
    }
    freeaddrinfo(found);
    return known ? OK : fail(ERR_UNSUPPORTED, "host '%s' has no IP address", a->host);
}

static enum err resolve(const struct env_endpoint *a, union sock_address *out)
{
    *out = (union sock_address){0};
    ASSERT(memchr(a->host, 0, sizeof(a->host)) != NULL);
    if (inet_pton(AF_INET, a->host, &out->v4.sin_addr) == 1) {
        out->v4.sin_family = AF_INET;
    } else if (a->host[0] == 0 || inet_pton(AF_INET6, a->host, &out->v6.sin6_addr) == 1) {
        out->v6.sin6_family = AF_INET6; /* "" leaves the address at "::" */
    } else {
        TRY(resolve_name(a, out));
    }
    set_port(out, a->port);
    return OK;
}

/* One call of getaddrinfo(3), on a thread of its own. */
struct lookup {
    struct env_endpoint name;
    union sock_address found;
    enum err err;
    char why[LOOKUP_WHY_BYTES];
    /* The thread and its caller share the struct. The second to release it frees it. */
    atomic_bool has_one_owner;
};

static void release_lookup(struct lookup *l)
{
    if (atomic_exchange(&l->has_one_owner, true)) {
        mem_free(l);
    }
}

static void *look_up(void *context)
{
    struct lookup *l = context;

    l->err = resolve(&l->name, &l->found);
    (void)snprintf(l->why, sizeof(l->why), "%s", l->err == OK ? "" : err_reason());
    release_lookup(l);
    return NULL;
}

/* getaddrinfo(3) cannot be interrupted, and waits many seconds for a silent name server. A process that is stopping leaves the
 * thread behind and exits. Returns false in that case. */
static bool look_up_unless_stopped(struct lookup *l)
{
    pthread_t thread;

    if (pthread_create(&thread, NULL, look_up, l) != 0) {
        (void)look_up(l);
        return true;
    }
    do {
        struct timespec until;

        (void)clock_gettime(CLOCK_REALTIME, &until);
        until.tv_nsec += LOOKUP_POLL_NS;
        until.tv_sec += until.tv_nsec / NS_PER_SECOND;
        until.tv_nsec %= NS_PER_SECOND;
        if (pthread_timedjoin_np(thread, NULL, &until) == 0) {
            return true;
        }
    } while (!env_linux_stop_asked());
    (void)pthread_detach(thread);
    return false;
}

static enum err net_resolve(struct env *e, const char *host, struct env_address *out)
{
    struct env_endpoint name = {0};

    (void)e;
    TRY(bytes_to_cstr(bytes_of(host), name.host, sizeof(name.host)));
    struct lookup *l = mem_zalloc(1, sizeof(*l));
    if (l == NULL) {
        return fail(ERR_NOMEM, "no memory to look up '%s'", host);
    }
    l->name = name;
    if (!look_up_unless_stopped(l)) {
        release_lookup(l);
        return fail(ERR_NOT_FOUND, "cannot resolve host '%s': the process is stopping", host);
    }
    enum err result = l->err == OK ? OK : fail(l->err, "%s", l->why);
    if (result == OK) {
        to_text(&l->found, out);
    }
    release_lookup(l);
    return result;
}

static void set_option(int socket, int level, int option, int value)
{
    (void)setsockopt(socket, level, option, &value, sizeof(value));
}

/* A bound and listening socket; or -1 and errno. */
static int open_listener(const union sock_address *a)
{
    int s = socket(a->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

    if (s < 0) {
        return -1;
    }
    set_option(s, SOL_SOCKET, SO_REUSEADDR, 1);
    if (a->any.sa_family == AF_INET6) {
        set_option(s, IPPROTO_IPV6, IPV6_V6ONLY, 0);
    }
    if (bind(s, &a->any, address_bytes(a)) != 0 || listen(s, LISTEN_BACKLOG) != 0) {
        int number = errno;
        (void)close(s);
        errno = number;
        return -1;
    }
    return s;
}

/* The same at every address of the machine; *a becomes what was bound. Without IPv6 that is IPv4 alone. Likewise for
 * "0.0.0.0" when the port's IPv6 half is in use: another listener of ours may be at [::1]. */
static int open_listener_everywhere(union sock_address *a, uint16_t port)
{
    bool asked_v4 = a->any.sa_family == AF_INET;

    *a = (union sock_address){.v6 = {.sin6_family = AF_INET6, .sin6_port = htons(port)}};
    int s = open_listener(a);
    if (s < 0 &&
        (errno == EAFNOSUPPORT || errno == EADDRNOTAVAIL || (errno == EADDRINUSE && asked_v4))) {
        *a = (union sock_address){.v4 = {.sin_family = AF_INET, .sin_port = htons(port)}};
        s = open_listener(a);
    }
    return s;
}

static bool is_everywhere(const union sock_address *a)
{
    return a->any.sa_family == AF_INET ? a->v4.sin_addr.s_addr == htonl(INADDR_ANY)
                                       : IN6_IS_ADDR_UNSPECIFIED(&a->v6.sin6_addr);
}

static enum err net_listen(struct env *e, const struct env_endpoint *at, int *out, uint16_t *port)
{
    union sock_address a;
    socklen_t bytes = sizeof(a);
    char text[ENDPOINT_TEXT_BYTES];

    (void)e;
    TRY(resolve(at, &a));
    int s = is_everywhere(&a) ? open_listener_everywhere(&a, at->port) : open_listener(&a);
    if (s < 0) {
        return fail_errno(errno, "listen on", say(at, text));
    }
    int failed = getsockname(s, &a.any, &bytes);
    ASSERT(failed == 0);
    *port = ntohs(a.any.sa_family == AF_INET ? a.v4.sin_port : a.v6.sin6_port);
    *out = s;
    return OK;
}

/* Errors that accept4(2) passes on from a connection that is already dead, and interruption. */
static bool died_in_queue(int number)
{
    static const int numbers[] = {EINTR,       ECONNABORTED, EPROTO, ENETDOWN,
                                  ENOPROTOOPT, EHOSTDOWN,    ENONET, EHOSTUNREACH,
                                  EOPNOTSUPP,  ENETUNREACH,  EAGAIN, EPERM};

    for (size_t i = 0; i < COUNT_OF(numbers); i++) {
        if (numbers[i] == number) {
            return true;
        }
    }
    return false;
}

static enum err net_accept(struct env *e, int listener, int *out, struct env_address *peer,
                           struct env_address *local)
{
    union sock_address theirs = {0}, ours = {0};
    socklen_t their_bytes = sizeof(theirs), our_bytes = sizeof(ours);

    (void)e;
    int s = accept4(listener, &theirs.any, &their_bytes, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (s < 0 && died_in_queue(errno)) {
        return ERR_AGAIN;
    }
    if (s < 0) {
        return errno == ENOMEM ? fail(ERR_LIMIT, "accept: no kernel memory")
                               : fail_errno(errno, "accept", "a connection");
    }
    set_option(s, IPPROTO_TCP, TCP_NODELAY, 1);
    set_option(s, SOL_SOCKET, SO_KEEPALIVE, 1);
    if (getsockname(s, &ours.any, &our_bytes) != 0) {
        (void)close(s);
        return ERR_AGAIN;
    }
    to_text(&theirs, peer);
    to_text(&ours, local);
    *out = s;
    return OK;
}

static enum err net_connect(struct env *e, const struct env_endpoint *to, int *out)
{
    union sock_address a;
    char text[ENDPOINT_TEXT_BYTES];

    (void)e;
    TRY(resolve(to, &a));
    int s = socket(a.any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (s < 0) {
        return fail_errno(errno, "create a socket for", say(to, text));
    }
    set_option(s, IPPROTO_TCP, TCP_NODELAY, 1);
    set_option(s, SOL_SOCKET, SO_KEEPALIVE, 1);
    if (connect(s, &a.any, address_bytes(&a)) != 0 && errno != EINPROGRESS && errno != EINTR) {
        int number = errno;
        (void)close(s);
        return fail_errno(number, "connect to", say(to, text));
    }
    *out = s;
    return OK;
}

static enum err net_connect_result(struct env *e, int socket)
{
    union sock_address a;
    socklen_t bytes = sizeof(a), number_bytes = sizeof(int);
    int number = 0;

    (void)e;
    if (getsockopt(socket, SOL_SOCKET, SO_ERROR, &number, &number_bytes) != 0) {
        number = errno;
    }
    if (number != 0) {
        return fail_errno(number, "connect to", "the peer");
    }
    return getpeername(socket, &a.any, &bytes) == 0 ? OK : ERR_AGAIN;
}

static enum err net_receive(struct env *e, int socket, void *to, size_t len, size_t *got)
{
    ssize_t n;

    (void)e;
    ASSERT(len > 0);
    do {
        n = recv(socket, to, len, MSG_DONTWAIT);
    } while (n < 0 && errno == EINTR);
    if (n < 0) {
        return errno == EAGAIN ? ERR_AGAIN : fail_errno(errno, "receive from", "the peer");
    }
    if (n == 0) {
        return fail(ERR_CLOSED, "the peer closed the connection");
    }
    *got = (size_t)n;
    return OK;
}

static enum err net_send(struct env *e, int socket, const struct env_slice *slices, int count,
                         size_t *sent)
{
    /* struct env_slice has the layout of struct iovec, and sendmsg() does not write to it. */
    struct msghdr m = {.msg_iov = (struct iovec *)(uintptr_t)slices,
                       .msg_iovlen = (size_t)MIN(count, IOV_MAX)};
    ssize_t n;

    (void)e;
    ASSERT(count >= 0);
    do {
        n = sendmsg(socket, &m, MSG_NOSIGNAL | MSG_DONTWAIT);
    } while (n < 0 && errno == EINTR);
    if (n < 0) {
        return errno == EAGAIN ? ERR_AGAIN : fail_errno(errno, "send to", "the peer");
    }
    *sent = (size_t)n;
    return OK;
}

static void net_set_receive_threshold(struct env *e, int socket, uint32_t bytes)
{
    (void)e;
    set_option(socket, SOL_SOCKET, SO_RCVLOWAT, (int)MAX(bytes, 1u));
}

static void net_close(struct env *e, int socket)
{
    (void)e;
    (void)close(socket);
}

void env_linux_net_calls(struct env_vtable *v)
{
    v->resolve = net_resolve;
    v->listen = net_listen;
    v->accept = net_accept;
    v->connect = net_connect;
    v->connect_result = net_connect_result;
    v->receive = net_receive;
    v->send = net_send;
    v->set_receive_threshold = net_set_receive_threshold;
    v->close_socket = net_close;
}
