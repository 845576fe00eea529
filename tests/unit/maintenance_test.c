/* tests/unit/maintenance_test.c: what compaction may remove depends on the known state of the other replicas. */
#include "broker/partition/maintenance.h"

#include "base/mem.h"
#include "broker/config/config.h"
#include "broker/image/image_edit.h"
#include "broker/image/leaders.h"
#include "broker/partition/partition.h"
#include "broker/replica/raft_group_internal.h"
#include "tests/harness/test.h"

enum { START_US = 1000 * 1000, LAG_MS = 5000, PARTITION = 1, THIRD_REPLICA = 4 };

static const struct uuid topic_id = {{7}};

static const struct image *image_with_topic(void)
{
    static const struct image_partition partitions[2];
    struct image_edit *e = NULL;
    const struct image *out = NULL;

    CHECK_OK(image_edit_new(NULL, &e));
    image_edit_topic_put(
        e, &(struct image_topic){
               .id = topic_id, .name = BYTES("t"), .partitions = partitions, .partition_count = 2});
    CHECK_OK(image_edit_finish(e, 1, &out));
    return out;
}

TEST(a_replica_may_lack_records_until_it_is_known_that_none_does)
{
    const struct image *image = image_with_topic();
    const struct image_topic *topic = image_topic_by_id(image, topic_id);
    struct core *core = mem_zalloc(1, sizeof(*core));
    struct partition *p = mem_zalloc(1, sizeof(*p));
    struct raft_group *group = mem_zalloc(1, sizeof(*group));
    struct config *config;

    CHECK(core != NULL && p != NULL && group != NULL);
    CHECK_OK(config_new(&config));
    CHECK_OK(config_set(config, BYTES("replica.lag.time.max.ms"), BYTES("5000"), CONFIG_FROM_SET));
    core->config = config;
    core->partitions.followed = image;
    core->now_us = p->opened_us = START_US;
    p->core = core;
    p->key = (struct plog_key){topic_id, PARTITION};

    CHECK(!maintenance_may_lack(p)); /* there are no other replicas */
    p->replica.group = group;
    CHECK(maintenance_may_lack(p)); /* a report of a lagging replica may be in flight */
    core->now_us += 2 * LAG_MS * 1000 - 1;
    CHECK(maintenance_may_lack(p));
    core->now_us++;
    CHECK(!maintenance_may_lack(p));

    replicas_behind_update(topic, 0, 1, THIRD_REPLICA);
    CHECK(!maintenance_may_lack(p)); /* that report was for another partition */
    replicas_behind_update(topic, PARTITION, 1, THIRD_REPLICA);
    CHECK(maintenance_may_lack(p));
    replicas_behind_update(topic, PARTITION, 1, 0);
    CHECK(!maintenance_may_lack(p));

    p->key.topic_id.at[0]++;
    CHECK(maintenance_may_lack(p)); /* nothing is known of this topic */
    mem_free(group);
    mem_free(p);
    mem_free(core);
    config_free(config);
    image_unref(image);
}
