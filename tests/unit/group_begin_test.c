/* tests/unit/group_begin_test.c: a replica that has lost part of its log starts only if the other replicas can do without it. */
#include "broker/config/config.h"
#include "broker/core/node.h"
#include "broker/replica/raft_group_internal.h"
#include "broker/replica/replica_id.h"
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/sim/sim_storage.h"

#include "base/mem.h"

enum { LOG = 1, TERM = 2, TRIES = 10 };

/* One real replica on a disk; the other members exist only as ids. */
struct stage {
    struct sim *sim;
    struct storage_host *host;
    struct config *config;
    struct node node;
    struct core core;
    struct raft_group group;
};

static void append(struct stage *s, int32_t term)
{
    CHECK_OK(storage_append(
        s->host, LOG,
        &(struct storage_sent){.records = 2, .value_bytes = 50, .epoch = term, .producer = -1}));
}

/* Initializes the Raft group as at process startup. */
static void group_set(struct stage *s)
{
    struct plog *l = s->host->logs[LOG].log;

    memset(&s->core, 0, sizeof(s->core));
    s->core.node = &s->node;
    s->core.config = s->config;
    s->core.env = sim_node_env(s->host->node);
    timer_wheel_init(&s->core.timers, 0);
    memset(&s->group, 0, sizeof(s->group));
    s->group.config.replica_id = replica_id_make(0, 1);
    s->group.core = &s->core;
    s->group.log = l;
    s->group.term = TERM;
    if (plog_note(l).len > 0) {
        CHECK_OK(raft_group_load_hard_state(&s->group));
    }
}

/* Creates a log with `voters` members and four records, the last two in `last_term`. */
static struct stage *stage_new(struct arena *arena, int voters, int32_t last_term)
{
    struct stage *s = ARENA_NEW(arena, struct stage);
    struct raft_configuration members = {.count = (uint32_t)voters};
    uint8_t memory[RAFT_WIRE_BYTES_MAX];
    struct plog_appended at;
    uint64_t ticket;

    s->sim = sim_new(1, NULL);
    CHECK_OK(config_new(&s->config));
    s->node.starts = 1;
    s->host = storage_host_new(s->sim, sim_node_add(s->sim, "10.0.0.1"));
    CHECK_OK(storage_start(s->host, 1));
    s->host->logs[LOG].damaged = true; /* disables the host's model, which has no Raft indexes */
    for (int i = 0; i < voters; i++) {
        members.members[i] =
            (struct raft_member){.replica_id = replica_id_make(i, 1), .roles = RAFT_VOTER};
    }
    const struct plog_internal entry = {
        .kind = INTERNAL_CONFIGURATION,
        .payload = {memory, raft_wire_write_configuration(&members, memory)},
        .term = TERM};
    CHECK_OK(plog_append_internal(s->host->logs[LOG].log, &entry, &at));
    append(s, TERM);
    append(s, last_term);
    group_set(s);
    CHECK_OK(raft_group_save_hard_state(&s->group, &ticket));
    storage_settle(s->host);
    return s;
}

static void stage_free(struct stage *s)
{
    raft_group_read_end(&s->group.hot);
    mem_free(s->group.raft);
    storage_host_free(s->host);
    sim_free(s->sim);
    config_free(s->config);
}

static bool begins(struct stage *s)
{
    for (int i = 0; i < TRIES && s->group.raft == NULL; i++) {
        s->host->logs[LOG].model.acked = s->host->logs[LOG].model.written =
            0; /* the log may be truncated */
        timer_wheel_cancel(&s->core.timers, &s->group.timer);
        raft_group_begin(&s->group);
        storage_settle(s->host);
    }
    timer_wheel_cancel(&s->core.timers, &s->group.timer);
    return s->group.raft != NULL;
}

static void check_fenced(const struct stage *s, uint64_t last)
{
    struct raft_view v;

    raft_view(s->group.raft, &v);
    CHECK(v.fenced);
    CHECK_EQ(v.last.index, last);
    CHECK_EQ(v.last.term, TERM);
    CHECK_EQ(v.term, TERM);
}

TEST(a_replica_without_its_end_neither_votes_nor_forgets_that)
{
    struct stage *s = stage_new(arena, 3, TERM);
    char path[ENV_PATH_BYTES];

    CHECK_OK(storage_hide_end(s->host, LOG, path));
    group_set(s);
    CHECK(begins(s));
    check_fenced(s, 3);
    CHECK(plog_end_is_hidden(s->group.log)); /* until there is a leader */
    mem_free(s->group.raft);
    CHECK_OK(storage_crash_and_restart(s->host, 1, true));
    group_set(s);
    CHECK(s->group.damaged);
    CHECK(begins(s));
    check_fenced(s, 3);
    stage_free(s);
}

/* Delivers an empty append from a leader. */
static void hear_leader(struct stage *s, uint32_t term)
{
    const struct raft_message beat = {.kind = RAFT_APPEND,
                                      .term = term,
                                      .from = replica_id_make(1, 1),
                                      .to = s->group.config.replica_id,
                                      .append = {.prev = {5, TERM}, .sequence = 1}};
    uint8_t head[RAFT_WIRE_BYTES_MAX];
    size_t len = raft_wire_write(&beat, &(struct raft_wire_note){0}, head);

    raft_groups_take(&s->core,
                     &(struct peer_message){.node = 1, .kind = PEER_RAFT, .head = {head, len}});
    storage_settle(s->host);
}

TEST(a_hidden_end_stays_until_there_is_a_leader_and_the_log_can_be_cut)
{
    struct stage *s = stage_new(arena, 3, TERM);
    char path[ENV_PATH_BYTES];

    CHECK_OK(storage_hide_end(s->host, LOG, path));
    group_set(s);
    CHECK(begins(s));
    s->group.notification_queued = true; /* there are no peers to notify */
    map_add(&s->core.raft.groups, raft_group_hash(&s->group.config.key), &s->group.link);
    (void)core_act_as(&s->core);
    hear_leader(s, TERM - 1); /* a stale term */
    CHECK(plog_end_is_hidden(s->group.log));
    s->group.log->failure = ERR_IO;
    hear_leader(s, TERM);
    CHECK(plog_end_is_hidden(s->group.log));
    s->group.log->failure = OK;
    hear_leader(s, TERM);
    CHECK_OK(plog_state(s->group.log));
    check_fenced(s, 3);
    (void)core_act_as(NULL);
    timer_wheel_cancel(&s->core.timers, &s->group.timer);
    map_deinit(&s->core.raft.groups);
    stage_free(s);
}

TEST(a_replica_that_the_others_need_stays_silent_without_its_end)
{
    for (int voters = 1; voters <= 2; voters++) {
        struct stage *s = stage_new(arena, voters, TERM);
        char path[ENV_PATH_BYTES];

        CHECK_OK(storage_hide_end(s->host, LOG, path));
        group_set(s);
        CHECK(!begins(s));
        CHECK(!s->group.damaged && plog_end_is_hidden(s->group.log));
        stage_free(s);
    }
}

TEST(a_replica_begins_only_when_it_has_noted_the_damage)
{
    struct stage *s = stage_new(arena, 3, TERM);
    char path[ENV_PATH_BYTES];

    CHECK_OK(storage_hide_end(s->host, LOG, path));
    group_set(s);
    s->group.log->failure = ERR_IO;
    CHECK(!begins(s));
    CHECK(!s->group.damaged);
    s->group.log->failure = OK;
    CHECK(begins(s));
    check_fenced(s, 3);
    stage_free(s);
}

/* No checksum covers the epoch of a batch. */
TEST(a_term_that_a_replica_has_never_heard_of_is_cut_off)
{
    for (int voters = 2; voters <= 3; voters++) {
        struct stage *s = stage_new(arena, voters, TERM + 64);

        CHECK_OK(storage_crash_and_restart(s->host, 1, true));
        group_set(s);
        CHECK(begins(s));
        CHECK_EQ(s->group.damaged, voters == 3);
        CHECK_EQ(plog_bound_last(s->group.log).index, voters == 3 ? 3 : 5);
        if (voters == 3) {
            check_fenced(s, 3);
        }
        stage_free(s);
    }
}
