/* broker/queues/durable_map_wire.h: the messages between a durable map on a partition's leader and its store.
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
struct durable_map_log_mark {
    int32_t epoch; /* the leader epoch of its last batch; -1: none */
    int64_t end;
};

/* A paging cursor: the last entry of the previous page. Zeroes: the beginning. */
struct durable_map_page_mark {
    uint64_t group_id, key;
};

enum durable_map_request_kind { DURABLE_MAP_OPEN = 1, DURABLE_MAP_READ = 2, DURABLE_MAP_WRITE = 3 };

struct durable_map_request {
    enum durable_map_request_kind kind;
    struct uuid topic_id;
    int32_t partition;
    uint64_t session; /* READ, WRITE: the id from the OPEN response */
    /* OPEN. It is refused if the stored epoch is higher than `leader_epoch`. */
    int32_t leader_epoch;
    int32_t replaces_epoch; /* a higher stored epoch to accept anyway; -1: none */
    int64_t image_version;  /* a metadata version in which the topic was already created */
    struct durable_map_page_mark after; /* READ */
    /* WRITE */
    uint64_t sequence; /* from 1 in each session; a retry is not applied again */
    struct durable_map_log_mark log;
    struct bytes changes;
};

enum durable_map_status {
    DURABLE_MAP_OK = 0,
    DURABLE_MAP_RETRY =
        1, /* not the leader, loading or unable to write; a write may have been stored */
    DURABLE_MAP_FENCED = 2, /* the session is no longer valid */
    DURABLE_MAP_STALE = 3,  /* OPEN: a leader with a higher epoch has opened the state */
};

struct durable_map_response {
    enum durable_map_status status;
    uint64_t session;
    int32_t leader_epoch; /* the stored epoch */
    struct durable_map_log_mark log;
    struct durable_map_page_mark next; /* READ; zeroes: this page is the last */
    struct bytes changes;              /* READ: GROUP and PUT only */
};

enum { DURABLE_MAP_REQUEST_HEAD_BYTES = 81, DURABLE_MAP_RESPONSE_HEAD_BYTES = 41 };

/* These write everything but the changes, which the caller puts after the head. */
void durable_map_request_put(const struct durable_map_request *in,
                             uint8_t head[DURABLE_MAP_REQUEST_HEAD_BYTES]);
void durable_map_response_put(const struct durable_map_response *in,
                              uint8_t head[DURABLE_MAP_RESPONSE_HEAD_BYTES]);
/* These also validate the changes, which point into `in`. ERR_MALFORMED. */
enum err durable_map_request_parse(struct bytes in, struct durable_map_request *out);
enum err durable_map_response_parse(struct bytes in, struct durable_map_response *out);

enum durable_map_change_kind {
    DURABLE_MAP_GROUP = 1,
    DURABLE_MAP_PUT = 2,
    DURABLE_MAP_REMOVE = 3,
    DURABLE_MAP_DROP = 4
};

struct durable_map_change {
    enum durable_map_change_kind kind;
    uint64_t key;
    struct bytes bytes; /* name or value, at most UINT16_MAX bytes */
};

/* ERR_LIMIT, ERR_NOMEM: nothing was added. */
enum err durable_map_change_add(struct buf *out, const struct durable_map_change *change);
/* Takes the first change off `rest`. ERR_NOT_FOUND: none is left. ERR_MALFORMED. */
enum err durable_map_change_next(struct bytes *rest, struct durable_map_change *out);

/* Which of the `count` partitions of __share_group_state stores the state of this partition. */
int32_t durable_map_store_of(struct uuid topic_id, int32_t partition, int32_t count);
