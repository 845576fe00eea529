/* tests/sim/sqs_model.c: the checks of an SQS queue's model.
 *
 * Responses of different connections arrive in any order, so receipts are ordered by their receive counts, not by their arrival.
 */
#include "tests/sim/sqs_model.h"

#include "tests/sim/scenario.h"

enum { CLOCK_SLACK_US = 5000 }; /* brokers count in whole milliseconds */

#define REQUIRE(c, m, number, what) \
    SCENARIO_CHECK(c, "message %d of the queue %s %s", (number), (m)->name, (what))

void sqs_model_sending(struct sqs_model *m, int number, uint64_t due_us)
{
    m->messages[number].is_sent = true;
    m->messages[number].due_us = due_us;
}

static void check_id(struct sqs_model *m, int number, struct bytes id)
{
    char *known = m->messages[number].id;

    REQUIRE(id.len == SQS_MODEL_ID_BYTES && (known[0] == 0 || bytes_equal(id, bytes_of(known))), m,
            number, "has two ids");
    memcpy(known, id.at, SQS_MODEL_ID_BYTES);
}

void sqs_model_sent(struct sqs_model *m, int number, struct bytes id)
{
    m->messages[number].is_acknowledged = true;
    if (!m->is_fifo) { /* the response to a duplicate has another id */
        check_id(m, number, id);
    }
}

static bool is_hidden(const struct sqs_model_receipt *r, uint64_t at_us)
{
    return at_us + CLOCK_SLACK_US < r->hidden_until_us;
}

static bool is_failing(const struct sqs_model *m, int number)
{
    return !m->is_fifo && m->receives_max == 0 && number < SQS_MODEL_FAILING;
}

static struct sqs_model_receipt *add_receipt(struct sqs_model *m, int number,
                                             struct sqs_model_receipt receipt)
{
    struct sqs_model_message *message = &m->messages[number];

    for (int i = 0; i < message->receipt_count; i++) {
        const struct sqs_model_receipt *other = &message->receipts[i];

        REQUIRE(other->receive_count != receipt.receive_count, m, number,
                "was received twice with one receive count");
        REQUIRE(other->receive_count < receipt.receive_count
                    ? !is_hidden(other, receipt.received_us)
                    : !is_hidden(&receipt, other->received_us),
                m, number, "was received while it was hidden");
    }
    if (message->receipt_count == SQS_MODEL_RECEIPTS_MAX && is_failing(m, number)) {
        return &m->unchecked;
    }
    REQUIRE(message->receipt_count < SQS_MODEL_RECEIPTS_MAX, m, number, "is received too often");
    message->receipts[message->receipt_count] = receipt;
    return &message->receipts[message->receipt_count++];
}

/* Was the message certainly held by another receive during the whole request? */
static bool is_held(const struct sqs_model_message *message, struct sqs_period request)
{
    for (int i = 0; !message->is_delete_tried && i < message->receipt_count; i++) {
        const struct sqs_model_receipt *r = &message->receipts[i];

        if (r->received_us < request.began_us && is_hidden(r, request.ended_us)) {
            return true;
        }
    }
    return false;
}

static void check_order(struct sqs_model *m, const struct sqs_delivery *at, int index,
                        struct sqs_period request)
{
    int number = at[index].number;

    for (int other = number % SQS_MODEL_GROUPS; other < SQS_MODEL_MESSAGES;
         other += SQS_MODEL_GROUPS) {
        struct sqs_model_message *message = &m->messages[other];
        bool has_passed = other >= number || message->is_delete_tried;

        for (int i = 0; i < index; i++) {
            has_passed = has_passed || at[i].number == other;
            REQUIRE(at[i].number != other || other < number, m, number, "follows a later one");
        }
        REQUIRE(!is_held(message, request), m, number, "was received while its group was held");
        REQUIRE(has_passed || m->receives_max > 0, m, number, "has overtaken an earlier one");
        message->must_die = message->must_die || !has_passed;
    }
}

void sqs_model_received(struct sqs_model *m, struct sqs_delivery *at, int count,
                        struct sqs_period request, uint64_t visibility_us)
{
    for (int i = 0; i < count; i++) {
        int number = at[i].number;

        REQUIRE(number >= 0 && number < SQS_MODEL_MESSAGES && m->messages[number].is_sent, m,
                number, "was never sent");

        const struct sqs_model_message *message = &m->messages[number];

        check_id(m, number, at[i].id);
        REQUIRE(message->deleted_us == 0 || request.began_us <= message->deleted_us, m, number,
                "came back after it was deleted");
        REQUIRE(request.ended_us + CLOCK_SLACK_US >= message->due_us, m, number,
                "was received before its delay had passed");
        REQUIRE(m->receives_max == 0 || at[i].receive_count <= m->receives_max, m, number,
                "was received more often than its redrive policy allows");
        if (m->is_fifo) {
            check_order(m, at, i, request);
        }
        at[i].receipt =
            add_receipt(m, number,
                        (struct sqs_model_receipt){at[i].receive_count, request.ended_us,
                                                   request.began_us + visibility_us});
    }
}

void sqs_model_changing(struct sqs_model_receipt *r, uint64_t until_us)
{
    r->hidden_until_us = MIN(r->hidden_until_us, until_us);
}

void sqs_model_changed(struct sqs_model_receipt *r, uint64_t until_us, uint64_t now_us)
{
    if (is_hidden(r, now_us)) {
        r->hidden_until_us = until_us;
    }
}

void sqs_model_deleting(struct sqs_model *m, int number)
{
    m->messages[number].is_delete_tried = true;
}

void sqs_model_deleted(struct sqs_model *m, int number, const struct sqs_model_receipt *r,
                       uint64_t now_us)
{
    struct sqs_model_message *message = &m->messages[number];

    message->deleted_us = message->deleted_us == 0 ? now_us : message->deleted_us;
    message->must_not_die = message->must_not_die || is_hidden(r, now_us);
    REQUIRE(!message->must_not_die || !message->is_dead, m, number, "died while it was hidden");
}

void sqs_model_refused(const struct sqs_model *m, int number, const struct sqs_model_receipt *r,
                       uint64_t now_us)
{
    REQUIRE(!is_hidden(r, now_us) || m->messages[number].is_delete_tried, m, number,
            "is hidden, but its receipt was refused");
}

void sqs_model_dead(struct sqs_model *m, const struct sqs_delivery *d)
{
    REQUIRE(d->number >= 0 && d->number < SQS_MODEL_MESSAGES && m->messages[d->number].is_sent, m,
            d->number, "was never sent");
    check_id(m, d->number, d->id);
    REQUIRE(!m->messages[d->number].must_not_die, m, d->number, "died after it was deleted");
    m->messages[d->number].is_dead = true;
}

bool sqs_model_fails(const struct sqs_model *m, int number)
{
    for (int i = SQS_MODEL_FAILING; is_failing(m, number) && i < SQS_MODEL_MESSAGES; i++) {
        const struct sqs_model_message *other = &m->messages[i];

        if (!other->is_sent || (other->is_acknowledged && other->deleted_us == 0)) {
            return true;
        }
    }
    return false;
}

int sqs_model_unfinished(const struct sqs_model *m)
{
    for (int i = 0; i < SQS_MODEL_MESSAGES; i++) {
        const struct sqs_model_message *message = &m->messages[i];
        bool exists = message->is_acknowledged || message->receipt_count > 0;

        if (exists && !message->is_dead && (message->deleted_us == 0 || message->must_die)) {
            return i;
        }
    }
    return -1;
}
