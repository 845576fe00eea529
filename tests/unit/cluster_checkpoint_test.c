/* tests/unit/cluster_checkpoint_test.c: taking a checkpoint, and applying its progress. The simulator checks its consistency. */
#include "tests/unit/cluster_checkpoint_stage.h"

#include "broker/checkpoint/local_cut.h"
#include "broker/checkpoint/positions.h"
#include "broker/maps/durable_map_wire.h"
#include "broker/queues/share_events.h"
#include "broker/queues/share_leader.h"
#include "schema/delete_groups.h"
#include "schema/end_txn.h"
#include "schema/list_groups.h"
#include "schema/offset_commit.h"
#include "schema/offset_fetch.h"
#include "schema/txn_offset_commit.h"
#include "schema/write_txn_markers.h"

static void commit(struct trio *t, const char *group, int64_t offset)
{
    struct offset_commit_request_partition partition = {.committed_offset = offset,
                                                        .committed_leader_epoch = -1};
    struct offset_commit_request_topic topic = {.topic_id = stage_topic(t, JOBS)->id,
                                                .partitions = {&partition, 1}};
    struct offset_commit_request in;
    struct offset_commit_response out;

    offset_commit_request_init(&in);
    in.group_id = bytes_of(group);
    in.topics = (struct offset_commit_request_topics){&topic, 1};
    link_call(t, NULL, API_OFFSET_COMMIT, &in, &out);
    CHECK_EQ(out.topics.at->partitions.at->error_code, KAFKA_NONE);
}

static int64_t committed(struct trio *t, const char *group)
{
    struct offset_fetch_request in;
    struct offset_fetch_response out;

    offset_fetch_request_init(&in);
    in.groups = offset_fetch_request_groups_new(t->arena, 1);
    in.groups.at->group_id = bytes_of(group);
    in.groups.at->topics.len = -1;
    link_call(t, NULL, API_OFFSET_FETCH, &in, &out);
    return out.groups.at->topics.len == 0
               ? -1
               : out.groups.at->topics.at->partitions.at->committed_offset;
}

static void delete_group(struct trio *t, struct bytes group)
{
    struct delete_groups_response out;

    link_call(t, NULL, API_DELETE_GROUPS,
              &(struct delete_groups_request){.groups_names = {&group, 1}}, &out);
    CHECK_EQ(out.results.at->error_code, KAFKA_NONE);
}

static int group_count(struct trio *t)
{
    struct list_groups_response out;

    link_call(t, NULL, API_LIST_GROUPS, &(struct list_groups_request){0}, &out);
    return out.groups.len;
}

static bool is_public(void *context, struct bytes group)
{
    (void)context;
    return !bytes_equal(group, BYTES("private"));
}

static struct progress_apply apply(struct pair *p, enum progress_mode mode,
                                   const struct cluster_checkpoint *applied)
{
    struct progress_apply a = {0};

    p->task.core = trio_enter(p->target, 0, 0);
    checkpoint_apply_progress(&a,
                              &(struct progress_plan){.mode = mode,
                                                      .checkpoint = &p->now,
                                                      .topics = &p->topic,
                                                      .topic_count = 1,
                                                      .applied = applied,
                                                      .wants_group = is_public},
                              &p->task, pair_step_ended);
    pair_await(p);
    CHECK_EQ(p->task.err == OK, a.problems == 0);
    return a;
}

static struct progress_apply follow(struct pair *p)
{
    pair_take(p);
    p->before.taken_ms = p->now.taken_ms;
    const struct progress_apply a = apply(p, PROGRESS_FOLLOW, &p->before);

    CHECK_STR_EQ(a.failure, "");
    return a;
}

/* ---- taking ---- */

TEST(an_idle_cluster_has_an_unchanged_checkpoint_without_content)
{
    struct pair *p = pair_new(arena, NULL);
    struct checkpoint_topics topics;
    struct cluster_checkpoint copy;
    struct bytes file;

    commit(p->source, "g", 5);
    CHECK_EQ(stage_seek(p->source, NULL, 7), KAFKA_NONE);
    pair_take(p);
    const size_t whole_bytes = p->encoded_bytes;

    stage_restart(p->source);
    pair_take(p);
    CHECK(checkpoint_is_unchanged(&p->before, &p->now) &&
          p->encoded_bytes + p->now.bytes <= whole_bytes);
    stage_produce(p->source, (struct stage_batch){0});
    pair_take(p);
    CHECK(!checkpoint_is_unchanged(&p->before, &p->now));
    CHECK_OK(checkpoint_read_topics(&p->now, arena, &topics));
    CHECK(topics.len == 1 && topics.at->partitions->end_offset == 101);

    CHECK_OK(checkpoint_encode(
        &p->now, (struct checkpoint_encoding){&p->now.sections.at->hash, 1, false}, arena, &file));
    CHECK_ERR(checkpoint_decode(NULL, bytes_slice(file, 0, file.len - 1), NULL, &copy),
              ERR_CORRUPT);
    CHECK_OK(checkpoint_decode(NULL, file, NULL, &copy));
    CHECK(checkpoint_find(&copy, SECTION_SECRETS, 0) == NULL &&
          checkpoint_missing(&copy) == copy.sections.at);
    CHECK_ERR(checkpoint_read_topics(&copy, arena, &topics), ERR_CORRUPT);
    CHECK_ERR(checkpoint_put(NULL, &copy, SECTION_TOPICS, 0, BYTES("other")), ERR_CORRUPT);
    CHECK_OK(checkpoint_put(NULL, &copy, SECTION_TOPICS, 0, p->now.sections.at->data));
    checkpoint_remove(&copy, SECTION_ENDS);
    CHECK_ERR(checkpoint_read_topics(&copy, arena, &topics), ERR_CORRUPT);
    cluster_checkpoint_deinit(&copy);
    pair_free(p);
}

TEST(a_checkpoint_needs_a_majority_of_each_partition)
{
    struct trio t = {.count = 3, .arena = arena};
    struct take_checkpoint_response out;

    stage_start(&t, NULL, NULL);
    trio_down(&t, 2);
    stage_run_ms(&t, 15000);
    link_call(&t, NULL, API_TAKE_CHECKPOINT, &(struct take_checkpoint_request){0}, &out);
    CHECK_EQ(out.error_code, KAFKA_NONE);
    trio_down(&t, 1);
    link_call(&t, NULL, API_TAKE_CHECKPOINT, &(struct take_checkpoint_request){0}, &out);
    CHECK(out.error_code != KAFKA_NONE && out.checkpoint.len == 0 &&
          text_has(out.error_message, "because"));
    (void)trio_call_start(
        &t, 0, 0,
        (struct broker_call){.api = API_TAKE_CHECKPOINT,
                             .in = &(struct take_checkpoint_request){.with_secrets = false},
                             .out = &out});
    stage_run_ms(&t, 500);
    trio_stop(&t, 0);
    trio_free(&t);
}

static enum kafka_error cut(struct trio *t, enum cut_round round)
{
    struct cut_checkpoint_response out;

    link_call(t, NULL, API_CUT_CHECKPOINT,
              &(struct cut_checkpoint_request){.round = (int8_t)round, .hold_ms = 500}, &out);
    return out.error_code;
}

static void call_node(struct trio *t, int node, int16_t api, const void *in, void *out)
{
    CHECK_OK(trio_call(t, node, node, (struct broker_call){.api = api, .in = in, .out = out}));
}

/* With several nodes, the coordinators' topics must have one partition. */
static int coordinator_of(struct trio *t, int8_t type, struct bytes id)
{
    const struct find_coordinator_request in = {.key_type = type, .coordinator_keys = {&id, 1}};
    struct find_coordinator_response found;

    link_call(t, NULL, API_FIND_COORDINATOR, &in, &found);
    stage_run_ms(t, 3000);
    const struct bytes topic =
        type == 0 ? BYTES("__consumer_offsets") : BYTES("__transaction_state");

    return leader_of(stage_topic(t, topic), 0).broker;
}

static struct init_producer_id_response new_producer(struct trio *t, struct bytes id)
{
    const struct init_producer_id_request in = {.transactional_id = id,
                                                .transaction_timeout_ms = 60000,
                                                .producer_id = -1,
                                                .producer_epoch = -1};
    struct init_producer_id_response out;

    call_node(t, coordinator_of(t, 1, id), API_INIT_PRODUCER_ID, &in, &out);
    CHECK_EQ(out.error_code, KAFKA_NONE);
    return out;
}

TEST(the_hold_of_an_abandoned_checkpoint_lapses_and_voids_it)
{
    struct trio t = {.count = 1, .arena = arena};
    const struct bytes id = BYTES("t");
    struct end_txn_response ended;

    stage_start(&t, NULL, NULL);
    struct init_producer_id_response producer = new_producer(&t, id);

    stage_produce(&t, (struct stage_batch){.producer = &producer});
    CHECK(cut(&t, CUT_HOLD_COPIES) == KAFKA_NONE && cut(&t, CUT_HOLD_COMMITS) == KAFKA_NONE);
    const struct end_txn_request end = {.transactional_id = id,
                                        .producer_id = producer.producer_id,
                                        .producer_epoch = producer.producer_epoch,
                                        .committed = true};
    const struct trio_call *call = trio_call_start(
        &t, 0, 0, (struct broker_call){.api = API_END_TXN, .in = &end, .out = &ended});

    stage_run_ms(&t, 300);
    CHECK(!call->ended);
    stage_run_ms(&t, 300);
    CHECK(call->ended && ended.error_code == KAFKA_NONE);
    CHECK_EQ(cut(&t, CUT_RELEASE), KAFKA_REQUEST_TIMED_OUT);
    trio_free(&t);
}

static struct cut_checkpoint_response_section read_groups(struct trio *t, int node, int64_t known)
{
    struct cut_checkpoint_request in = {.hold_ms = CUT_HOLD_MS_MAX, .known_versions = {&known, 1}};
    struct cut_checkpoint_response out;

    call_node(t, node, API_CUT_CHECKPOINT, &in, &out);
    in.round = CUT_PREPARE_GROUPS;
    call_node(t, node, API_CUT_CHECKPOINT, &in, &out);
    CHECK(out.error_code == KAFKA_NONE && out.sections.len == 1);
    return *out.sections.at;
}

TEST(groups_that_were_read_before_a_marker_was_committed_are_read_again)
{
    struct trio t = {.count = 3,
                     .arena = arena,
                     .settings = PAIRS("offsets.topic.num.partitions", "1",
                                       "transaction.state.log.num.partitions", "1")};
    struct txn_offset_commit_request in;
    struct txn_offset_commit_response out;
    struct write_txn_markers_response marked;

    stage_start(&t, NULL, NULL);
    const struct init_producer_id_response producer = new_producer(&t, BYTES("t"));
    const int leader = coordinator_of(&t, 0, BYTES("t"));
    struct txn_offset_commit_request_partition partition = {.committed_leader_epoch = -1};
    struct txn_offset_commit_request_topic topic = {
        .name = JOBS, .topic_id = stage_topic(&t, JOBS)->id, .partitions = {&partition, 1}};

    txn_offset_commit_request_init(&in);
    in.transactional_id = in.group_id = BYTES("t");
    in.producer_id = producer.producer_id;
    in.producer_epoch = producer.producer_epoch;
    in.topics = (struct txn_offset_commit_request_topics){&topic, 1};
    call_node(&t, leader, API_TXN_OFFSET_COMMIT, &in, &out);
    CHECK_EQ(out.topics.at->partitions.at->error_code, KAFKA_NONE);

    struct write_txn_markers_request_topic offsets = {.name = BYTES("__consumer_offsets"),
                                                      .partition_indexes = {&(int32_t){0}, 1}};
    struct write_txn_markers_request_marker marker = {.producer_id = in.producer_id,
                                                      .producer_epoch = in.producer_epoch,
                                                      .transaction_result = true,
                                                      .topics = {&offsets, 1}};
    const struct write_txn_markers_request mark = {.markers = {&marker, 1}};
    const int64_t unmarked = read_groups(&t, leader, 0).version;

    sim_node_pause(t.at[(leader + 1) % 3].machine, SECOND_US / 5);
    sim_node_pause(t.at[(leader + 2) % 3].machine, SECOND_US / 5);
    const struct trio_call *call = trio_call_start(
        &t, leader, leader,
        (struct broker_call){.api = API_WRITE_TXN_MARKERS, .in = &mark, .out = &marked});

    stage_run_ms(&t, 50);
    const struct cut_checkpoint_response_section early = read_groups(&t, leader, 0);

    CHECK(!call->ended && early.version != unmarked);
    stage_run_ms(&t, 300);
    const struct cut_checkpoint_response_section late = read_groups(&t, leader, early.version);

    CHECK(call->ended && late.data.len > early.data.len);
    CHECK(read_groups(&t, leader, late.version).data.at == NULL);
    trio_free(&t);
}

/* ---- offsets ---- */

TEST(offsets_follow_a_checkpoint_until_the_failover)
{
    struct pair *p = pair_new(arena, NULL);

    commit(p->source, "a", 50);
    commit(p->source, "b", 50);
    commit(p->source, "c", 50);
    commit(p->source, "private", 50);
    CHECK_EQ(follow(p).written, 3);
    CHECK_EQ(follow(p).written, 0);
    commit(p->source, "a", 20);
    delete_group(p->source, BYTES("b"));
    CHECK_EQ(follow(p).written, 1);
    CHECK(committed(p->target, "a") == 20 && group_count(p->target) == 2);

    commit(p->target, "own", 9);
    delete_group(p->source, BYTES("c"));
    pair_take(p);
    CHECK(apply(p, PROGRESS_ADD, NULL).problems == 0 && committed(p->target, "c") == 50);
    CHECK(apply(p, PROGRESS_FOLLOW, NULL).problems == 0 && committed(p->target, "c") == -1);
    commit(p->source, "own", 3);
    CHECK(follow(p).kept == 1 && committed(p->target, "own") == 9);
    commit(p->source, "own", 30);
    pair_take(p);
    CHECK(apply(p, PROGRESS_ADD, NULL).kept == 1 && committed(p->target, "own") == 9);

    CHECK_EQ(link_act(p->target, "failover", NULL), KAFKA_NONE);
    delete_group(p->source, BYTES("a"));
    pair_take(p);
    const struct progress_apply late = apply(p, PROGRESS_FOLLOW, NULL);

    CHECK_FAILURE(late, "group own: one of its topics is writable");
    CHECK(committed(p->target, "a") == 20 && committed(p->target, "own") == 9);
    pair_free(p);
}

TEST(checkpoints_need_rights)
{
    struct pair *p = pair_new(arena, PAIRS(OPEN));
    const struct caller nobody = {.principal = BYTES("User:nobody"),
                                  .checks = CALLER_DENIED_BY_DEFAULT};
    struct take_checkpoint_response out;

    link_call(p->source, &nobody, API_TAKE_CHECKPOINT, &(struct take_checkpoint_request){0}, &out);
    CHECK_EQ(out.error_code, KAFKA_CLUSTER_AUTHORIZATION_FAILED);
    commit(p->source, "a", 50);
    CHECK_EQ(stage_seek(p->source, NULL, 7), KAFKA_NONE);
    pair_take(p);
    p->task.caller = &nobody;
    const struct progress_apply a = apply(p, PROGRESS_FOLLOW, NULL);

    CHECK_FAILURE(a, "lacks Read");
    CHECK(a.written == 0 && a.problems == 3 && !stage_describe(p->target).exists);
    pair_free(p);
}

/* ---- queues ---- */

TEST(a_queue_follows_a_checkpoint_with_its_gaps_and_delivery_counts)
{
    struct pair *p = pair_new(arena, NULL);

    CHECK_EQ(stage_seek(p->source, NULL, 50), KAFKA_NONE);
    CHECK(follow(p).written == 2 && stage_describe(p->target).start_offset == 50);
    delete_group(p->source, GROUP);
    CHECK(follow(p).written == 0 && !stage_describe(p->target).exists &&
          group_count(p->target) == 0);
    CHECK_EQ(stage_seek(p->source, NULL, 0), KAFKA_NONE);
    CHECK_EQ(stage_fetch(p->source, "a", 10, 1000)->count, 10);
    CHECK_EQ(stage_ack(p->source, "a", 1, 9, SHARE_ACK_ACCEPT), KAFKA_NONE);
    CHECK_EQ(stage_ack(p->source, "a", 0, 0, SHARE_ACK_RELEASE), KAFKA_NONE);
    (void)follow(p);
    const struct stage_call *fetch = stage_fetch(p->target, "b", 2, 1000);

    CHECK_ACQUIRED(fetch, 0, 10);
    CHECK_EQ(fetch->delivery_count, 2);
    stage_settle(p->target, fetch, SHARE_ACK_ACCEPT);
    CHECK_EQ(stage_seek(p->source, NULL, 3), KAFKA_NONE);
    CHECK(follow(p).kept == 1 && stage_describe(p->target).start_offset == 11);

    CHECK_EQ(link_act(p->target, "failover", NULL), KAFKA_NONE);
    CHECK_EQ(apply(p, PROGRESS_FOLLOW, NULL).problems, 2);
    CHECK_EQ(stage_seek(p->target, NULL, 70), KAFKA_NONE);
    CHECK_EQ(stage_describe(p->target).start_offset, 70);
    pair_free(p);
}

static void note_position(void *offset, const struct saved_position *p)
{
    *(int64_t *)offset = p->offset;
}

static int64_t position_in_checkpoint(struct pair *p)
{
    int64_t offset = -1;

    pair_take(p);
    CHECK_OK(checkpoint_each_position(&p->now, p->source->arena, note_position, &offset));
    return offset;
}

/* A standby compares its log start with this position, to tell whether it has deleted unfinished jobs. */
TEST(the_position_of_a_queue_passes_a_delayed_job_only_when_it_is_finished)
{
    struct pair *p = pair_new(arena, NULL);
    struct trio *t = p->source;

    stage_configure(t, RESOURCE_TOPIC, JOBS, PAIRS("weir.queue", "true"));
    const int64_t delayed =
        stage_produce(t, (struct stage_batch){.headers = PAIRS("weir-delay-ms", "20000")});

    CHECK_EQ(stage_seek(t, NULL, delayed), KAFKA_NONE);
    stage_produce(t, (struct stage_batch){.count = 10});
    stage_settle(t, stage_fetch(t, "a", 20, 5000), SHARE_ACK_ACCEPT);
    CHECK_EQ(position_in_checkpoint(p), delayed);

    stage_run_ms(t, 20000);
    const struct stage_call *fetch = stage_fetch(t, "a", 1, 5000);

    CHECK_ACQUIRED(fetch, delayed);
    stage_settle(t, fetch, SHARE_ACK_ACCEPT);
    CHECK_EQ(position_in_checkpoint(p), delayed + 11);
    pair_free(p);
}

/* Replaces the queues by the group's own entries, preceded by `count` spans of one record. */
static void put_spans(struct pair *p, struct bytes own, int count, struct bytes span)
{
    struct saved_queues_group group = {.group_id = GROUP};
    struct saved_queues_partition partition = {.topic_id = p->topic.source_id,
                                               .groups = {&group, 1}};
    struct buf entries;

    buf_init(&entries, 8 << 20);
    for (int i = 0; i < count; i++) {
        CHECK_OK(durable_map_change_add(
            &entries, &(struct durable_map_change){DURABLE_MAP_PUT, (uint64_t)i, span}));
    }
    CHECK_OK(buf_add(&entries, own));
    group.entries = buf_view(&entries);
    checkpoint_remove(&p->now, SECTION_QUEUES);
    CHECK_OK(checkpoint_put(NULL, &p->now, SECTION_QUEUES, 0,
                            message_bytes(p->source->arena, &saved_queues_message, 0,
                                          &(struct saved_queues){.partitions = {&partition, 1}})));
    buf_deinit(&entries);
}

TEST(a_large_queue_state_is_imported_and_an_invalid_one_is_named)
{
    enum { SPANS = 80000 };
    struct pair *p = pair_new(arena, NULL);
    const uint8_t available[] = {0, 2 * SHARE_RECORD_AVAILABLE, 2, 0, 0};
    const struct bytes span = {available, sizeof(available)};
    struct saved_queues queues;

    stage_produce(p->source, (struct stage_batch){.count = SPANS});
    CHECK_EQ(stage_seek(p->source, NULL, SPANS + 100), KAFKA_NONE);
    pair_take(p);
    checkpoint_remove(&p->now, SECTION_ENDS);
    CHECK_OK(checkpoint_read_queues(&p->now.sections.at[p->now.sections.len - 1], arena, &queues));
    const struct bytes own = arena_copy(arena, queues.partitions.at->groups.at->entries);

    put_spans(p, own, SPANS, span);
    struct progress_apply a = apply(p, PROGRESS_ADD, NULL);

    CHECK_STR_EQ(a.failure, "");
    put_spans(p, own, 1, BYTES("\xff"));
    a = apply(p, PROGRESS_ADD, NULL);
    CHECK_FAILURE(a, "group workers: its state in the checkpoint is invalid");
    share_leader_unload(share_leader_of(stage_enter_partition(p->target, 0)));
    trio_leave(p->task.core);
    CHECK_EQ(stage_describe(p->target).lag, SPANS);
    CHECK_OK(checkpoint_put(NULL, &p->now, SECTION_QUEUES, 1, BYTES("\xff")));
    (void)apply(p, PROGRESS_ADD, NULL);
    CHECK_ERR(p->task.err, ERR_CORRUPT);
    pair_free(p);
}

TEST(work_on_a_checkpoint_counts_as_memory)
{
    struct pair *p = pair_new(arena, NULL);
    struct memory_account *sessions = &p->task.core->memory[MEMORY_SESSIONS];

    commit(p->source, "billing", 0);
    pair_take(p);
    const size_t before = sessions->bytes;
    const size_t all = memory_budget_limit_max(sessions->budget, MEMORY_SESSIONS);

    memory_charge(sessions, all);
    sessions->bytes = sessions->borrowed_bytes;
    const struct progress_apply refused = apply(p, PROGRESS_FOLLOW, NULL);

    CHECK_FAILURE(refused, "memory");
    memory_release(sessions, sessions->bytes - before);
    CHECK_EQ(apply(p, PROGRESS_FOLLOW, NULL).written, 1);
    CHECK_EQ(sessions->bytes, before);
    pair_free(p);
}
