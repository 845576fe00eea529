/* broker/queues/state_wire.h: the messages between a durable map on a partition's leader and its store.
 *
 * The same bytes travel between cores and between nodes. Numbers are big-endian, in the order of the fields below. A list of
 * changes fills the rest of a message:
 *
 *     1 GROUP   length (2), name       the following changes are for this group
 *     2 PUT     key (8), length (2), value
 *     3 REMOVE  key (8)
 *     4 DROP
 *
 * The functions are stateless, so any thread may call them.
 */
#pragma once

#include "base/bytes.h"
#include "base/uuid.h"

/* The end of the partition's log when the map was last changed. */
struct state_log_mark {
    int32_t epoch; /* the leader epoch of its last batch; -1: none */
    int64_t end;
};

/* A paging cursor: the last entry of the previous page. Zeroes: the beginning. */
struct state_page_mark {
    uint64_t group_id, key;
};

enum state_request_kind { STATE_OPEN = 1, STATE_READ = 2, STATE_WRITE = 3 };

struct state_request {
    enum state_request_kind kind;
    struct uuid topic_id;
    int32_t partition;
    uint64_t session; /* READ, WRITE: the id from the OPEN response */
    /* OPEN. It is refused if the stored epoch is higher than `leader_epoch`. */
    int32_t leader_epoch;
    int32_t replaces_epoch;       /* a higher stored epoch to accept anyway; -1: none */
    int64_t image_version;        /* a metadata version in which the topic was already created */
    struct state_page_mark after; /* READ */
    /* WRITE */
    uint64_t sequence; /* from 1 in each session; a retry is not applied again */
    struct state_log_mark log;
    struct bytes changes;
};

enum state_status {
    STATE_OK = 0,
    STATE_RETRY = 1,  /* not the leader, loading or unable to write; a write may have been stored */
    STATE_FENCED = 2, /* the session is no longer valid */
    STATE_STALE = 3,  /* OPEN: a leader with a higher epoch has opened the state */
};

struct state_answer {
    enum state_status status;
    uint64_t session;
    int32_t leader_epoch; /* the stored epoch */
    struct state_log_mark log;
    struct state_page_mark next; /* READ; zeroes: this page is the last */
    struct bytes changes;        /* READ: GROUP and PUT only */
};

enum { STATE_REQUEST_HEAD_BYTES = 81, STATE_ANSWER_HEAD_BYTES = 41 };

/* These write everything but the changes, which the caller puts after the head. */
void state_request_put(const struct state_request *in, uint8_t head[STATE_REQUEST_HEAD_BYTES]);
void state_answer_put(const struct state_answer *in, uint8_t head[STATE_ANSWER_HEAD_BYTES]);
/* These also validate the changes, which point into `in`. ERR_MALFORMED. */
enum err state_request_parse(struct bytes in, struct state_request *out);
enum err state_answer_parse(struct bytes in, struct state_answer *out);

enum state_change_kind { STATE_GROUP = 1, STATE_PUT = 2, STATE_REMOVE = 3, STATE_DROP = 4 };

struct state_change {
    enum state_change_kind kind;
    uint64_t key;
    struct bytes bytes; /* name or value, at most UINT16_MAX bytes */
};

/* ERR_LIMIT, ERR_NOMEM: nothing was added. */
enum err state_change_add(struct buf *out, const struct state_change *change);
/* Takes the first change off `rest`. ERR_NOT_FOUND: none is left. ERR_MALFORMED. */
enum err state_change_next(struct bytes *rest, struct state_change *out);

/* Which of the `count` partitions of __share_group_state stores the state of this partition. */
int32_t state_store_of(struct uuid topic_id, int32_t partition, int32_t count);
