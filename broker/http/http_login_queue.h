/* broker/http/http_login_queue.h: checks passwords and tokens for all cores.
 *
 * A check travels to core 0, waits there for its turn, runs as a login job (http_login.h), and travels back. The senders limit how
 * many checks they have under way.
 *
 * OWNER  Core 0, except for http_login_check_start().
 */
#pragma once

#include "broker/http/http_login.h"

/* Must be zero-initialized. */
struct http_login_queue {
    struct api_jobs jobs;
    struct list waiting, running;
};

/* One check of credentials. Core 0 owns the struct until done() is called. At shutdown done() may
 * not be called; free the check after all cores have stopped. */
struct http_login_check {
    struct core *home;
    struct sasl_credentials credentials;
    struct http_scope scope;
    struct env_address peer, local;
    struct arena *arena;                          /* the principal is allocated here */
    void (*done)(struct http_login_check *check); /* called on the home core */

    /* The result. */
    enum { HTTP_LOGIN_UNCHECKED, HTTP_LOGIN_ACCEPTED, HTTP_LOGIN_REJECTED } result;
    struct bytes principal;
    uint64_t expires_us; /* 0: never */
    bool may_lack_user;  /* the node had not caught up with the metadata */

    /* The remaining fields are private. */
    struct http_login_queue *queue;
    struct message message;
    struct list_link link;
    struct api_job *job;
};

/* Blocks. http_login_queue_free() is safe to call after an error. */
enum err http_login_queue_open(struct core *zero, struct http_login_queue *q);
/* Abandons all current and later checks. It may be called again. */
void http_login_queue_stop(struct http_login_queue *q);
/* Blocks. Call after http_login_queue_stop(), when all cores have stopped. */
void http_login_queue_free(struct http_login_queue *q);

/* Call on the check's home core. */
void http_login_check_start(struct http_login_queue *q, struct http_login_check *check);
