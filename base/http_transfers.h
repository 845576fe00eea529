/* base/http_transfers.h: many HTTP requests at a time on one thread, made by libcurl, with a shared pool of connections.
 *
 * Use it where base/http_client.h would need too many threads. One thread at a time may use a set; only http_transfers_wake() may be
 * called from another. Redirects are not followed. The proxy variables of the environment apply. Certificates are always verified.
 */
#pragma once

#include "base/http_client.h"

struct http_transfers;

struct http_transfer {
    /* The request. The strings and headers are copied; the body must stay valid until the transfer is removed. */
    const char *method, *url;
    const struct http_client_header *headers;
    uint32_t header_count;
    const struct bytes *slices; /* the body; NULL sends none */
    uint32_t slice_count;
    const char *ca_file; /* NULL uses the system's trust store */

    /* The body of a 2xx response goes to `to` if that is set. Any other body is appended to `body`. */
    void *to;
    size_t to_bytes;
    struct buf *body;

    /* Results. */
    uint64_t moved_bytes; /* bytes of the request and response bodies transferred so far */
    size_t got;           /* bytes in `to` */
    bool
        is_truncated; /* the body did not fit, and the transfer was ended there; that is not an error */
    int status;
    /* OK for a complete response with any status. ERR_AGAIN: the network failed. ERR_USAGE: TLS or the URL is set up wrongly. */
    enum err err;
    const char *why;    /* a static error text, without the URL or host */
    const char *detail; /* may name the host; valid until the transfer is removed */

    struct http_transfer_state *state; /* not NULL while the transfer is in a set */
};

/* Blocks. Errors as for http_client_open(). */
enum err http_transfers_open(uint32_t connections_max, struct http_transfers **out);
/* All transfers must have been removed. `set` may be NULL. */
void http_transfers_close(struct http_transfers *set);

/* Starts the transfer. Fails with ERR_USAGE if a header is invalid, or with ERR_NOMEM or ERR_UNSUPPORTED. */
enum err http_transfers_add(struct http_transfers *set, struct http_transfer *t);
/* Aborts the transfer if it has not ended. Does nothing if it is not in the set. May block while a host name is being resolved. */
void http_transfers_remove(struct http_transfers *set, struct http_transfer *t);

/* Sends and receives what is possible without waiting. */
void http_transfers_work(struct http_transfers *set);
/* The next transfer that has ended, or NULL. It stays in the set. */
struct http_transfer *http_transfers_ended(struct http_transfers *set);
/* A response header of a transfer that is in the set, or BYTES_NULL. Valid until the next call. */
struct bytes http_transfer_header(struct http_transfers *set, const struct http_transfer *t,
                                  const char *name);

/* Blocks until there is work, the time has passed, or a wake-up arrives. Returns true if a socket is ready. */
bool http_transfers_wait(struct http_transfers *set, uint32_t timeout_ms);
/* Ends the current or the next wait. */
void http_transfers_wake(struct http_transfers *set);
