/* tests/sim/bands_stage.c: the stand-in acts between the turns of a core.
 *
 * A record's headers follow from its offset and the seed, so the checks need not know which appends survived.
 */
#include "tests/sim/bands_stage.h"

#include "broker/core/node.h"
#include "broker/image/internal_topics.h"
#include "protocol/batch_builder.h"
#include "schema/delete_records.h"
#include "tests/sim/sim_mem.h"

#include <stdio.h>

enum {
    TICK_US = 20 * 1000,
    FINISH_US = 600 * 1000 * 1000,
    STRETCH = 1500,       /* this many consecutive offsets share one mix of headers */
    REPEAT_DISTANCE = 50, /* offsets between a duplicate and its original */
    SKEW_MS = 60 * 1000,
    VALUE_BYTES_MAX = 700,
    KEY_HEAD = 1 << 20,
    KEY_POSITION,
};

#define MAIN_GROUP BYTES("main")

/* ---- the records ---- */

static uint64_t draw(const struct bands_stage *s, int64_t n, uint64_t what, uint64_t below)
{
    return map_hash_u64((uint64_t)n * 8 + what, s->cluster.run->seed) % below;
}

enum mix { MIX_PLAIN, MIX_DELAYED, MIX_RISING, MIX_ALL, MIX_COUNT };

static enum mix mix_at(const struct bands_stage *s, int64_t offset)
{
    return (enum mix)draw(s, offset / STRETCH, 0, MIX_COUNT);
}

static int priority_at(const struct bands_stage *s, int64_t offset)
{
    return mix_at(s, offset) == MIX_ALL ? (int)draw(s, offset / 3, 1, BANDS_MAX) : 0;
}

int64_t bands_stage_due_ms(const struct bands_stage *s, int64_t offset)
{
    enum mix mix = mix_at(s, offset);

    if (mix == MIX_PLAIN || (mix == MIX_ALL && draw(s, offset, 2, 2) == 0)) {
        return 0;
    }
    return s->begin_ms + (mix == MIX_RISING
                              ? s->delay_ms_max * offset / BANDS_RECORDS_MAX
                              : (int64_t)draw(s, offset / 5, 3, (uint64_t)s->delay_ms_max));
}

static bool is_duplicate(const struct bands_stage *s, int64_t offset)
{
    return s->order != BANDS_PLAIN && offset / REPEAT_DISTANCE % 2 == 1 &&
           offset - REPEAT_DISTANCE >= s->ids_from && mix_at(s, offset) == MIX_ALL &&
           mix_at(s, offset - REPEAT_DISTANCE) == MIX_ALL && draw(s, offset, 4, 4) == 0;
}

int64_t bands_stage_last_duplicate(const struct bands_stage *s, int64_t end)
{
    int64_t offset = MAX(end - 1, 0);

    while (offset > 0 && !is_duplicate(s, offset)) {
        offset--;
    }
    return offset;
}

/* True for a deleted record. Also for a duplicate of one, if the scenario destroys the index files that may have its id. */
static bool is_doubtful(const struct bands_stage *s, int64_t offset)
{
    return offset < s->deleted_to + (s->loses_ids && is_duplicate(s, offset) ? REPEAT_DISTANCE : 0);
}

static void add_record(const struct bands_stage *s, struct batch_builder *b, int64_t offset)
{
    const char *names[] = {QUEUE_HEADER_PRIORITY, QUEUE_HEADER_DUE, QUEUE_HEADER_ID};
    const int64_t id = offset + 1 - (is_duplicate(s, offset) ? REPEAT_DISTANCE : 0);
    const int64_t values[] = {priority_at(s, offset), bands_stage_due_ms(s, offset),
                              mix_at(s, offset) == MIX_ALL ? id : 0};
    struct record_header headers[COUNT_OF(names)];
    char texts[COUNT_OF(names)][24];
    struct batch_builder_record r = {.timestamp_ms = s->begin_ms + offset, .headers = headers};

    for (size_t i = 0; i < COUNT_OF(names); i++) {
        if (values[i] != 0) {
            (void)snprintf(texts[i], sizeof(texts[i]), "%" PRId64, values[i]);
            headers[r.header_count++] =
                (struct record_header){bytes_of(names[i]), bytes_of(texts[i])};
        }
    }
    SCENARIO_CHECK(batch_builder_add(b, &r) == OK, "%s", err_crumb());
}

/* As for acks=1: an unreplicated partition shows the records before they are synced. */
static void append_some(struct bands_stage *s, struct partition *p)
{
    int64_t from = plog_end(p->log);
    int64_t to = from + (int64_t)sim_random_range(s->random, 1, 150);
    struct batch_builder_options options = batch_builder_options_default();
    struct batch_builder b;
    struct plog_appended at;
    struct buf batch;

    batch_builder_init(&b, 1 << 20);
    buf_init(&batch, 1 << 20);
    for (int64_t offset = from; offset < MIN(to, s->record_count); offset++) {
        add_record(s, &b, offset);
    }
    if (p->core->compression != NULL && sim_random_below(s->random, 4) == 0) {
        options.codec = CODEC_SNAPPY;
        options.compression = p->core->compression;
    }
    if (b.count > 0 && batch_builder_finish(&b, &options, &batch) == OK &&
        replica_append(&p->replica, buf_view(&batch), &at) == OK) {
        partition_appended(p, batch.len);
        replica_write_soon(&p->replica);
    }
    buf_deinit(&batch);
    batch_builder_deinit(&b);
}

/* ---- the state ---- */

static struct bytes scratch_name(size_t group)
{
    return bytes_slice(BYTES("scratch"), 0, group); /* also the empty name */
}

static struct bytes scratch_value(uint32_t value, uint8_t room[VALUE_BYTES_MAX])
{
    size_t len = sizeof(value) + value % (VALUE_BYTES_MAX - sizeof(value));

    memset(room, (int)(value & 0xff), len);
    memcpy(room, &value, sizeof(value));
    return (struct bytes){room, len};
}

static uint64_t sum_of(const struct bands_model *m)
{
    uint8_t position[BANDS_POSITION_BYTES_MAX];

    return bytes_hash((struct bytes){(const uint8_t *)m->taken, sizeof(m->taken)}, 1) +
           bytes_hash((struct bytes){(const uint8_t *)m->scratch, sizeof(m->scratch)}, 2) +
           bytes_hash((struct bytes){position, bands_position_encode(&m->position, position)}, 3);
}

static void user_close(struct bands_user *u)
{
    bands_close(u->reader);
    durable_map_close(u->state);
    partition_unobserve(u->partition, &u->observer);
    u->partition = NULL;
    u->reader = NULL;
}

static enum err entry(void *context, struct bytes group, uint64_t key, struct bytes value)
{
    struct bands_model *m = &((struct bands_user *)context)->model;
    uint8_t room[VALUE_BYTES_MAX];

    if (!bytes_equal(group, MAIN_GROUP)) {
        uint32_t *number = &m->scratch[group.len][key];

        SCENARIO_CHECK(*number == 0, "an entry was loaded twice");
        memcpy(number, value.at, sizeof(*number));
        SCENARIO_CHECK(bytes_equal(value, scratch_value(*number, room)), "a value has changed");
    } else if (key == KEY_POSITION) {
        SCENARIO_CHECK(bands_position_decode(value, &m->position) == OK, "%s", err_crumb());
    } else {
        memcpy(key == KEY_HEAD ? (void *)&m->head : (void *)&m->taken[key], value.at, value.len);
    }
    return OK;
}

static void loaded(void *context, int64_t valid_end)
{
    struct bands_user *u = context;
    const struct bands_stage *s = u->stage;
    const struct bands_model *m = &u->model;

    SCENARIO_CHECK(m->head.version >= u->version_min,
                   "version %" PRId64 " was loaded after %" PRId64 " was confirmed",
                   m->head.version, u->version_min);
    SCENARIO_CHECK(m->head.version == 0 || m->head.sum == sum_of(m), "the state is no version");
    SCENARIO_CHECK(s->loses_records ||
                       (valid_end == INT64_MAX && m->head.log_end <= plog_end(u->partition->log)),
                   "the state is ahead of the log");
    u->valid_end = valid_end;
    u->committed_version = m->head.version;
    SCENARIO_CHECK(bands_open(u->partition, &m->position, NULL, u, &u->reader) == OK, "bands_open");
}

static void committed(void *context, uint64_t mark)
{
    struct bands_user *u = context;
    struct bands_stage *s = u->stage;

    while (u->committed_version < u->model.head.version &&
           u->marks[u->committed_version + 1] <= mark) {
        int64_t version = ++u->committed_version;

        SCENARIO_CHECK(s->confirmed_sums[version] == 0, "version %" PRId64 " was confirmed twice",
                       version);
        s->confirmed_sums[version] = u->sums[version];
        s->confirmed_version = MAX(s->confirmed_version, version);
    }
}

static void lost(void *context)
{
    user_close(context);
}

static void observer_ends(struct partition_observer *o)
{
    user_close(CONTAINER_OF(o, struct bands_user, observer));
}

static void user_open(struct bands_stage *s, struct bands_user *u, struct partition *p)
{
    static const struct durable_map_user user = {SHARE_STATE_TOPIC, entry, loaded, committed, lost};
    static const struct partition_hooks hooks = {.role_changed = observer_ends,
                                                 .closed = observer_ends};

    u->stage = s;
    u->partition = p;
    u->model = (struct bands_model){.position = bands_position_at(s->order, 0)};
    u->version_min = s->confirmed_version;
    partition_observe(p, &u->observer, &hooks);
    SCENARIO_CHECK(durable_map_open(p, &user, u, &u->state) == OK, "queue_state_open");
}

static void change_scratch(struct bands_user *u)
{
    struct sim_random *random = u->stage->random;
    size_t group = sim_random_below(random, BANDS_SCRATCH_GROUPS);
    uint32_t *values = u->model.scratch[group];
    uint8_t room[VALUE_BYTES_MAX];

    if (sim_random_below(random, 60) == 0) {
        durable_map_drop(u->state, scratch_name(group));
        memset(values, 0, sizeof(u->model.scratch[group]));
    }
    for (int n = sim_random_below(random, 30) == 0 ? BANDS_SCRATCH_KEYS : 2; n > 0; n--) {
        uint64_t key = sim_random_below(random, BANDS_SCRATCH_KEYS);

        values[key] =
            sim_random_below(random, 4) == 0 ? 0 : (uint32_t)sim_random_range(random, 1, 1 << 30);
        if (values[key] == 0) {
            durable_map_remove(u->state, scratch_name(group), key);
        } else {
            durable_map_put(u->state, scratch_name(group), key, scratch_value(values[key], room));
        }
    }
}

static void save_version(struct bands_user *u)
{
    struct bands_model *m = &u->model;
    uint8_t position[BANDS_POSITION_BYTES_MAX];

    m->position = *bands_position(u->reader);
    durable_map_put(u->state, MAIN_GROUP, KEY_POSITION,
                    (struct bytes){position, bands_position_encode(&m->position, position)});
    SCENARIO_CHECK(++m->head.version < BANDS_VERSIONS_MAX, "too many versions");
    m->head.log_end = partition_high_watermark(u->partition);
    m->head.sum = u->sums[m->head.version] = sum_of(m);
    durable_map_put(u->state, MAIN_GROUP, KEY_HEAD,
                    (struct bytes){(const uint8_t *)&m->head, sizeof(m->head)});
    u->marks[m->head.version] = durable_map_mark(u->state);
}

/* ---- the bands ---- */

static bool is_taken(const struct bands_user *u, int64_t offset)
{
    return (u->model.taken[offset / 64] >> (offset % 64) & 1) != 0;
}

static bool is_owed(const struct bands_user *u, int64_t offset)
{
    return !is_taken(u, offset) && !is_duplicate(u->stage, offset) &&
           !is_doubtful(u->stage, offset);
}

static void take_run(struct bands_user *u, const struct bands_run *run, int64_t now_ms)
{
    const struct bands_stage *s = u->stage;
    int64_t count = (int64_t)sim_random_range(s->random, 1, (uint64_t)run->count);
    bool ascends = bands_ascend(u->reader);
    /* A pass may have begun while the clock was far ahead. The test cannot wait that long, so it
     * finishes the pass at the pass's own time. */
    int64_t pass_ms = bands_position(u->reader)->bands[run->priority].pass_ms;

    now_ms = run->ascends && pass_ms - 1 - now_ms > SKEW_MS ? pass_ms - 1 : now_ms;
    u->stage->pass_runs += run->ascends;
    for (int64_t offset = run->offset; offset < run->offset + count; offset++) {
        int64_t early_ms = bands_stage_due_ms(s, offset) - now_ms;

        SCENARIO_CHECK(!is_taken(u, offset), "offset %" PRId64 " was yielded twice", offset);
        SCENARIO_CHECK(!is_duplicate(s, offset) || is_doubtful(s, offset),
                       "the duplicate at %" PRId64 " was yielded", offset);
        SCENARIO_CHECK(ascends || run->priority == priority_at(s, offset),
                       "offset %" PRId64 " is in the wrong band", offset);
        SCENARIO_CHECK(ascends || early_ms <= 0 || early_ms > SKEW_MS,
                       "offset %" PRId64 " was yielded %" PRId64 " ms early", offset, early_ms);
        u->model.taken[offset / 64] |= UINT64_C(1) << (offset % 64);
    }
    bands_take(u->reader, run, count);
    for (int64_t word = run->offset / 64; word <= (run->offset + count - 1) / 64; word++) {
        durable_map_put(u->state, MAIN_GROUP, (uint64_t)word,
                        (struct bytes){(const uint8_t *)&u->model.taken[word], sizeof(uint64_t)});
    }
}

/* Does this skipped record come after a run that became due? */
static bool is_later(const struct bands_stage *s, const struct band_position *at, int64_t offset,
                     const struct bands_run *run)
{
    int64_t due_ms = bands_stage_due_ms(s, offset);

    return run->ascends ? offset >= run->offset || due_ms >= at->pass_ms
                        : due_ms >= bands_stage_due_ms(s, run->offset);
}

/* Checks that the reader skipped no ready record. `run` is NULL if the reader found nothing. */
static void check_choice(const struct bands_user *u, const struct bands_run *run, int64_t now_ms)
{
    const struct bands_stage *s = u->stage;
    const struct bands_position *position = bands_position(u->reader);

    for (int64_t offset = 0; bands_ascend(u->reader) && run != NULL && offset < run->offset;
         offset++) {
        SCENARIO_CHECK(!is_owed(u, offset), "offset %" PRId64 " is passed over", offset);
    }
    for (int64_t offset = 0; !bands_ascend(u->reader) && offset < s->record_count; offset++) {
        int priority = is_owed(u, offset) ? priority_at(s, offset) : -1;

        if (priority < 0 || bands_stage_due_ms(s, offset) > now_ms) {
            continue;
        }
        const struct band_position *at = &position->bands[priority];
        if (at->pass_ms > now_ms + 1 ||
            (offset >= at->offset &&
             (offset >= replica_promised(&u->partition->replica) || at->due_ms > now_ms))) {
            continue; /* not indexed yet, or the band waits for the clock */
        }
        SCENARIO_CHECK(run != NULL && priority <= run->priority,
                       "offset %" PRId64 " is passed over", offset);
        SCENARIO_CHECK(priority < run->priority || offset >= at->offset ||
                           (run->became_due && is_later(s, at, offset, run)),
                       "offset %" PRId64 " was due earlier", offset);
    }
}

/* Checks the backlog of a reader that has caught up. */
static void check_backlog(const struct bands_user *u, int64_t end)
{
    struct bands_backlog b = bands_backlog(u->reader, end);
    int64_t owed = 0, lowest = end;

    for (int64_t offset = end - 1; offset >= 0; offset--) {
        if (is_owed(u, offset)) {
            owed++;
            lowest = offset;
        }
    }
    SCENARIO_CHECK(b.lowest_offset <= lowest, "the lowest offset is %" PRId64 ", not %" PRId64,
                   lowest, b.lowest_offset);
    SCENARIO_CHECK(u->stage->deletes || b.ready + b.scheduled == owed ||
                       (b.is_unknown && b.ready + b.scheduled > owed),
                   "%" PRId64 " records are left, not %" PRId64 " + %" PRId64, owed, b.ready,
                   b.scheduled);
}

/* A group stores this offset as its floor, so a record below it would be lost at the next load. */
static void check_lowest_pending(const struct bands_user *u)
{
    const int64_t lowest = bands_lowest_pending(u->reader);

    for (int64_t offset = 0; offset < MIN(lowest, u->stage->record_count); offset++) {
        SCENARIO_CHECK(!is_owed(u, offset), "the floor %" PRId64 " passes offset %" PRId64, lowest,
                       offset);
    }
}

static bool take_some(struct bands_user *u)
{
    struct bands_stage *s = u->stage;
    int64_t end = partition_high_watermark(u->partition), now_ms = bands_now_ms(u->partition);
    bool checks = sim_random_below(s->random, 25) == 0, took = false;
    struct bands_run run;
    enum err e = OK;

    if (s->reorders) {
        bands_reorder(u->reader,
                      sim_random_below(s->random, 8) == 0 ? BANDS_IN_ORDER : BANDS_PRIORITY);
    }
    for (uint64_t n = sim_random_range(s->random, 1, 80); n > 0 && e == OK; n--) {
        e = bands_peek(u->reader, end, &run);
        if (checks && e != ERR_AGAIN && (n == 1 || e != OK)) {
            check_choice(u, e == OK ? &run : NULL, now_ms);
        }
        if (e == OK) {
            take_run(u, &run, now_ms);
            took = true;
        }
    }
    if (checks && e == ERR_NOT_FOUND && bands_position(u->reader)->bands[0].offset == end &&
        run.next_due_ms > now_ms) {
        check_backlog(u, end);
    }
    check_lowest_pending(u);
    return took;
}

/* ---- the stage ---- */

struct partition *bands_stage_partition(const struct bands_stage *s, int broker)
{
    const struct cluster_broker *b = &s->cluster.brokers[broker];

    return b->node == NULL || !sim_node_up(b->machine) || sim_node_crashed(b->machine)
               ? NULL
               : (struct partition *)(uintptr_t)script_replica(s->client, broker, BANDS_TOPIC, 0);
}

static void act(struct bands_stage *s, struct bands_user *u, struct partition *p)
{
    uint64_t mark;

    append_some(s, p);
    if (u->partition == NULL) {
        user_open(s, u, p);
    } else if ((!s->stays_open || u->reader == NULL) && sim_random_below(s->random, 150) == 0) {
        /* The broker opens the state of a queue topic too. Two loads can fence each other until one of them ends. */
        user_close(u);
    } else if (u->reader != NULL && s->takes && durable_map_has_room(u->state) && take_some(u)) {
        change_scratch(u);
        save_version(u);
    }
    int64_t start = partition_high_watermark(p) / 2;
    if (s->deletes && sim_random_below(s->random, 100) == 0 &&
        (start = observers_deletable_end(p, start)) > plog_start(p->log)) {
        s->deleted_to = MAX(s->deleted_to, start);
        (void)replica_start_set(&p->replica, start, &mark);
    }
}

static void tick(struct bands_stage *s)
{
    sim_run_for(s->cluster.run->sim, sim_random_range(s->random, 1, 2 * TICK_US));
    for (int i = 0; i < s->cluster.count; i++) {
        struct partition *p = bands_stage_partition(s, i);

        if (p != NULL && p->replica.role.serving && p->core->feature_level >= FEATURE_LEVEL_1 &&
            !p->core->stopping) {
            struct core *c = p->core;

            (void)core_act_as(c);
            c->now_us = env_now_us(c->env);
            act(s, &s->users[i], p);
            (void)core_act_as(NULL);
            env_wake(c->env, c->poller);
        }
    }
}

void bands_stage_run_for(struct bands_stage *s, uint64_t us)
{
    for (uint64_t end_us = sim_now(s->cluster.run->sim) + us;
         sim_now(s->cluster.run->sim) < end_us;) {
        tick(s);
    }
}

static bool has_finished(const struct bands_user *u)
{
    if (u->reader == NULL || u->committed_version < u->model.head.version) {
        return false;
    }
    for (int64_t offset = u->stage->record_count - 1; offset >= 0; offset--) {
        if (is_owed(u, offset)) {
            return false;
        }
    }
    return true;
}

struct bands_user *bands_stage_finish(struct bands_stage *s)
{
    for (uint64_t us = 0; us < FINISH_US; us += 10ULL * TICK_US) {
        bands_stage_run_for(s, 10ULL * TICK_US);
        for (int i = 0; i < s->cluster.count; i++) {
            if (has_finished(&s->users[i])) {
                return &s->users[i];
            }
        }
    }
    scenario_fail(__FILE__, __LINE__,
                  "not all records were taken; version %" PRId64 " is confirmed",
                  s->confirmed_version);
}

struct bands_stage bands_stage_of(struct scenario_run *run, int brokers)
{
    return (struct bands_stage){.cluster = {.run = run, .count = brokers},
                                .record_count = BANDS_RECORDS_MAX,
                                .delay_ms_max = 12000,
                                .order = run->seed % 5 == 4 ? BANDS_IN_ORDER : BANDS_PRIORITY,
                                .takes = true};
}

void bands_stage_begin(struct bands_stage *s, const char *name, const char *value)
{
    static const char *const settings[] = {"log.roll.ms",
                                           "100",
                                           "share.coordinator.state.topic.num.partitions",
                                           "1",
                                           "log.retention.check.interval.ms",
                                           "500",
                                           NULL};
    struct script_topic topic = {.name = BANDS_TOPIC,
                                 .partitions = 1,
                                 .brokers = {0, 1, 2},
                                 .replicas = s->replicas != 0 ? s->replicas : s->cluster.count,
                                 .settings = {"weir.queue", "true", name, value}};

    s->cluster.settings = s->has_short_segments ? settings : settings + 2;
    s->client = script_client_begin(&s->cluster);
    s->random = s->cluster.random;
    s->confirmed_sums = sim_alloc(BANDS_VERSIONS_MAX * sizeof(*s->confirmed_sums));
    s->users = sim_alloc((size_t)s->cluster.count * sizeof(*s->users));
    script_create(s->client, &topic);
    s->begin_ms = env_wall_ms(sim_node_env(s->cluster.brokers[0].machine));
}

void bands_stage_end(struct bands_stage *s)
{
    script_client_end(s->client);
    sim_release(s->confirmed_sums);
    sim_release(s->users);
}

enum kafka_error bands_stage_trim(struct bands_stage *s, int leader)
{
    const int64_t end = partition_high_watermark(bands_stage_partition(s, leader));

    return bands_stage_trim_to(s, leader, bands_stage_last_duplicate(s, end));
}

enum kafka_error bands_stage_trim_to(struct bands_stage *s, int leader, int64_t offset)
{
    struct delete_records_request rq;
    struct delete_records_response rs;

    s->deleted_to = offset;
    delete_records_request_init(&rq);
    rq.timeout_ms = 10000;
    rq.topics = delete_records_request_topics_new(s->cluster.run->arena, 1);
    rq.topics.at[0].name = BYTES(BANDS_TOPIC);
    rq.topics.at[0].partitions = delete_records_request_partitions_new(s->cluster.run->arena, 1);
    rq.topics.at[0].partitions.at[0].offset = s->deleted_to;
    return script_call(s->client, leader, API_DELETE_RECORDS, &rq, &rs)
               ? rs.topics.at[0].partitions.at[0].error_code
               : KAFKA_NETWORK_EXCEPTION;
}
