/* tools/client/share_consumer_internal.h: the state of a share consumer, for share_consumer.c and share_acks.c. */
#pragma once

#include "tools/client/share_consumer.h"
#include "tools/client/share_member.h"

enum {
    SESSIONS_MAX = 64,
    EPOCH_OPEN = 0,
    EPOCH_CLOSE = -1,
    PARTITIONS_BYTES_MAX = 4 << 20,
    RETRY_US = 200 * US_PER_MS,
};

struct share_session {
    int32_t broker;
    int32_t epoch;         /* session epoch for the next request */
    struct buf partitions; /* int32_t: the partitions in the broker's copy of the session */
    uint64_t resume_us;    /* after an error, no fetch is sent before this time */
    bool leads;            /* the broker leads at least one assigned partition */
};

struct share_consumer {
    struct share_consumer_options options;
    struct share_member member;
    struct uuid topic_id;
    uint32_t assignments; /* the value of member.assignments when `leaders` was filled */
    struct buf leaders;   /* int32_t, parallel to member.partitions */
    uint64_t refresh_us;  /* when to refresh the leaders */
    struct share_session sessions[SESSIONS_MAX];
    int32_t session_count, turn;
    int32_t empty_fetches; /* consecutive fetches that returned no record */
    int32_t lock_ms;
    bool is_closing;
    struct list records; /* struct share_record: held, or acknowledged and not yet sent */
    struct arena arena;  /* reset for each request */
    struct compression *compression;
    struct buf unpacked;
};

static inline struct share_record *record_of(struct list_link *link)
{
    return CONTAINER_OF(link, struct share_record, link);
}

static inline uint64_t now_us(const struct share_consumer *c)
{
    return env_now_us(c->options.env);
}

/* ---- share_acks.c ---- */

/* Finds or adds the session on this broker. Returns NULL if `broker` is negative, or if there are too many sessions. */
struct share_session *share_consumer_session_of(struct share_consumer *c, int32_t broker);
void share_consumer_session_advance(struct share_session *s);
/* Starts a new session and marks the old one's locks as lost, since the broker releases them with the session. */
void share_consumer_session_reset(struct share_consumer *c, struct share_session *s);

uint64_t share_next_renewal_us(const struct share_consumer *c);
/* Updates the record after a broker has granted or renewed its lock. */
void share_lock_granted(const struct share_consumer *c, struct share_record *r);
/* Returns true if the lock may be durable and unexpired, so that it can survive the loss of its session. */
bool share_lock_may_be_stored(const struct share_consumer *c, const struct share_record *r);

/* Sends the acknowledgements and renewals that are due. Returns the errors of client_do(). */
enum err share_acks_send_due(struct share_consumer *c);
/* Sends the pending acknowledgements, and closes and frees all sessions. */
void share_acks_close(struct share_consumer *c);
