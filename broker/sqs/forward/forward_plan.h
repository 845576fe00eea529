/* broker/sqs/forward/forward_plan.h: what forward_batch_start() decides about the records of a fetch. Private to forward_batch.h. */
#pragma once

#include "broker/sqs/forward/forward_batch.h"
#include "broker/sqs/forward/prefilter.h"
#include "broker/sqs/forward/subscription_repeats.h"

/* The position of an acquired record's acknowledgement. */
struct source_slot {
    int64_t offset;
    int8_t *ack;
};

struct planned_record {
    struct batch_builder_record record;
    const struct sqs_queue_record *queue;
    struct source_slot slot;
    struct copy_cursor cursor;
};

struct forward_plan {
    struct forward_batch *batch;
    const struct forwarding_record *forwarding;
    const struct share_part *part;
    const struct image *image;
    bool is_image_current, is_full;
    struct share_partition *group; /* of a subscription */
    int64_t cursor_limit;          /* forward_cursor_limit(); -1 for a move task */
    struct copy_cursor
        first; /* of the first record; those of the others differ only in their sequences */
    uint64_t started_us;
    bool has_verdict; /* the filter has decided a record */
    bool needs_turn;  /* it has paused at the first one */
    struct arena arena;
    struct buf unpacked;
    const struct image_topic *source;
    /* The version of the first record; all records of a plan share it. */
    struct subscription_policy *policy;
    struct planned_record *records;
    int8_t *ack_types; /* of all acquired offsets, in order */
    int32_t count;
    int32_t verdicts[SNS_UNPARSED + 1];
};

/* Sets *out to NULL if the queue does not exist. Returns ERR_AGAIN if that needs a current image. */
enum err forward_plan_queue(const struct forward_plan *p, struct bytes name,
                            const struct sqs_queue_record **out);
/* Plans a subscription's next record. Leaves out->queue NULL if nothing is to be written, and then sets p->is_full unless the record is
 * finished. Fails as forward_batch_start() does. */
enum err forward_plan_message(struct forward_plan *p, struct forward_source source,
                              struct planned_record *out);
