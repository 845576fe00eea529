/* broker/links/sync_call.h: a chain of requests by which a step asks the source and changes this cluster, one request at a time.
 *
 * A step embeds it in its own state, which lives in the run's arena. OWNER: the run's core.
 */
#pragma once

#include "broker/calls/broker_call.h"
#include "broker/links/link_task.h"
#include "schema/errors.h"
#include "schema/incremental_alter_configs.h"

enum { SYNC_FAILURE_BYTES = 500, SYNC_NAME_BYTES = 250 };

/* printf("%.*s", SYNC_NAME(b)) for text that the source has chosen. */
#define SYNC_NAME(b) \
    (int)MIN((b).len, (size_t)SYNC_NAME_BYTES), (b).len == 0 ? "" : (const char *)(b).at

struct sync_call;
typedef void sync_next(struct sync_call *call);

struct sync_call {
    struct link_run *run;
    struct arena arena; /* for requests and responses; the step resets it when it likes */
    /* Called instead of `next` if a request got no response, after sync_fail(). */
    sync_next *failed;
    char failure[SYNC_FAILURE_BYTES]; /* the first one; empty: none */
    bool was_unanswered;              /* the source did not respond to the latest request */

    /* Private from here on. */
    sync_next *next;
    struct outbound_call source;
    struct broker_call local;
    struct timer timer;
};

/* `failed` becomes sync_finish(). */
void sync_call_init(struct sync_call *call, struct link_run *run);
/* Cancels what is pending, and frees the arena. */
void sync_call_deinit(struct sync_call *call);

/* For a step with a single chain: allocates `bytes` of zeroed state that begins with a struct sync_call, and makes it run->current.
 * Without memory it finishes the run and returns NULL. */
void *sync_begin(struct link_run *run, size_t bytes);
/* The cancel() of such a step. */
void sync_cancel(struct link_run *run);
/* Finishes the run of such a step, with call->failure if there is one. */
void sync_finish(struct sync_call *call);

/* `how` has the API, the bounds of its version, `in` and `out`. If the source lacks that API, next() is called with `out` at its
 * defaults, and with sync_was_unsupported() true. */
void sync_ask_source(struct sync_call *call, int32_t broker, struct outbound_call how,
                     sync_next *next);
bool sync_was_unsupported(const struct sync_call *call);
/* Asks a node of this cluster, or BROKER_CALL_ANY, as the link's owner. `how` has the API, `in` and `out`. */
void sync_ask_local(struct sync_call *call, int32_t node, struct broker_call how, sync_next *next);
void sync_wait(struct sync_call *call, uint64_t delay_us, sync_next *next);

/* Keeps the first failure. The chain may go on. */
void sync_fail(struct sync_call *call, const char *format, ...) PRINTF_LIKE(2, 3);
/* Reports a Kafka error, after a sentence about what failed. An error that may pass is a failure; any other is a note. */
void sync_report(struct sync_call *call, enum kafka_error error, struct bytes message,
                 const char *format, ...) PRINTF_LIKE(4, 5);

/* Adds a change to `configs`, which has room for it, if the two values differ. Null means that the setting is not overridden. */
void sync_plan_setting(struct incremental_alter_configs_request_configs *configs, struct bytes name,
                       struct bytes now, struct bytes wanted);
/* Reports each error of the response. `kind` is "topic" or "group". */
void sync_report_settings(struct sync_call *call,
                          const struct incremental_alter_configs_response *response,
                          const char *kind);

/* Whether the topic is still a read-only mirror of this link, by the newest image. True in a dry run. */
bool sync_is_mirror(const struct link_run *run, const struct link_topic *topic);
/* One of run->topics, or NULL. */
const struct link_topic *sync_find_topic(const struct link_run *run, struct bytes name);
