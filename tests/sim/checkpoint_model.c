/* tests/sim/checkpoint_model.c: keeps all checkpoints, and checks them against the final logs.
 *
 * The client changes its broker now and then, because equal state must give equal sections on every broker.
 */
#include "tests/sim/checkpoint_model.h"

#include "broker/checkpoint/definitions.h"
#include "broker/image/sqs_catalog.h"
#include "broker/maps/durable_map_wire.h"
#include "broker/queues/bands/bands.h"
#include "broker/queues/share_format.h"
#include "broker/queues/share_keys.h"
#include "protocol/sqs_record.h"
#include "schema/fetch.h"
#include "schema/take_checkpoint.h"
#include "tests/sim/kafka_link.h"
#include "tests/sim/script_records.h"

#include <stdio.h>

#define FIFO_QUEUE "news.fifo" /* of sns_clients.h */

enum {
    COPIES_MAX = 2048,
    TAKEN_MAX = 100,
    ARENA_BYTES = 64 << 20,
    POLL_US = 100 * 1000,
    FETCHES_MAX = 5000,
    NEXT_BROKER_EVERY = 4
};

struct taken {
    struct cluster_checkpoint checkpoint;
    uint64_t sent_us, received_us;
};

/* A transaction in one partition. The offsets are stored plus 1, so that 0 means none. */
struct piece {
    int64_t producer_id, first, marker;
    bool is_committed;
};

struct checkpoint_model {
    struct checkpoint_model_options options;
    struct sim *sim;
    struct kafka_link link;
    struct env_thread *actor;
    struct arena arena;
    uint64_t next_us, sent_us, ending_us;
    char failure[200];
    struct taken taken[TAKEN_MAX];
    int count;
    uint64_t
        committed_us[LEDGER_TRANSACTIONS_MAX]; /* the first request after the commit's response */
    struct piece pieces[LEDGER_TRANSACTIONS_MAX][LEDGER_PARTITIONS];
    int64_t letters[QUEUE_PARTITIONS][QUEUE_JOBS_MAX]; /* the offset of the first, plus 1 */
    int64_t copies[COPIES_MAX];       /* likewise in FIFO_QUEUE, by offset in its SNS topic */
    uint64_t message_ids[COPIES_MAX]; /* hashed; by the same offset */
    struct checkpoint_topics topics;  /* of the one that is being checked */
};

/* ---- the client ---- */

static const struct cluster_checkpoint *latest(const struct checkpoint_model *m)
{
    return m->count == 0 ? NULL : &m->taken[m->count - 1].checkpoint;
}

static bool has_ended(const struct checkpoint_model *m)
{
    return m->ending_us != 0 && m->count > 0 && m->taken[m->count - 1].sent_us >= m->ending_us;
}

static void ignore(void *context)
{
    (void)context;
}

static void answered(void *context, const struct kafka_link_waiting *asked, struct bytes body)
{
    struct checkpoint_model *m = context;
    struct wire_reader r = wire_reader_of(body);
    struct take_checkpoint_response out;
    struct taken *t = &m->taken[m->count];

    SCENARIO_CHECK(
        message_read(&r, &m->arena, &take_checkpoint_response_message, asked->version, &out) == OK,
        "a malformed response");
    m->next_us =
        sim_now(m->sim) + sim_random_below(m->options.cluster->random, m->options.pause_us_max);
    if (out.error_code != KAFKA_NONE) {
        (void)snprintf(m->failure, sizeof(m->failure), "error %d: %.*s", (int)out.error_code,
                       BYTES_ARG(out.error_message));
        sim_note(m->sim, "%s", m->failure);
        SCENARIO_CHECK(!m->options.is_calm, "%s", m->failure);
        return;
    }
    SCENARIO_CHECK(checkpoint_decode(NULL, out.checkpoint, latest(m), &t->checkpoint) == OK &&
                       checkpoint_missing(&t->checkpoint) == NULL,
                   "a checkpoint is incomplete: %s", err_reason());
    t->sent_us = m->sent_us;
    t->received_us = sim_now(m->sim);
    sim_note(m->sim, "checkpoint %d is taken", m->count++);
}

static bool step(void *context)
{
    struct checkpoint_model *m = context;
    const struct ledger *l = m->options.ledger;
    const int count = m->count;

    if (kafka_link_can_send(&m->link) && m->link.waiting_count == 0 &&
        sim_now(m->sim) >= m->next_us && m->count < TAKEN_MAX - (m->ending_us == 0)) {
        struct take_checkpoint_request in = {.with_secrets = true};

        arena_reset(&m->arena);
        m->sent_us = sim_now(m->sim);
        for (int32_t n = 1; l != NULL && n <= l->count; n++) {
            if (l->at[n].outcome == LEDGER_COMMITTED && m->committed_us[n] == 0) {
                m->committed_us[n] = m->sent_us;
            }
        }
        in.known.at = checkpoint_hashes(latest(m), &m->arena, &in.known.len);
        kafka_link_send(&m->link, API_TAKE_CHECKPOINT, 0, &in, 0);
    }
    kafka_link_poll(&m->link, POLL_US);
    if (m->count > count && m->count % NEXT_BROKER_EVERY == 0) {
        kafka_link_drop(&m->link);
    }
    return !has_ended(m);
}

struct checkpoint_model *checkpoint_model_new(const struct checkpoint_model_options *options)
{
    struct scenario_run *run = options->cluster->run;
    struct checkpoint_model *m = ARENA_NEW(run->arena, struct checkpoint_model);
    struct sim_node *machine = sim_node_add(run->sim, "10.0.59.1");

    m->options = *options;
    m->sim = run->sim;
    arena_init(&m->arena, ARENA_BYTES);
    if (options->user != NULL) {
        kafka_link_user_set(machine, options->user);
    }
    kafka_link_init(&m->link, sim_node_env(machine), "10.0.0.1",
                    options->cluster->voters[0].at.port);
    m->link.server_count = options->cluster->count;
    m->link.up = m->link.down = ignore;
    m->link.answer = answered;
    m->link.context = m;
    ASSERT(env_thread_start(m->link.env, "checkpoints", step, m, &m->actor) == OK);
    return m;
}

const char *checkpoint_model_pending(struct checkpoint_model *m)
{
    m->ending_us = m->ending_us == 0 ? sim_now(m->sim) : m->ending_us;
    return has_ended(m)            ? NULL
           : m->failure[0] != '\0' ? m->failure
                                   : "no checkpoint has been taken";
}

void checkpoint_model_free(struct checkpoint_model *m)
{
    env_thread_join(m->link.env, m->actor);
    kafka_link_deinit(&m->link);
    arena_deinit(&m->arena);
    for (int i = 0; i < m->count; i++) {
        cluster_checkpoint_deinit(&m->taken[i].checkpoint);
    }
}

/* ---- transactions ---- */

static const struct checkpoint_topic *topic_named(const struct checkpoint_model *m,
                                                  struct bytes name)
{
    for (int32_t i = 0; i < m->topics.len; i++) {
        if (bytes_equal(m->topics.at[i].saved->name, name)) {
            return &m->topics.at[i];
        }
    }
    return NULL;
}

static void note_batch(struct checkpoint_model *m, int32_t partition, const struct batch *b)
{
    struct record_reader reader;
    struct record r;
    int64_t number = 0;

    record_reader_init(&reader, batch_records(b->bytes), b->header.record_count);
    SCENARIO_CHECK(record_next(&reader, &r) == OK, "a batch of the ledger is empty");
    if (!batch_is_control(&b->header)) {
        if (bytes_to_i64(bytes_take_until(&r.value, ':'), &number) == OK &&
            m->pieces[number][partition].first == 0) {
            m->pieces[number][partition] = (struct piece){.producer_id = b->header.producer_id,
                                                          .first = b->header.base_offset + 1};
        }
        return;
    }
    for (int32_t n = 1; n <= m->options.ledger->count; n++) {
        struct piece *p = &m->pieces[n][partition];

        if (p->first > 0 && p->marker == 0 && p->producer_id == b->header.producer_id) {
            p->marker = b->header.base_offset + 1;
            p->is_committed = r.key.at[r.key.len - 1] == 1;
        }
    }
}

static void read_ledger(struct checkpoint_model *m, struct script_client *admin, int32_t partition)
{
    struct fetch_request in;
    struct fetch_response out;

    fetch_request_init(&in);
    in.topics = fetch_request_topics_new(&m->arena, 1);
    in.topics.at->topic_id = script_topic_id(admin, LEDGER_TOPIC);
    in.topics.at->partitions = fetch_request_partitions_new(&m->arena, 1);
    struct fetch_request_partition *asked = in.topics.at->partitions.at;

    asked->partition = partition;
    asked->partition_max_bytes = 1 << 20;
    for (int64_t end = INT64_MAX, fetches = 0; asked->fetch_offset < end; fetches++) {
        SCENARIO_CHECK(fetches < FETCHES_MAX, "the ledger cannot be read");
        if (!script_call(admin, script_leader(admin, LEDGER_TOPIC, partition), API_FETCH, &in,
                         &out) ||
            out.responses.len != 1 || out.responses.at->partitions.at->error_code != KAFKA_NONE) {
            script_sleep(admin, POLL_US);
            continue;
        }
        end = out.responses.at->partitions.at->high_watermark;
        for (struct batch b; batch_next(&out.responses.at->partitions.at->records, &b) == OK;
             asked->fetch_offset = batch_next_offset(&b.header)) {
            note_batch(m, partition, &b);
        }
    }
}

static void read_offsets(struct checkpoint_model *m, const struct cluster_checkpoint *cp,
                         struct uuid topic_id, int64_t offsets[LEDGER_OWNERS_MAX][LEDGER_KEYS])
{
    for (int32_t i = 0; i < cp->sections.len; i++) {
        struct saved_groups all = {0};

        SCENARIO_CHECK(cp->sections.at[i].kind != SECTION_GROUPS ||
                           checkpoint_read_groups(&cp->sections.at[i], &m->arena, &all) == OK,
                       "%s", err_reason());
        for (int32_t k = 0; k < all.groups.len; k++) {
            const struct saved_groups_group *g = &all.groups.at[k];
            const struct saved_groups_offsets own = g->topics.at->offsets;

            for (int32_t p = 0; uuid_equal(g->topics.at->topic_id, topic_id) && p < own.len; p++) {
                offsets[m->options.ledger->at[own.at[p].offset].owner][own.at[p].partition] =
                    own.at[p].offset;
            }
        }
    }
}

static bool is_listed_open(const struct saved_ends_partition *end, const struct piece *p)
{
    for (int32_t i = 0; i < end->open.len; i++) {
        if (end->open.at[i].producer_id == p->producer_id &&
            end->open.at[i].first_offset < p->first) {
            return true;
        }
    }
    return false;
}

static void check_transactions(struct checkpoint_model *m, const struct taken *t)
{
    const struct checkpoint_topic *topic = topic_named(m, BYTES(LEDGER_TOPIC));
    int64_t offsets[LEDGER_OWNERS_MAX][LEDGER_KEYS] = {{0}};

    if (topic != NULL) {
        read_offsets(m, &t->checkpoint, topic->saved->topic_id, offsets);
    }
    for (int32_t n = 1; n <= m->options.ledger->count; n++) {
        const struct ledger_transaction *x = &m->options.ledger->at[n];
        bool is_in = m->committed_us[n] != 0 && m->committed_us[n] <= t->sent_us,
             is_out = topic == NULL;

        for (int32_t p = 0; topic != NULL && p < LEDGER_PARTITIONS; p++) {
            const struct piece *piece = &m->pieces[n][p];
            const int64_t end = topic->partitions[p].end_offset;

            is_in |= piece->is_committed && piece->marker <= end;
            is_out |= piece->is_committed && piece->marker > end;
            SCENARIO_CHECK(
                piece->first == 0 || piece->first > end ||
                    (piece->marker > end) == is_listed_open(&topic->partitions[p], piece),
                "checkpoint %d is wrong on whether transaction %d is open in partition %d",
                (int)(t - m->taken), n, p);
        }
        for (int32_t key = 0; key < LEDGER_KEYS; key++) {
            is_in |= offsets[x->owner][key] == n;
            is_out |= (x->keys >> key & 1) != 0 && offsets[x->owner][key] < n;
        }
        SCENARIO_CHECK(!is_in || (!is_out && x->outcome != LEDGER_ABORTED),
                       "checkpoint %d has a part of transaction %d", (int)(t - m->taken), n);
    }
}

/* ---- queues ---- */

struct queue_state {
    struct uuid topic_id;
    int32_t partition;
    struct bytes group;

    struct share_settings settings;
    size_t memory;
    struct share_spans spans;
    struct bands_position position;
};

static void load_entries(struct queue_state *s, struct bytes rest)
{
    for (struct durable_map_change put; durable_map_change_next(&rest, &put) == OK;) {
        struct share_head head = {0};

        SCENARIO_CHECK((put.key > SHARE_ENTRY_HEAD && put.key < SHARE_ENTRY_AHEAD) ||
                           (share_format_load(&s->spans, put.key, put.bytes, &head) == OK &&
                            (head.position.len == 0 ||
                             bands_position_decode(head.position, &s->position) == OK)),
                       "the state of a queue is invalid");
    }
}

static void load_state(struct checkpoint_model *m, const struct cluster_checkpoint *cp,
                       struct queue_state *s)
{
    share_spans_init(&s->spans, &s->settings, &s->memory, 1);
    for (int32_t i = 0; i < cp->sections.len; i++) {
        struct saved_queues all = {0};

        SCENARIO_CHECK(cp->sections.at[i].kind != SECTION_QUEUES ||
                           checkpoint_read_queues(&cp->sections.at[i], &m->arena, &all) == OK,
                       "%s", err_reason());
        for (int32_t k = 0; k < all.partitions.len; k++) {
            const struct saved_queues_partition *p = &all.partitions.at[k];

            for (int32_t g = 0; uuid_equal(p->topic_id, s->topic_id) &&
                                p->partition == s->partition && g < p->groups.len;
                 g++) {
                load_entries(s, bytes_equal(p->groups.at[g].group_id, s->group)
                                    ? p->groups.at[g].entries
                                    : BYTES(""));
            }
        }
    }
    SCENARIO_CHECK(
        bands_position_end(&s->position) <=
            checkpoint_topic_of(&m->topics, s->topic_id)->partitions[s->partition].end_offset,
        "group %.*s is ahead of its log", BYTES_ARG(s->group));
}

static const struct share_span *span_at(const struct queue_state *s, int64_t offset)
{
    const struct share_span *span = share_spans_from(&s->spans, offset);

    return span != NULL && span_first(span) <= offset ? span : NULL;
}

/* For records without a priority or a delay. The bands of other priorities may be further. */
static int64_t yielded_end(const struct queue_state *s)
{
    return s->position.bands[0].offset;
}

static void note_letter(void *context, const struct script_record *r)
{
    struct checkpoint_model *m = context;
    int64_t partition = 0, offset = 0;

    SCENARIO_CHECK(bytes_to_i64(script_record_header(r, "__dlq.errors.partition"), &partition) ==
                           OK &&
                       bytes_to_i64(script_record_header(r, "__dlq.errors.offset"), &offset) == OK,
                   "a dead letter has no source");
    for (int32_t n = 0; n < m->options.queue->job_count; n++) {
        if (m->options.queue->jobs[partition][n].offset == offset &&
            m->letters[partition][n] == 0) {
            m->letters[partition][n] = r->offset + 1;
        }
    }
}

static bool was_yielded(const struct queue_state *s, const struct job *j)
{
    const bool has_bands = s->position.order == BANDS_PRIORITY;
    const struct band_position *b = &s->position.bands[has_bands ? j->priority : 0];
    const bool was_due = !has_bands || j->delay_ms == 0 || j->due_ms < b->due_ms ||
                         (j->due_ms == b->due_ms && j->offset < b->due_offset) ||
                         (j->due_ms < b->pass_ms && j->offset < b->pass_offset);

    return j->offset < s->position.floor || (j->offset < b->offset && was_due) ||
           offset_set_has(&s->spans.ahead, j->offset);
}

static bool waits_for_key(const struct queue_state *s, const struct job *j, struct arena *arena)
{
    const struct share_key *key =
        share_key_find(&s->spans, share_key_hash(arena_format(arena, "%d", j->key)));

    return offset_set_has(&s->spans.postponed, j->offset) ||
           (key != NULL && !key->is_marked && j->offset >= share_key_first(key) &&
            j->offset <= key->last);
}

static void check_jobs(struct checkpoint_model *m, const struct taken *t, int32_t partition)
{
    const struct queue_ledger *l = m->options.queue;
    const struct checkpoint_topic *jobs = topic_named(m, BYTES(QUEUE_TOPIC)),
                                  *dead = topic_named(m, BYTES(QUEUE_DEAD_TOPIC));

    SCENARIO_CHECK(jobs != NULL, "a checkpoint lacks a topic");
    struct queue_state s = {
        .topic_id = jobs->saved->topic_id, .partition = partition, .group = BYTES(QUEUE_GROUP)};

    load_state(m, &t->checkpoint, &s);
    for (int32_t n = 0; n < l->job_count; n++) {
        const struct job *job = &l->jobs[partition][n];
        const struct share_span *span = span_at(&s, job->offset);
        const int64_t letter = m->letters[partition][n];
        const bool is_finished = job->offset >= 0 && was_yielded(&s, job) && span == NULL &&
                                 !waits_for_key(&s, job, &m->arena);
        const bool has_letter =
            letter > 0 && dead != NULL && letter <= dead->partitions->end_offset;
        const bool is_passed = offset_set_has(&s.spans.ahead, job->offset) ||
                               job->offset < (s.position.order == BANDS_PLAIN
                                                  ? yielded_end(&s)
                                                  : jobs->partitions[partition].end_offset);

        if (job->offset < 0 || job->kind == JOB_DUPLICATE) {
            continue;
        }
        SCENARIO_CHECK(!job->is_accepted || job->ended_us >= t->sent_us ||
                           (is_passed && span == NULL),
                       "checkpoint %d repeats job %d.%d", (int)(t - m->taken), partition, n);
        SCENARIO_CHECK(
            !has_letter || (is_passed && (span == NULL || (span->state == SHARE_RECORD_DEAD &&
                                                           !m->options.is_calm))),
            "checkpoint %d has job %d.%d and its dead letter", (int)(t - m->taken), partition, n);
        SCENARIO_CHECK(!is_finished ||
                           (job->fetch_sent_us < t->received_us && has_letter == (letter > 0)),
                       "checkpoint %d skips job %d.%d", (int)(t - m->taken), partition, n);
    }
    share_spans_deinit(&s.spans);
}

static uint64_t message_id_of(const struct script_record *r)
{
    const struct bytes id = script_record_header(r, SQS_HEADER_ID);

    SCENARIO_CHECK(id.len > 0, "an SNS message has no id");
    return bytes_hash(id, 0);
}

static void note_published(void *context, const struct script_record *r)
{
    if (r->offset < COPIES_MAX) {
        ((struct checkpoint_model *)context)->message_ids[r->offset] = message_id_of(r);
    }
}

static void note_copy(void *context, const struct script_record *r)
{
    struct checkpoint_model *m = context;
    const uint64_t id = message_id_of(r);

    for (int64_t offset = 0; offset < COPIES_MAX; offset++) {
        if (m->message_ids[offset] == id && m->copies[offset] == 0) {
            m->copies[offset] = r->offset + 1;
            return;
        }
    }
}

/* An offset without a copy holds a repeated Publish. sns_model.h checks that no message is missing. */
static void check_subscription(struct checkpoint_model *m, const struct taken *t,
                               const struct forwarding_record *r)
{
    const struct checkpoint_topic *source = checkpoint_topic_of(&m->topics, r->source_topic_id),
                                  *queue = topic_named(m, r->target);
    struct queue_state s = {.topic_id = r->source_topic_id, .group = r->group};

    SCENARIO_CHECK(source != NULL && queue != NULL, "a checkpoint lacks a topic");
    load_state(m, &t->checkpoint, &s);
    for (int64_t offset = 0; offset < COPIES_MAX; offset++) {
        const bool is_finished = offset < yielded_end(&s) && span_at(&s, offset) == NULL;
        const bool has_copy = m->copies[offset] <= queue->partitions->end_offset;

        SCENARIO_CHECK(
            m->copies[offset] == 0 || has_copy == is_finished ||
                (has_copy && !m->options.is_calm && offset < source->partitions->end_offset),
            "checkpoint %d %s message %" PRId64, (int)(t - m->taken),
            has_copy ? "repeats" : "skips", offset);
    }
    share_spans_deinit(&s.spans);
}

static void check_one(struct checkpoint_model *m, const struct taken *t)
{
    const struct checkpoint_section *catalog = checkpoint_find(&t->checkpoint, SECTION_CATALOG, 0);
    struct definition d;

    arena_reset(&m->arena);
    SCENARIO_CHECK(catalog != NULL &&
                       checkpoint_read_topics(&t->checkpoint, &m->arena, &m->topics) == OK,
                   "%s", err_reason());
    if (m->options.ledger != NULL) {
        check_transactions(m, t);
    }
    for (int32_t p = 0; m->options.queue != NULL && p < QUEUE_PARTITIONS; p++) {
        check_jobs(m, t, p);
    }
    for (struct bytes rest = catalog->data; rest.len > 0;) {
        SCENARIO_CHECK(definition_next(&rest, &m->arena, &d) == OK, "%s", err_reason());
        const struct forwarding_record *r = d.record;

        if (d.type == &forwarding_record_message && r->kind == FORWARDING_SUBSCRIPTION &&
            bytes_equal(r->target, BYTES(FIFO_QUEUE))) {
            check_subscription(m, t, r);
        }
    }
}

int checkpoint_model_check(struct checkpoint_model *m, struct script_client *admin)
{
    ASSERT(has_ended(m));
    for (int32_t p = 0; m->options.ledger != NULL && p < LEDGER_PARTITIONS; p++) {
        read_ledger(m, admin, p);
    }
    if (m->options.queue != NULL && (m->options.queue->features & QUEUE_DROPS) == 0) {
        script_read_all(admin, &(struct script_reader){
                                   .topic = QUEUE_DEAD_TOPIC, .take = note_letter, .context = m});
    }
    if (!uuid_is_zero(script_topic_id(admin, FIFO_QUEUE)) &&
        !uuid_is_zero(script_topic_id(admin, "sns." FIFO_QUEUE))) {
        script_read_all(admin, &(struct script_reader){.topic = "sns." FIFO_QUEUE,
                                                       .take = note_published,
                                                       .context = m});
        script_read_all(
            admin, &(struct script_reader){.topic = FIFO_QUEUE, .take = note_copy, .context = m});
    }
    for (int i = 0; i < m->count; i++) {
        check_one(m, &m->taken[i]);
    }
    return m->count;
}
