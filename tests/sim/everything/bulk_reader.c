/* tests/sim/everything/bulk_reader.c: an actor that fetches all partitions from the leader of one on which it is behind.
 *
 * It looks leaders up inside the brokers, so it sends no Metadata requests.
 */
#include "tests/sim/everything/bulk_reader.h"

#include "schema/fetch.h"
#include "tests/sim/kafka_link.h"

enum {
    FETCH_VERSION = 12,
    FETCH_BYTES = 50 << 20,
    FETCH_WAIT_MS = 500,
    LONG_WAIT_MS = 6000,
    PADDING_TOPICS = 20000, /* each has 3 bytes on the wire, and many more when it is decoded */
    ARENA_BYTES = 64 << 20,
    STEP_US = 200 * MS_US,
};

struct bulk_reader {
    struct world *world;
    struct bulk_model *model;
    struct kafka_link link;
    struct env_thread *thread;
    struct arena arena;
    int64_t next[BULK_PARTITIONS];
    uint64_t replays;  /* tags the requests, so that responses to an earlier replay are ignored */
    int fetches;       /* the number of fetches in the next burst */
    uint64_t stall_us; /* the pause after the next burst */
    uint64_t stalled_until_us, ask_us;
    bool wants_wait, has_left, is_stopping;
};

void bulk_model_add(struct bulk_model *m, int32_t partition, int64_t offset, int64_t serial)
{
    SCENARIO_CHECK(offset < BULK_OFFSETS_MAX, BULK_TOPIC " has more records than were sent");
    int64_t *known = &m->serials[partition][offset];

    SCENARIO_CHECK(*known == 0 || *known == serial,
                   BULK_TOPIC "[%d] has records %" PRId64 " and %" PRId64 " at offset %" PRId64,
                   partition, *known, serial, offset);
    *known = serial;
    m->ends[partition] = MAX(m->ends[partition], offset + 1);
}

int32_t bulk_reader_behind(const struct bulk_reader *r)
{
    for (int32_t p = 0; p < BULK_PARTITIONS; p++) {
        if (r->next[p] < r->model->ends[p]) {
            return p;
        }
    }
    return -1;
}

/* Each batch has one record. The responses of a burst repeat each other. */
static void take_records(struct bulk_reader *r, int32_t partition, struct bytes records)
{
    struct batch b;

    while (batch_next(&records, &b) == OK) {
        const int64_t offset = b.header.base_offset;
        struct record_reader reader;
        struct record record;
        int64_t serial = 0;

        SCENARIO_CHECK(offset <= r->next[partition],
                       "a reader of " BULK_TOPIC "[%d] expects offset %" PRId64
                       " and gets %" PRId64,
                       partition, r->next[partition], offset);
        record_reader_init(&reader, batch_records(b.bytes), b.header.record_count);
        SCENARIO_CHECK(batch_crc_ok(b.bytes) && record_next(&reader, &record) == OK &&
                           bytes_to_i64(record.key, &serial) == OK,
                       "offset %" PRId64 " of " BULK_TOPIC "[%d] is corrupt", offset, partition);
        bulk_model_add(r->model, partition, offset, serial);
        r->next[partition] = MAX(r->next[partition], offset + 1);
    }
}

static void answer(void *context, const struct kafka_link_waiting *asked, struct bytes body)
{
    struct bulk_reader *r = context;
    struct fetch_response rs;

    arena_reset(&r->arena);
    SCENARIO_CHECK(fetch_response_read(&r->arena, body, asked->version, &rs) == OK,
                   "a fetch response does not parse");
    r->ask_us = env_now_us(r->link.env) + STEP_US;
    if (asked->tag != r->replays || rs.responses.len == 0) {
        return;
    }
    for (int32_t i = 0; i < rs.responses.at[0].partitions.len; i++) {
        const struct fetch_response_partition *p = &rs.responses.at[0].partitions.at[i];

        take_records(r, p->partition_index, p->records);
    }
}

static void send_fetch(struct bulk_reader *r)
{
    struct fetch_request rq;

    arena_reset(&r->arena);
    fetch_request_init(&rq);
    rq.max_wait_ms = FETCH_WAIT_MS;
    rq.min_bytes = 1;
    rq.max_bytes = FETCH_BYTES;
    rq.session_epoch = -1;
    rq.topics = fetch_request_topics_new(&r->arena, 1);
    rq.topics.at[0].topic = BYTES(BULK_TOPIC);
    rq.topics.at[0].partitions = fetch_request_partitions_new(&r->arena, BULK_PARTITIONS);
    for (int32_t p = 0; p < BULK_PARTITIONS; p++) {
        rq.topics.at[0].partitions.at[p].partition = p;
        rq.topics.at[0].partitions.at[p].fetch_offset = r->next[p];
        rq.topics.at[0].partitions.at[p].partition_max_bytes = FETCH_BYTES;
    }
    if (r->wants_wait) {
        r->wants_wait = false;
        rq.max_wait_ms = LONG_WAIT_MS;
        rq.min_bytes = FETCH_BYTES;
        rq.topics.at[0].partitions.len = 1;
        rq.forgotten_topics_data = fetch_request_forgotten_topics_new(&r->arena, PADDING_TOPICS);
    }
    kafka_link_send(&r->link, API_FETCH, FETCH_VERSION, &rq, r->replays);
}

static void ask(struct bulk_reader *r, int32_t partition)
{
    const int leader = script_serving(r->world->admin, BULK_TOPIC, partition);

    if (leader < 0) {
        return;
    }
    kafka_link_go(&r->link, r->world->cluster.voters[leader].at.host);
    if (!r->link.connected) {
        return;
    }
    for (int i = 0; i < r->fetches; i++) {
        send_fetch(r);
    }
    r->stalled_until_us = env_now_us(r->link.env) + r->stall_us;
    r->fetches = 1;
    r->stall_us = 0;
}

/* Sleeps without looking at the socket. The time does not count toward the link's timeout. */
static void stall(struct bulk_reader *r)
{
    struct kafka_link *l = &r->link;
    struct env_event events[2];

    env_unwatch(l->env, l->poller, l->socket);
    (void)env_poll(l->env, l->poller, events, COUNT_OF(events), STEP_US);
    l->progress_us = env_now_us(l->env);
}

static bool step(void *context)
{
    struct bulk_reader *r = context;
    struct kafka_link *l = &r->link;

    if (r->has_left && l->waiting_count > 0) {
        kafka_link_drop(l);
    }
    if (l->connected && l->out.len == 0) {
        if (env_now_us(l->env) < r->stalled_until_us) {
            stall(r);
            return !r->is_stopping;
        }
        (void)env_watch(l->env, l->poller, l->socket, ENV_READABLE, l);
    }
    if (!r->has_left && (r->wants_wait || bulk_reader_behind(r) >= 0) && l->waiting_count == 0 &&
        env_now_us(l->env) >= r->ask_us) {
        ask(r, r->wants_wait ? 0 : bulk_reader_behind(r));
    }
    kafka_link_poll(l, STEP_US);
    return !r->is_stopping;
}

static void end_stall(void *context)
{
    ((struct bulk_reader *)context)->stalled_until_us = 0;
}

struct bulk_reader *bulk_reader_new(struct world *w, struct sim_node *machine,
                                    struct bulk_model *model)
{
    struct bulk_reader *r = ARENA_NEW(w->run->arena, struct bulk_reader);
    const struct env_endpoint *first = &w->cluster.voters[0].at;

    *r = (struct bulk_reader){.world = w, .model = model, .has_left = true};
    arena_init(&r->arena, ARENA_BYTES);
    kafka_link_init(&r->link, sim_node_env(machine), first->host, first->port);
    r->link.up = r->link.down = end_stall;
    r->link.answer = answer;
    r->link.context = r;
    ASSERT(env_thread_start(r->link.env, "bulk reader", step, r, &r->thread) == OK);
    return r;
}

void bulk_reader_free(struct bulk_reader *r)
{
    r->is_stopping = true;
    env_wake(r->link.env, r->link.poller);
    env_thread_join(r->link.env, r->thread);
    kafka_link_deinit(&r->link);
    arena_deinit(&r->arena);
}

void bulk_reader_replay(struct bulk_reader *r, int fetches, uint64_t stall_us)
{
    memset(r->next, 0, sizeof(r->next));
    r->replays++;
    r->fetches = fetches;
    r->stall_us = stall_us;
    r->has_left = r->wants_wait = false;
}

void bulk_reader_wait(struct bulk_reader *r)
{
    bulk_reader_replay(r, 1, 0);
    memcpy(r->next, r->model->ends, sizeof(r->next));
    r->wants_wait = true;
}

void bulk_reader_leave(struct bulk_reader *r)
{
    r->has_left = true;
}
