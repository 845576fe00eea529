/* tests/sim/replica_world.c: runs the replicas of one partition on full nodes, and compares their logs.
 *
 * HOW      An extra core_module opens the partition without metadata. Whatever a replica reports as committed is read from its
 *          log at once, and compared with what the other replicas have committed at those offsets.
 */
#include "tests/sim/replica_world.h"

#include "protocol/batch_builder.h"
#include "storage/plog_raft.h"
#include "tests/sim/sim_mem.h"

#include <stdio.h>

enum {
    PORT = 9092,
    TROUBLE_FREE_US = 60 * 1000 * 1000,
    WRITE_US_MAX = 20 * 1000,
    WRITE_SELDOM_US_MAX = 1000 * 1000,
    VALUE_BYTES = 16,
    CLAIMS_MAX = 4096,
    READ_BYTES = 64 << 10,
    TRIM_EVERY = 50, /* the average number of writes between trims */
    RETAIN_BYTES = 256 << 10,
    KEYS = 20,
    SEGMENT_BYTES = 64 << 10,
    SEGMENT_BYTES_COMPACTED = 4 << 10, /* small, because the active segment is not compacted */
};

static struct env_endpoint address_of(int node)
{
    struct env_endpoint at = {.port = PORT};

    (void)snprintf(at.host, sizeof(at.host), "10.0.0.%d", node + 1);
    return at;
}

static struct core *enter(struct replica_node_of *n, int core)
{
    struct core *c = node_core(n->node, core);

    (void)core_act_as(c);
    c->now_us = env_now_us(c->env);
    c->wall_ms = env_wall_ms(c->env);
    return c;
}

static void leave(struct core *c)
{
    (void)core_act_as(NULL);
    env_wake(c->env, c->poller);
}

struct core *replica_world_enter(struct replica_node_of *n)
{
    return enter(n, n->core->index);
}

void replica_world_leave(struct core *c)
{
    leave(c);
}

/* ---- what is committed ---- */

static void saw(struct replica_node_of *n, int64_t offset, uint64_t value)
{
    struct replica_world *w = n->world;

    SCENARIO_CHECK(offset < REPLICA_VALUES_MAX, "too many values");
    SCENARIO_CHECK(w->values[offset] == 0 || w->values[offset] == value,
                   "offset %lld is %llu on node %d, and was %llu", (long long)offset,
                   (unsigned long long)value, n->number, (unsigned long long)w->values[offset]);
    w->values[offset] = value;
}

static void compare_batch(struct replica_node_of *n, const struct batch *b)
{
    struct record_reader records;
    struct record r;
    int64_t offset = b->header.base_offset;

    record_reader_init(&records, batch_records(b->bytes), b->header.record_count);
    while (record_next(&records, &r) == OK) {
        uint64_t value = 0;

        ASSERT(r.value.len >= sizeof(value));
        memcpy(&value, r.value.at, sizeof(value));
        saw(n, offset++, value);
    }
}

static void compare(struct replica_node_of *n)
{
    bool gone = n->read.err == ERR_NOT_FOUND && n->read.offset < plog_start(n->replica.log);

    /* ERR_LIMIT: compaction has the memory. */
    SCENARIO_CHECK(n->read.err == OK || n->read.err == ERR_IO || n->read.err == ERR_LIMIT || gone,
                   "node %d cannot read: %s", n->number, err_name(n->read.err));
    for (int i = 0; i < n->read.range_count; i++) {
        struct bytes rest = n->read.ranges[i].at;
        struct batch b;

        while (batch_next(&rest, &b) == OK) {
            compare_batch(n, &b);
        }
    }
    if (n->read.err == OK) {
        n->read_to = n->read.next_offset;
    }
    plog_read_release(&n->read);
    n->reading = false;
}

static void read_done(struct plog_read *r);

static void look(struct replica_node_of *n)
{
    int64_t committed = replica_promised(&n->replica);

    if (!n->reading) {
        n->read_to = MAX(n->read_to, plog_start(n->replica.log));
    }

    while (!n->reading && n->read_to < committed) {
        int64_t from = n->read_to;

        n->reading = true;
        n->read = (struct plog_read){.log = n->replica.log,
                                     .offset = n->read_to,
                                     .offset_end = committed,
                                     .bytes_max = READ_BYTES,
                                     .first_whole = true,
                                     .done = read_done,
                                     .context = n};
        if (!plog_read_start(&n->read)) {
            return;
        }
        compare(n);
        if (n->read_to == from) {
            return;
        }
    }
}

static void read_done(struct plog_read *r)
{
    struct replica_node_of *n = r->context;

    compare(n);
    look(n);
}

/* ---- replica callbacks ---- */

static void moved(void *context, enum err e)
{
    struct replica_node_of *n = context;
    struct replica_world *w = n->world;
    int64_t committed = replica_promised(&n->replica); /* can be lower for an unreplicated log */
    size_t kept = 0;

    for (size_t i = 0; i < n->claim_count; i++) {
        struct replica_claim *c = &n->claims[i];

        if (c->offset < committed) {
            saw(n, c->offset, c->value);
            w->promised[c->offset] = true;
            w->end = MAX(w->end, c->offset + 1);
        } else if (e == OK) {
            n->claims[kept++] = *c;
        }
    }
    n->claim_count = kept;
    if (n->trim > 0 && replica_start_holds(&n->replica, n->trim, n->trim_mark)) {
        w->start = MAX(w->start, n->trim);
        n->trim = 0;
    }
    look(n);
}

static void role_changed(void *context)
{
    struct replica_node_of *n = context;
    struct replica_world *w = n->world;
    const struct replica_role *now = &n->replica.role;
    uint64_t newest = 0;

    sim_note(w->run->sim, "node %d: leader %d in epoch %d%s", n->number, now->leader, now->epoch,
             now->serving ? ", serves" : "");
    n->claim_count = 0; /* the outcome of the uncommitted appends is unknown */
    n->trim = 0;
    if (!now->serving) {
        return;
    }
    for (int i = 0; i < w->count; i++) {
        SCENARIO_CHECK(i == n->number || w->served[i] != (uint64_t)now->epoch,
                       "nodes %d and %d serve in epoch %d", i, n->number, now->epoch);
        newest = MAX(newest, w->served[i]);
    }
    SCENARIO_CHECK((uint64_t)now->epoch < newest || replica_committed(&n->replica) >= w->end,
                   "node %d serves and knows only that %lld of %lld values are committed",
                   n->number, (long long)replica_committed(&n->replica), (long long)w->end);
    SCENARIO_CHECK((uint64_t)now->epoch < newest || plog_start(n->replica.log) >= w->start,
                   "node %d serves from offset %lld, and the log begins at %lld", n->number,
                   (long long)plog_start(n->replica.log), (long long)w->start);
    w->served[n->number] = (uint64_t)now->epoch;
}

/* ---- writing ---- */

static void write_one(struct replica_node_of *n)
{
    struct replica_world *w = n->world;
    uint64_t value = ++w->next_value;
    uint32_t more =
        w->value_bytes_max == 0 ? 0 : (uint32_t)sim_random_below(w->random, w->value_bytes_max);
    uint8_t *bytes = sim_alloc(VALUE_BYTES + more);
    struct batch_builder_options options = batch_builder_options_default();
    struct batch_builder b;
    struct buf batch;
    struct plog_appended at;

    memcpy(bytes, &value, sizeof(value));
    batch_builder_init(&b, 64 << 20);
    buf_init(&batch, 64 << 20);
    uint64_t key = value % KEYS;
    struct batch_builder_record record = {.timestamp_ms = n->core->wall_ms,
                                          .key = {(const uint8_t *)&key, sizeof(key)},
                                          .value = {bytes, VALUE_BYTES + more}};
    ASSERT(batch_builder_add(&b, &record) == OK);
    ASSERT(batch_builder_finish(&b, &options, &batch) == OK);
    if (replica_has_room(&n->replica, batch.len) &&
        replica_append(&n->replica, buf_view(&batch), &at) == OK && n->claim_count < CLAIMS_MAX) {
        n->claims[n->claim_count++] = (struct replica_claim){at.base_offset, value};
    }
    buf_deinit(&batch);
    batch_builder_deinit(&b);
    sim_release(bytes);
}

/* Advances the log start, as DeleteRecords or retention would. */
static void trim_some(struct replica_node_of *n)
{
    struct replica_world *w = n->world;
    int64_t start = plog_start(n->replica.log), committed = replica_committed(&n->replica);

    if (sim_random_below(w->random, TRIM_EVERY) != 0 || committed <= start) {
        return;
    }
    if (!n->replica.role.serving || sim_random_below(w->random, 2) == 0) {
        (void)plog_retain(n->replica.log, &(struct plog_retention){.ms = -1, .bytes = RETAIN_BYTES},
                          committed);
        replica_retained(&n->replica);
    } else if (n->trim == 0) {
        int64_t to =
            start + 1 + (int64_t)sim_random_below(w->random, (uint64_t)(committed - start));

        n->trim = replica_start_set(&n->replica, to, &n->trim_mark) == OK ? to : 0;
    }
}

static void compact_some(struct replica_node_of *n)
{
    const struct plog_compaction how = {.max_lag_ms = INT64_MAX, .dirty_ratio = 0.1};

    if (sim_random_below(n->world->random, TRIM_EVERY) == 0) {
        (void)plog_compact(n->replica.log, &how, replica_committed(&n->replica));
    }
}

static void write_some(void *context)
{
    struct replica_world *w = context;

    for (int i = 0; i < w->count; i++) {
        struct replica_node_of *n = &w->nodes[i];

        if (!n->open) {
            continue;
        }
        struct core *c = enter(n, n->core->index);

        if (n->replica.role.serving && w->next_value < REPLICA_VALUES_MAX / 2) {
            write_one(n);
        }
        if (w->trims) {
            trim_some(n);
        }
        if (w->compacts) {
            compact_some(n);
        }
        leave(c);
    }
    if (!w->calm) {
        uint64_t wait_us = w->seldom ? WRITE_SELDOM_US_MAX : WRITE_US_MAX;

        (void)sim_after(w->run->sim, 1 + sim_random_below(w->random, wait_us), write_some, w);
    }
}

/* ---- lifecycle ---- */

enum err replica_world_open(struct replica_node_of *n, bool is_new)
{
    struct replica_world *w = n->world;
    uint64_t members[REPLICA_NODES_MAX];
    struct replica_config config = {
        .key = {w->topic, 0},
        .topic = BYTES("replicated"),
        .settings = {.segment_bytes = w->compacts ? SEGMENT_BYTES_COMPACTED : SEGMENT_BYTES,
                     .segment_ms = 3600000,
                     .index_interval_bytes = 4096},
        .epoch = n->starts,
        .is_new = is_new,
        .id = n->id,
        .members = members,
        .member_count = w->first_count,
        .moved = moved,
        .role_changed = role_changed,
        .context = n};

    for (int i = 0; i < w->first_count; i++) {
        members[i] = replica_id_make(i, 0);
    }
    enum err e = replica_open(&n->replica, n->core, &config);
    n->open = e == OK;
    return e;
}

void replica_world_close(struct replica_node_of *n, bool for_ever)
{
    if (n->reading) {
        plog_read_release(&n->read);
        n->reading = false;
    }
    (for_ever ? replica_delete : replica_close)(&n->replica);
    n->open = false;
}

static struct replica_world *the_world; /* global, because a core_module has no context argument */

static struct replica_node_of *node_of(const struct core *c)
{
    for (int i = 0; i < the_world->count; i++) {
        if (the_world->nodes[i].node == c->node) {
            return &the_world->nodes[i];
        }
    }
    UNREACHABLE();
}

static enum err part_open(struct core *c)
{
    struct replica_node_of *n = node_of(c);

    if (c->index != core_of_partition(c->node, &n->world->topic, 0)) {
        return OK;
    }
    n->core = c;
    if (n->id == 0) {
        return OK;
    }
    TRY(replica_world_open(n, false));
    struct plog_bound last = plog_bound_last(n->replica.log);
    SCENARIO_CHECK(last.index >= n->durable,
                   "the log of node %d ends at %llu, and was durable up to %llu", n->number,
                   (unsigned long long)last.index, (unsigned long long)n->durable);
    return OK;
}

static void part_free(struct core *c)
{
    struct replica_node_of *n = node_of(c);

    if (n->open && n->core == c) {
        replica_world_close(n, false);
    }
}

void replica_world_down(struct replica_world *w, int node)
{
    struct replica_node_of *n = &w->nodes[node];

    n->durable = n->open ? plog_durable_index(n->replica.log) : n->durable;
    promises_leave(w->promises, n->node);
    node_free(n->node);
    n->node = NULL;
    n->claim_count = 0;
    n->trim = 0;
    n->read_to = 0;
}

static void meet(struct replica_node_of *n)
{
    struct peer_cluster cluster = {.cluster_id = BYTES("replicas"),
                                   .directory_id =
                                       uuid_random((uint64_t)n->number + 1, (uint64_t)n->disks + 1),
                                   .incarnation = n->node->incarnation,
                                   .feature_level = FEATURE_LEVEL_LATEST};

    for (int i = 0; i < node_core_count(n->node); i++) {
        struct core *c = enter(n, i);

        ASSERT(peers_join(c, &cluster) == OK);
        for (int other = 0; other < n->world->count; other++) {
            struct env_endpoint at = address_of(other);
            ASSERT(peers_know(c, other, &at) == OK);
        }
        leave(c);
    }
}

bool replica_world_up(struct replica_world *w, int node)
{
    static const struct peer_handler takers[] = {
        {.kind = PEER_RAFT, .take = raft_groups_take, .changed = raft_groups_peer_changed},
        {.kind = PEER_REST, .take = raft_groups_quiesce_take}};
    struct replica_node_of *n = &w->nodes[node];
    char data_dir[16];

    (void)snprintf(data_dir, sizeof(data_dir), "/data%d", n->disks);
    struct node_options options = {
        .env = sim_node_env(n->machine),
        .config = n->config,
        .data_dir = bytes_of(data_dir),
        .core_count = (int)sim_random_range(w->random, 1, 3),
        .memory_bytes = 64 << 20,
        .clustered = true,
    };

    ASSERT(n->node == NULL);
    n->starts++;
    ASSERT(node_new(&options, &n->node) == OK);
    n->node->peer_takers = takers;
    n->node->peer_handler_count = COUNT_OF(takers);
    promises_follow(w->promises, n->node);
    sim_release(n->parts);
    n->parts = sim_alloc(((size_t)n->node->part_count + 1) * sizeof(n->parts[0]));
    n->parts[0] = (struct core_module){.open = part_open, .free = part_free};
    memcpy(&n->parts[1], n->node->parts, (size_t)n->node->part_count * sizeof(n->parts[0]));
    n->node->parts = n->parts;
    n->node->part_count++;
    enum err e = node_start(n->node);
    if (e != OK) {
        SCENARIO_CHECK(sim_node_crashed(n->machine), "node %d does not start: %s: %s", node,
                       err_name(e), err_crumb());
        return false;
    }
    meet(n);
    return true;
}

void replica_world_power_cut(struct replica_world *w, int node)
{
    sim_node_power_off(w->nodes[node].machine);
    replica_world_down(w, node);
    (void)sim_node_restart(w->nodes[node].machine);
    (void)replica_world_up(w, node);
}

void replica_world_blackout(struct replica_world *w)
{
    for (int i = 0; i < w->count; i++) {
        sim_node_power_off(w->nodes[i].machine);
        replica_world_down(w, i);
    }
    for (int i = 0; i < w->count; i++) {
        (void)sim_node_restart(w->nodes[i].machine);
        (void)replica_world_up(w, i);
    }
}

void replica_world_set(struct replica_world *w)
{
    the_world = w;
    w->promises = promises_new();
    w->random = sim_random(w->run->sim);
    w->topic = uuid_random(w->run->seed, 1);
    w->first_count = w->first_count == 0 ? w->count : w->first_count;
    w->values = sim_alloc(REPLICA_VALUES_MAX * sizeof(*w->values));
    w->promised = sim_alloc(REPLICA_VALUES_MAX * sizeof(*w->promised));
    for (int i = 0; i < w->count; i++) {
        struct replica_node_of *n = &w->nodes[i];
        struct env_endpoint at = address_of(i);
        char id[16], listeners[ENV_HOST_BYTES + 32];

        (void)snprintf(id, sizeof(id), "%d", i);
        (void)snprintf(listeners, sizeof(listeners), "PLAINTEXT://%s:%d", at.host, PORT);
        n->world = w;
        n->number = i;
        n->id = i < w->first_count && !w->bare ? replica_id_make(i, 0) : 0;
        n->claims = sim_alloc(CLAIMS_MAX * sizeof(*n->claims));
        n->machine = sim_node_add(w->run->sim, at.host);
        ASSERT(config_new(&n->config) == OK);
        ASSERT(config_set(n->config, BYTES("listeners"), bytes_of(listeners), CONFIG_FROM_SET) ==
               OK);
        ASSERT(config_set(n->config, BYTES("node.id"), bytes_of(id), CONFIG_FROM_SET) == OK);
        (void)replica_world_up(w, i);
    }
    write_some(w);
}

/* ---- final checks ---- */

static bool all_have_it(void *context)
{
    const struct replica_world *w = context;

    for (int i = 0; i < w->count; i++) {
        const struct replica_node_of *n = &w->nodes[i];

        if (n->id != 0 &&
            (!n->open || n->read_to < w->goal || n->read_to < replica_committed(&n->replica) ||
             plog_start(n->replica.log) < w->start)) {
            return false;
        }
    }
    return true;
}

static bool one_more(void *context)
{
    const struct replica_world *w = context;

    return w->end > w->goal;
}

/* Checks that Raft indexes and terms match on both replicas, however each has compacted. */
static void compare_places(const struct replica_world *w, const struct plog *a,
                           const struct plog *b)
{
    uint64_t from = MAX(plog_bound_first(a).index, plog_bound_first(b).index);
    uint64_t to = MIN(plog_bound_last(a).index, plog_bound_last(b).index);

    for (uint64_t i = from + 1; i <= to && plog_offset_at(a, i) <= w->end; i++) {
        SCENARIO_CHECK(plog_term_at(a, i) == plog_term_at(b, i) &&
                           plog_offset_at(a, i) == plog_offset_at(b, i),
                       "index %llu is offset %lld of term %d, and %lld of %d elsewhere",
                       (unsigned long long)i, (long long)plog_offset_at(a, i), plog_term_at(a, i),
                       (long long)plog_offset_at(b, i), plog_term_at(b, i));
    }
}

static void check_places(const struct replica_world *w)
{
    const struct plog *first = NULL;

    for (int i = 0; i < w->count; i++) {
        const struct replica_node_of *n = &w->nodes[i];

        if (n->open && first != NULL) {
            compare_places(w, first, n->replica.log);
        }
        first = n->open && first == NULL ? n->replica.log : first;
    }
}

void replica_world_check(struct replica_world *w)
{
    w->goal = w->end;
    SCENARIO_CHECK(sim_run_until(w->run->sim, one_more, w, TROUBLE_FREE_US),
                   "nothing is committed any more, after offset %lld", (long long)w->goal);
    w->calm = true;
    w->goal = w->end;
    SCENARIO_CHECK(sim_run_until(w->run->sim, all_have_it, w, TROUBLE_FREE_US),
                   "not all replicas have all %lld values", (long long)w->goal);
    for (int64_t i = 0; i < w->end; i++) {
        SCENARIO_CHECK(!w->promised[i] || w->values[i] != 0, "offset %lld is gone", (long long)i);
    }
    check_places(w);
}

void replica_world_teardown(struct replica_world *w)
{
    w->calm = true;
    sim_release(w->changes);
    for (int i = 0; i < w->count; i++) {
        struct replica_node_of *n = &w->nodes[i];

        if (n->node != NULL) {
            sim_node_kill(n->machine);
            replica_world_down(w, i);
        }
        config_free(n->config);
        sim_release(n->claims);
        sim_release(n->parts);
    }
    promises_free(w->promises);
    sim_release(w->values);
    sim_release(w->promised);
}
