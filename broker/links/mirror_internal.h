/* broker/links/mirror_internal.h: the state that the mirror_ files share. All of it belongs to one core.
 *
 *     mirror_core ── mirror_client (one per link) ── mirror_fetcher (per source broker and channel) ── mirror_partition
 *
 * A partition that is to be copied has a client. It is then either waiting for its source leader to be looked up, or in a fetcher, or
 * stopped. Every error sends it back to the look-up, which also checks that the source topic is still the same.
 */
#pragma once

#include "broker/links/mirror_marks.h"
#include "broker/links/mirror_status.h"
#include "broker/outbound/outbound.h"
#include "schema/fetch.h"
#include "schema/list_offsets.h"
#include "schema/metadata.h"

struct mirror_core {
    struct core *core;
    struct list partitions, clients;
    struct list due;   /* struct mirror_partition: to be compared with the image in this turn */
    struct list ready; /* struct mirror_fetcher: has work for this turn */
    size_t fetcher_count;
    uint64_t responses;           /* counts the fetch responses */
    struct mirror_fetcher *large; /* the one fetcher that may exceed its share of the memory */
    struct timer rescan; /* retries after a struct mirror_partition could not be allocated */
    bool is_stopped;
};

/* What a fetch asks of a partition. */
struct mirror_position {
    int64_t offset;
    int32_t last_epoch;
    bool is_behind; /* the source is known to have records there */
};

/* Exists on every replica of a topic with a mirror record. */
struct mirror_partition {
    int64_t failed_over_ms; /* once the link is deleted; 0: unknown, or no failover */
    struct partition_observer observer;
    struct partition *partition;
    struct list_link link, due_link;
    struct timer retry;
    int64_t generation, revision; /* of the mirror record */
    /* Version of the last image in which the log had a mirror record and was not an orphan. */
    int64_t listed_version;
    struct uuid source_id;
    bool accepts_loss;

    struct mirror_client *client; /* NULL while the partition is not being copied */
    struct map_link by_source;    /* in the client */
    struct mirror_fetcher *fetcher;
    struct list_link place;      /* in fetcher->partitions or client->waiting */
    struct list_link dirty_link; /* in fetcher->dirty */
    uint64_t look_up_us;         /* the earliest time of the next look-up */
    bool is_asked;               /* the pending Metadata request has its topic */
    uint32_t failures;           /* failures since the last good response */
    uint32_t doubts;             /* how often in a row a reason to stop was seen */
    int32_t leader_epoch;        /* of the source's partition */
    bool
        is_blocked; /* a response has timed out waiting for the log, and nothing was appended since */

    bool is_reconnected; /* the logs must be compared (mirror_overlap.c) */
    uint32_t overlap_failures;
    struct mirror_overlap *overlap; /* the running comparison; owned; may be NULL */

    bool is_sent; /* the fetch session has the partition, at the position `sent` */
    struct mirror_position sent;
    bool is_out_of_range;
    bool has_refused_epoch; /* fetches leave out `refused_epoch`, which the source does not know */
    int32_t refused_epoch;
    int64_t listed_start; /* the answer to the first of the two ListOffsets requests, or -1 */
    int64_t skip_to; /* if above the log's end: fetch from here, because the source starts here */

    int64_t source_start, source_end, source_stable; /* -1: unknown */
    /* The current fetcher has got a response for the partition. A later response that leaves it out confirms source_end. */
    bool is_answered;
    uint64_t confirmed_us; /* when source_end was last reported; 0: never */
    uint64_t complete_us;  /* all that the source had at this time is committed here; 0: unknown */
    int64_t pending_end;   /* once this is committed, complete_us becomes pending_us */
    uint64_t pending_us;
    int64_t newest_ms; /* largest timestamp of the last batch that was copied, or -1 */
    struct mirror_marks marks;
    /* The source had all records below seen_end when the fetch response with this number arrived. */
    uint64_t seen_response;
    int64_t seen_end;
    int64_t tombstone_ms;        /* the last result of mirror_query_retention() */
    uint64_t tombstone_valid_us; /* when tombstone_ms expires */
    int64_t lost_from, lost_end;
    int64_t
        exact_from; /* see struct mirror_status; -1 until the source has responded to this leader */
    int32_t reopened; /* how many of the checkpoint's open transactions this leader has reopened */
    enum mirror_stop stop;
    char *error; /* owned; may be NULL */
};

struct mirror_client {
    struct mirror_core *mirrors;
    struct list_link link;
    struct uuid link_id;
    int64_t connection_epoch;
    struct outbound *source;
    struct map partitions; /* by source topic id and index */
    uint64_t seed;
    struct list fetchers, waiting;

    struct timer timer;   /* for the next look-up */
    uint64_t switched_us; /* when the look-ups last went to another broker */
    struct outbound_call call;
    struct arena arena;
    struct metadata_request request;
    struct metadata_response response;

    int64_t rate_limit;      /* of the link */
    int64_t link_partitions; /* in the whole cluster, as of counted_version */
    int64_t counted_version;
    uint64_t free_us; /* the rate limit allows no fetch before this time */
    uint64_t logged_us;

    struct mirror_schemas *schemas; /* may be NULL */
};

/* The part of a fetch response that is being appended. */
struct mirror_cursor {
    int32_t topic, partition;
    bool has_begun;
    struct bytes rest;    /* of that partition's records; not checked yet */
    struct bytes checked; /* to be appended; in the frame or in `converted` */
    uint64_t blocked_us;  /* when the response began to wait, or 0 if it is not waiting */

    struct bytes unscanned; /* the end of `checked` whose schemas may be missing here */
    bool awaits_schema;

    bool is_first;                    /* the mirror keeps no record from before this response */
    bool has_tombstones, has_markers; /* the response's gaps hide none that the mirror needs */
    int64_t stable_end;               /* the source's last stable offset */
};

struct mirror_fetcher {
    struct mirror_client *client;
    struct list_link link, ready_link;
    int32_t broker;
    uint8_t channel;
    enum { FETCHER_IDLE, FETCHER_FETCHING, FETCHER_APPENDING, FETCHER_LISTING } state;
    struct list partitions; /* a partition moves to the end when it gets records */
    struct list dirty;      /* partitions whose position has changed since it was sent */
    struct timer timer;

    uint64_t connection_id;            /* of the last fetch response; 0: none yet */
    int32_t session_id, session_epoch; /* epoch 0: the next request lists all partitions */
    bool must_reset;                   /* a partition has left, which the session still has */
    bool lacks_ids;                    /* a source topic has no id */
    bool has_out_of_range, has_records;
    bool has_compared; /* mirror_overlap_check() has worked on the current response */
    bool wants_large;  /* the last response exceeded its share of the memory */
    /* This many more partitions are fetched alone, to find the one whose batch is too large. */
    size_t isolated_left;
    uint64_t sent_us;             /* when the newest request was started */
    uint64_t answered_us;         /* when the newest answered request was started */
    uint64_t next_us;             /* no request before this time */
    int64_t sent_ms, answered_ms; /* sent_us and answered_us on the wall clock */

    struct outbound_call call;
    struct arena arena;
    struct buf frame, converted;
    struct fetch_request request;
    struct fetch_response response;
    struct list_offsets_request list_request;
    struct list_offsets_response list_response;
    uint64_t response_number; /* mirror_core.responses when `response` arrived */
    struct mirror_cursor cursor;
    /* About the cursor's partition. Owned; may be NULL. */
    struct mirror_query *query;
    struct marker_search *search;
};

/* ---- mirror_core.c ---- */

/* NULL if `p` is NULL or has no such state. */
struct mirror_partition *mirror_partition_of(const struct partition *p);
/* Moves the log start to the source's, once the log has committed that far. */
void mirror_follow_start(struct mirror_partition *m);
/* Begins to move the log start to a committed offset. ERR_AGAIN, or an error of replica_start_set(): call again later. */
enum err mirror_move_start(struct partition *p, int64_t offset);

/* ---- mirror_status.c ---- */

/* Sets the text for the status. NULL removes it. */
void mirror_error_set(struct mirror_partition *m, const char *text);
/* The text of an error that was just returned, without the place in the source code. */
const char *mirror_reason_of(enum err e);
/* Ends the copying until the mirror record changes. */
void mirror_stop(struct mirror_partition *m, enum mirror_stop reason, const char *format, ...)
    PRINTF_LIKE(3, 4);
uint64_t mirror_confirmed_us(const struct mirror_partition *m);
/* Takes the source's offsets from a good response of its fetcher. */
void mirror_note_source(struct mirror_partition *m, const struct fetch_response_partition *r);

/* ---- mirror_client.c ---- */

/* Starts copying, unless the partition has a client with the link's current connection settings. Errors as outbound_new(). */
enum err mirror_client_join(struct mirror_partition *m, const struct link_record *link);
/* Stops copying, and frees a client that has no partitions left. So a client's or a fetcher's own code must not call it. */
void mirror_client_leave(struct mirror_partition *m);
/* Takes the partition out of its fetcher or the look-up. It keeps its client. */
void mirror_client_set_aside(struct mirror_partition *m);
/* Sets the partition aside, and looks its leader up again after a pause. `why` is for the status, and may be NULL. */
void mirror_client_retry(struct mirror_partition *m, const char *why);
void mirror_client_retry_after(struct mirror_partition *m, enum kafka_error error);
/* The partition that a response names by id or, if that is zero, by name. NULL if this client does not copy it. */
struct mirror_partition *mirror_client_find(const struct mirror_client *c, struct uuid source_id,
                                            struct bytes name, int32_t index);
/* Logs that a request has failed, at most once a minute. */
void mirror_client_log(struct mirror_client *c, const char *reason);
/* This core's share of the link's rate limit, in bytes per second. 0: no limit. */
uint64_t mirror_client_rate(struct mirror_client *c);

/* ---- mirror_fetcher.c ---- */

/* Adds the partition to a fetcher for this source broker. ERR_NOMEM. */
enum err mirror_fetcher_add(struct mirror_partition *m, int32_t broker);
void mirror_fetcher_remove(struct mirror_partition *m);
/* The fetcher must have no partitions. */
void mirror_fetcher_free(struct mirror_fetcher *f);
/* Makes the next fetch send the partition's position. */
void mirror_fetcher_touch(struct mirror_partition *m);
struct mirror_position mirror_position_of(const struct mirror_partition *m);
/* Schedules mirror_fetcher_run() in this core's turn, or after `delay_us`. */
void mirror_fetcher_wake(struct mirror_fetcher *f, uint64_t delay_us);
/* Appends the response, or sends the next request. It may free the fetcher. */
void mirror_fetcher_run(struct mirror_fetcher *f);
/* A request has failed: all partitions are looked up again. */
void mirror_fetcher_fail(struct mirror_fetcher *f, const char *reason);

/* ---- mirror_response.c ---- */

enum mirror_progress { MIRROR_RESPONSE_DONE, MIRROR_RESPONSE_MORE, MIRROR_RESPONSE_BLOCKED };

/* Appends a bounded part of f->response, from f->cursor on. */
enum mirror_progress mirror_response_apply(struct mirror_fetcher *f);

/* ---- mirror_gaps.c and mirror_markers.c ----
 * These functions work on the partition at its fetcher's cursor, and may stop it. Errors as in mirror_query.h and mirror_log.h. */

/* Sets *len to how many bytes of the cursor's `checked` may be appended. If *len is 0, a check has finished; call it again. */
enum err mirror_gaps_admit(struct mirror_partition *m, size_t *len);
/* Call it when the first batch in `checked` is empty or follows a gap. If it writes abort markers, it empties the cursor. */
enum err mirror_markers_repair(struct mirror_partition *m, const struct batch_header *first);
/* Like mirror_log_skip(), but every transaction that stays open will get a marker from the source. */
enum err mirror_markers_skip(struct mirror_partition *m, int64_t offset);
/* Frees the fetcher's search and query. */
void mirror_markers_end(struct mirror_fetcher *f);

/* ---- mirror_overlap.c ---- */

/* Call it before appending to the partition at its fetcher's cursor. It takes the partition out of the fetcher if the source has other
 * records than were copied. ERR_LIMIT: it waits for a read. Other errors as in mirror_query.h. */
enum err mirror_overlap_check(struct mirror_partition *m);
/* Like mirror_client_retry(), after mirror_overlap_check() has failed or taken too long. */
void mirror_overlap_retry(struct mirror_partition *m, const char *cause);
/* Forgets what the source has sent for the comparison. Call it when the partition leaves its fetcher. */
void mirror_overlap_restart(struct mirror_partition *m);
/* Cancels the comparison, if there is one. */
void mirror_overlap_end(struct mirror_partition *m);

/* ---- mirror_range.c ---- */

/* Asks the source where the logs of the partitions with is_out_of_range begin and end, and decides what becomes of them. */
void mirror_range_ask(struct mirror_fetcher *f);

/* ---- mirror_rewind.c: keeps a partition able to go back to its link's checkpoint ---- */

/* Makes compaction and erasure stop before the checkpoint. Call it on every replica when the checkpoint has changed. */
void mirror_hold_rewrites(struct partition *p);
/* Returns where the log may start now. */
int64_t mirror_wanted_start(const struct mirror_partition *m);
/* On the leader, after the truncation of a rewind. Fails like replica_append(), and may be repeated. */
enum err mirror_reopen_transactions(struct mirror_partition *m);
/* Is that still to be done? */
bool mirror_is_reopening(const struct mirror_partition *m);
