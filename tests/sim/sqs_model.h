/* tests/sim/sqs_model.h: what the clients of one SQS queue have seen, and what must follow from it.
 *
 * The model knows only requests and responses, with the times at which they began and ended. A request without a response may take effect
 * at any later time. A check that fails ends the seed.
 *
 * PROMISES  - An acknowledged message is received until it is deleted, or reaches the dead-letter queue.
 *           - No receive that begins after a confirmed delete returns the message. It has one id, and no receive count occurs twice.
 *           - A message is not received before its delay or its visibility timeout has passed, nor more often than the redrive policy
 *             allows.
 *           - FIFO: a message is received only after all earlier ones of its group have ended or are in the same response, and not
 *             while another receive holds a message of the group. A send that is repeated adds no message.
 *           - Progress: messages that keep failing do not stop the others. Some fail until all others are finished, so a queue that
 *             prefers them never drains.
 */
#pragma once

#include "base/bytes.h"

enum {
    SQS_MODEL_GROUPS = 2,
    SQS_MODEL_MESSAGES = 30 * SQS_MODEL_GROUPS, /* message n is in the group n % SQS_MODEL_GROUPS */
    SQS_MODEL_RECEIPTS_MAX = 64,                /* receipts per message */
    SQS_MODEL_FAILING = 20,                     /* more than all consumers can hold */
    SQS_MODEL_ID_BYTES = 36,
};

struct sqs_period {
    uint64_t began_us, ended_us;
};

struct sqs_model_receipt {
    int32_t receive_count;
    uint64_t received_us;     /* when the response arrived */
    uint64_t hidden_until_us; /* the message is certainly hidden until then, unless it is deleted */
};

struct sqs_model_message {
    bool is_sent, is_acknowledged, is_delete_tried, is_dead;
    bool must_die, must_not_die;
    uint64_t due_us, deleted_us; /* deleted_us is when a delete was first confirmed, or 0 */
    char id[SQS_MODEL_ID_BYTES + 1];
    struct sqs_model_receipt receipts[SQS_MODEL_RECEIPTS_MAX];
    int receipt_count;
};

/* The owner zeroes this struct and sets the fields before `messages`. */
struct sqs_model {
    const char *name;
    bool is_fifo;
    int32_t receives_max; /* the redrive policy's maxReceiveCount; 0 without a policy */
    struct sqs_model_message messages[SQS_MODEL_MESSAGES];
    struct sqs_model_receipt
        unchecked; /* a placeholder for receipts beyond SQS_MODEL_RECEIPTS_MAX */
};

/* One message of a response. */
struct sqs_delivery {
    int number;
    struct bytes id;
    int32_t receive_count;
    struct sqs_model_receipt *receipt; /* set by sqs_model_received() */
};

void sqs_model_sending(struct sqs_model *m, int number, uint64_t due_us);
void sqs_model_sent(struct sqs_model *m, int number, struct bytes id);
void sqs_model_received(struct sqs_model *m, struct sqs_delivery *at, int count,
                        struct sqs_period request, uint64_t visibility_us);
/* A receipt's visibility is changed by at most one request. */
void sqs_model_changing(struct sqs_model_receipt *r, uint64_t until_us);
void sqs_model_changed(struct sqs_model_receipt *r, uint64_t until_us, uint64_t now_us);
void sqs_model_deleting(struct sqs_model *m, int number);
void sqs_model_deleted(struct sqs_model *m, int number, const struct sqs_model_receipt *r,
                       uint64_t now_us);
/* A request with this receipt was refused. */
void sqs_model_refused(const struct sqs_model *m, int number, const struct sqs_model_receipt *r,
                       uint64_t now_us);
/* The message was received from the dead-letter queue. */
void sqs_model_dead(struct sqs_model *m, const struct sqs_delivery *d);

/* Must the consumer of this message release it? */
bool sqs_model_fails(const struct sqs_model *m, int number);
/* Returns a message that must still be deleted or reach the dead-letter queue, or -1. */
int sqs_model_unfinished(const struct sqs_model *m);
