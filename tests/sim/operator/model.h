/* tests/sim/operator/model.h: where each record still exists: in which clusters, in the bucket, and in saved files.
 *
 * CHECKED  No record leaves the primary or loses its last copy, unless a disaster destroyed it, a preview named it, or retention or
 *          compaction was due. A primary that uploads serves everything in the bucket, and reuses none of those offsets. No cluster
 *          serves a record twice, at another offset, from an aborted transaction, or from a drill. A standby that has caught up
 *          shows consumers what the primary shows. A schema id or producer id that a record still carries is not given out again.
 */
#pragma once

#include "tests/sim/operator/estate.h"

/* Every record has a header with this text and its serial number, by which it is also found in objects and files. */
#define MODEL_LABEL  "record-"
#define MODEL_HEADER "label"
#define MODEL_SAVED  "/saved" /* on the operator's machine */

enum { MODEL_RECORDS_MAX = 8192 };

/* Bits for the places that hold a record. Each lower bit stands for one cluster. */
enum { IN_BUCKET = 1 << SITES_MAX, IN_FILE = 2 << SITES_MAX };

struct model_schema {
    int32_t id; /* 0: none */
    uint64_t
        number; /* identifies the schema's text; 0 for binary data that only looks like an id */
};

struct model_record {
    int32_t serial;
    enum topic topic;
    int32_t partition, key;
    int64_t offset; /* -1: unknown */
    int64_t
        producer_id; /* -1 after a promotion or failover, which makes the log forget its producers */
    struct model_schema schema;
    uint64_t sent_us;
    bool is_tombstone;
    bool is_hidden; /* no commit was requested, or it was written to a drill */
    bool may_go;    /* trimmed on the primary, or its key has a later record */
    bool is_read;   /* the consumer group has read the record */
    uint32_t places;
    uint32_t trimmed_on; /* a bit for each mirror that may lack the record */
    uint32_t seen;       /* the places where the current survey has found the record */
};

struct model {
    struct model_record records[MODEL_RECORDS_MAX];
    int32_t count;
    uint32_t
        unguarded; /* a bit for each cluster on which the operator has overridden the protection of schema ids */
    bool skips_schemas;     /* the link does without schemas, also after a reversal */
    bool has_two_histories; /* uploaded offsets were reused during an outage of the store */
};

#define model_for_each(e_, r_)                              \
    for (struct model_record * (r_) = (e_)->model->records; \
         (r_) < (e_)->model->records + (e_)->model->count; (r_)++)

static inline uint32_t model_place(const struct site *s)
{
    return 1U << s->options.number;
}

/* ---- what the applications do ---- */

/* Adds a record that is about to be sent. Consumers must not see it before model_reveal(). */
struct model_record *model_add(struct estate *e, enum topic topic, int32_t partition);
/* Consumers may see the record from now on. */
void model_reveal(struct estate *e, struct model_record *r);
/* Call when the primary has acknowledged the record, or the commit of its transaction. */
void model_acknowledge(struct estate *e, struct model_record *r);
/* The primary has given out an id for a new schema, or a new producer. */
void model_new_schema_id(struct estate *e, int32_t id);
void model_new_producer_id(struct estate *e, int64_t id);

/* ---- what procedures do ---- */

/* Waits until the followers have what was acknowledged, and returns the serial number of the next record. */
int32_t model_mark(struct estate *e);
/* A disaster has destroyed the cluster's copies of the records from this mark on. TOPIC_COUNT means all topics. */
void model_destroy(struct estate *e, const struct site *s, enum topic topic, int32_t mark);
/* Call when one cluster has taken over the disks of another. */
void model_move(struct estate *e, const struct site *from, const struct site *to);
/* A preview has said that this partition will start at `start`. */
void model_trim(struct estate *e, const struct site *s, enum topic topic, int32_t partition,
                int64_t start);

/* ---- checks ---- */

/* Reads the primary, the standby, the bucket and the files. Other clusters are assumed to have what they had. */
void model_check(struct estate *e);
/* The consumer group must have read what the primary has below this offset. */
void model_check_committed(struct estate *e, enum topic topic, int32_t partition, int64_t offset);
/* A drill must serve the records before the mark that are known to be in this place. */
void model_check_drill(struct estate *e, const struct site *drill, uint32_t place, int32_t mark);
/* After model_check(): NULL if consumers see the same on both clusters, and otherwise a difference. */
const char *model_standby_difference(struct estate *e);
/* Describes the record for a failure message. */
const char *model_describe(struct estate *e, const struct model_record *r);
