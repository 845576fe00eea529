/* tests/unit/cluster_records_test.c: broker registrations and replica memberships survive writing, replay and snapshots. */
#include "base/mem.h"
#include "broker/metadata/metadata_records.h"
#include "broker/metadata/metadata_snapshot_file.h"
#include "broker/replica/replica_id.h"
#include "tests/harness/test.h"
#include "tests/sim/env_sim.h"

static const struct uuid topic_id = {{7, 7}};

static struct config *config_or_die(void)
{
    struct config *c = NULL;

    CHECK_OK(config_new(&c));
    return c;
}

static struct image_broker broker_of(int32_t id, int64_t epoch)
{
    static const struct image_endpoint endpoints[] = {{BYTES("IN"), BYTES("inner"), 1},
                                                      {BYTES("OUT"), BYTES("outer"), 65535}};

    return (struct image_broker){.id = id,
                                 .endpoints = endpoints,
                                 .endpoint_count = COUNT_OF(endpoints),
                                 .rack = id % 2 == 0 ? BYTES("even") : BYTES_NULL,
                                 .epoch = epoch,
                                 .incarnation = {{(uint8_t)id, 1}},
                                 .directory = {{(uint8_t)id, 2}},
                                 .fenced = true,
                                 .only_controls = id == 3,
                                 .never_controls = id == 2};
}

/* Three brokers, the second unfenced; one topic of two partitions, the second about to move from 1 to 3. */
static void write_all(struct metadata_writer *w)
{
    static const int32_t two[] = {1, 2}, three[] = {2, 1, 3};
    static const struct image_membership moving[] = {
        {.nonce = 0}, {.nonce = 5, .leaves = true}, {.nonce = 0xfffffffe, .joins = true}};
    const struct image_partition before = {
        .leader = 1, .leader_epoch = 0, .replicas = two, .replica_count = 2};

    for (int32_t id = 1; id <= 3; id++) {
        struct image_broker b = broker_of(id, id * 10);
        metadata_write_broker(w, &b);
    }
    struct image_broker old = broker_of(2, 20), now = old;
    now.fenced = false;
    now.stopping = true;
    metadata_write_broker_change(w, &old, &now);
    metadata_write_topic(w, topic_id, BYTES("t"));
    metadata_write_partition(w, topic_id, 0, &before);
    metadata_write_partition(w, topic_id, 1, &before);
    struct image_partition after = {.leader = 2,
                                    .leader_epoch = 0,
                                    .replicas = three,
                                    .memberships = moving,
                                    .replica_count = 3};
    const struct image_topic topic = {.id = topic_id,
                                      .partitions =
                                          (const struct image_partition[]){before, before},
                                      .partition_count = 2};
    metadata_write_partition_change(w, &topic, 1, &after);
}

static void check_all(const struct image *i)
{
    const struct image_broker *b = image_broker_find(i, 2);

    CHECK_EQ(image_broker_count(i), 3);
    CHECK_EQ(b->epoch, 20);
    CHECK(!b->fenced && b->stopping);
    CHECK(b->never_controls && !b->only_controls && image_host_find(i, 2) == b);
    CHECK(image_broker_find(i, 3)->only_controls && image_host_find(i, 3) == NULL);
    CHECK_EQ(image_host_count(i), 2);
    CHECK(image_broker_find(i, 1)->fenced && !image_broker_find(i, 1)->stopping);
    CHECK_BYTES_EQ(b->rack, BYTES("even"));
    CHECK(image_broker_find(i, 3)->rack.at == NULL);
    CHECK_EQ(b->incarnation.at[1], 1);
    CHECK_EQ(b->directory.at[1], 2);
    CHECK_BYTES_EQ(image_broker_endpoint(b, BYTES("OUT"))->host, BYTES("outer"));
    CHECK_EQ(image_broker_endpoint(b, BYTES("OUT"))->port, 65535);
    const struct image_partition *p = image_topic_by_name(i, BYTES("t"))->partitions;
    CHECK(p[0].memberships == NULL);
    CHECK_EQ(p[0].replica_count, 2);
    CHECK_EQ(image_replica_id(&p[0], 1), replica_id_make(2, 0));
    CHECK(!image_replica_joins(&p[0], 1) && !image_replica_leaves(&p[0], 1));
    CHECK_EQ(p[1].replica_count, 3);
    CHECK_EQ(p[1].replicas[0], 2);
    CHECK_EQ(image_replica_id(&p[1], 1), replica_id_make(1, 5));
    CHECK_EQ(image_replica_id(&p[1], 2), replica_id_make(3, 0xfffffffe));
    CHECK(image_replica_leaves(&p[1], 1) && !image_replica_joins(&p[1], 1));
    CHECK(image_replica_joins(&p[1], 2) && !image_replica_leaves(&p[1], 2));
    CHECK(!image_replica_joins(&p[1], 0) && !image_replica_leaves(&p[1], 0));
    CHECK_EQ(p[1].leader, 2);
    CHECK_EQ(p[1].leader_epoch, 1); /* a leader change bumps the epoch */
    CHECK_EQ(p[1].epoch, 1);
}

static enum err replay(void *context, struct bytes batch)
{
    return metadata_writer_replay(context, batch);
}

TEST(a_replay_gives_the_brokers_and_replicas_that_were_written)
{
    struct config *config = config_or_die();
    struct metadata_writer w;
    const struct image *written = NULL, *again = NULL;
    struct bytes batch;

    CHECK_OK(metadata_writer_begin(&w, config, NULL));
    write_all(&w);
    CHECK_OK(metadata_writer_finish(&w, 1000, 0, &batch, &written));
    batch = arena_copy(arena, batch);
    metadata_writer_drop(&w);
    check_all(written);
    CHECK_OK(metadata_writer_begin(&w, config, NULL));
    CHECK_OK(metadata_writer_replay(&w, batch));
    CHECK_OK(metadata_writer_replayed(&w, image_version(written), &again));
    metadata_writer_drop(&w);
    check_all(again);
    image_unref(written);
    image_unref(again);
    config_free(config);
}

TEST(a_snapshot_keeps_registrations_and_memberships)
{
    struct sim *sim = sim_new(1, NULL);
    struct sim_node *machine = sim_node_add(sim, "10.0.0.1");
    struct config *config = config_or_die();
    const struct image *written = NULL, *again = NULL;
    struct metadata_writer w;
    struct bytes batch;
    uint64_t bytes;

    sim_disk_put_dir(sim_node_disk(machine), "/data");
    CHECK_OK(metadata_writer_begin(&w, config, NULL));
    write_all(&w);
    metadata_write_broker(
        &w, &(struct image_broker){.id = 9, .epoch = -1}); /* an unregistered broker */
    CHECK_OK(metadata_writer_finish(&w, 1000, 0, &batch, &written));
    metadata_writer_drop(&w);
    struct metadata_snapshot s = {.id = {42, 3}, .image = written, .broker_id = 1};
    CHECK_OK(metadata_snapshot_write(sim_node_env(machine), "/data", &s, &bytes));
    CHECK_OK(metadata_writer_begin(&w, config, NULL));
    CHECK_OK(metadata_snapshot_read(sim_node_env(machine), "/data", s.id, replay, &w, &bytes));
    CHECK_OK(metadata_writer_replayed(&w, 42, &again));
    metadata_writer_drop(&w);
    check_all(again);
    image_unref(written);
    image_unref(again);
    config_free(config);
    sim_free(sim);
}

TEST(a_change_of_a_registration_that_is_not_there_any_more_is_corrupt)
{
    struct config *config = config_or_die();
    struct image_broker first = broker_of(1, 10), second = broker_of(1, 11), other = first;

    other.fenced = false;
    for (int what = 0; what < 4; what++) {
        struct metadata_writer w;
        CHECK_OK(metadata_writer_begin(&w, config, NULL));
        metadata_write_broker(&w, &first);
        metadata_write_broker(&w, &second);
        CHECK_OK(metadata_writer_error(&w));
        if (what == 0) {
            metadata_write_broker_change(&w, &first, &other);
        } else if (what == 1) {
            metadata_write_remove_broker(&w, &first);
        } else {
            metadata_write_remove_broker(&w, &second);
            CHECK_OK(metadata_writer_error(&w));
            CHECK_EQ(image_broker_count(image_edit_image(metadata_writer_edit(&w))), 0);
            if (what == 2) {
                metadata_write_remove_broker(&w, &second);
            } else {
                metadata_write_broker_change(&w, &second, &other);
            }
        }
        CHECK_ERR(metadata_writer_error(&w), ERR_CORRUPT);
        metadata_writer_drop(&w);
    }
    config_free(config);
}

TEST(a_partition_that_is_not_there_cannot_change)
{
    struct config *config = config_or_die();
    const struct image_partition p[2] = {{.leader = 1}, {.leader = 2}};
    const struct image_topic topic = {.id = topic_id, .partitions = p, .partition_count = 2};
    struct metadata_writer w;

    for (int partitions = 0; partitions < 2; partitions++) {
        CHECK_OK(metadata_writer_begin(&w, config, NULL));
        metadata_write_topic(&w, partitions == 0 ? (struct uuid){{1}} : topic_id, BYTES("t"));
        CHECK_OK(metadata_writer_error(&w));
        metadata_write_partition_change(&w, &topic, partitions, &p[0]);
        CHECK_ERR(metadata_writer_error(&w), ERR_CORRUPT);
        metadata_writer_drop(&w);
    }
    config_free(config);
}

TEST(records_of_the_cluster_that_run_out_of_memory_give_no_image)
{
    struct config *config = config_or_die();

    for (uint64_t nth = 1;; nth++) {
        struct metadata_writer w;
        const struct image *image = NULL;
        struct bytes batch;
        CHECK(nth < 300);
        (void)mem_fail_nth(nth);
        enum err e = metadata_writer_begin(&w, config, NULL);
        if (e == OK) {
            write_all(&w);
            e = metadata_writer_finish(&w, 1, 0, &batch, &image);
        }
        bool reached = mem_fail_nth(0) == 0;
        metadata_writer_drop(&w);
        CHECK_EQ(e, reached ? ERR_NOMEM : OK);
        image_unref(image);
        if (!reached) {
            break;
        }
    }
    config_free(config);
}
