/* tests/sim/operator/newcomers.c: "Groups without a commit" of docs/disaster-recovery.md, and its part in docs/upgrades.md.
 *
 * A dry run never reaches the controller, so it shows what the command would let a controller of version 0.2.0 do.
 */
#include "tests/sim/operator/newcomers.h"

#include "protocol/link_notes.h"
#include "schema/consumer_group_heartbeat.h"
#include "schema/offset_fetch.h"
#include "tests/sim/operator/procedures.h"
#include "tests/sim/script_records.h"

#include <stdio.h>

enum { JOINS = 0, LEAVES = -1 };

static bool send_heartbeat(const struct site *s, const char *group, int32_t epoch)
{
    struct script_client *c = s->client;
    struct bytes topic = bytes_of(topic_names[PLAIN]);
    struct consumer_group_heartbeat_request in;
    struct consumer_group_heartbeat_response out;

    consumer_group_heartbeat_request_init(&in);
    in.group_id = in.member_id = bytes_of(group);
    in.member_epoch = epoch;
    in.rebalance_timeout_ms = WINDOW_MS;
    in.subscribed_topic_names = (struct string_array){&topic, 1};
    in.topic_partitions.len = 0;
    return script_try(c, script_try_coordinator(c, 0, in.group_id), API_CONSUMER_GROUP_HEARTBEAT,
                      &in, &out) &&
           out.error_code == KAFKA_NONE;
}

/* Returns the group's offsets on the standby. There are none after an error. */
static struct offset_fetch_response_group_partitions fetch_offsets(struct estate *e,
                                                                   const struct newcomer *n)
{
    struct script_client *c = e->standby->client;
    struct offset_fetch_request_group group = {
        .group_id = bytes_of(n->group), .member_epoch = -1, .topics.len = -1};
    const struct offset_fetch_request in = {.groups = {&group, 1}};
    struct offset_fetch_response out;
    bool is_valid =
        script_try(c, script_try_coordinator(c, 0, group.group_id), API_OFFSET_FETCH, &in, &out) &&
        out.groups.at->error_code == KAFKA_NONE && out.groups.at->topics.len == 1;

    for (int32_t i = 0; is_valid && i < out.groups.at->topics.at->partitions.len; i++) {
        is_valid = out.groups.at->topics.at->partitions.at[i].error_code == KAFKA_NONE;
    }
    return is_valid ? out.groups.at->topics.at->partitions
                    : (struct offset_fetch_response_group_partitions){0};
}

struct newcomer newcomer_add(struct estate *e, bool leaves)
{
    const uint64_t end_us = sim_now(e->sim) + PATIENCE_US;
    struct newcomer n;

    (void)snprintf(n.group, sizeof(n.group), NEWCOMER_PREFIX "%" PRIu64, sim_now(e->sim));
    apps_must_work(e);
    while (!send_heartbeat(e->primary, n.group, JOINS) ||
           fetch_offsets(e, &n).len < e->partition_count) {
        SCENARIO_CHECK(sim_now(e->sim) < end_us, "a group without a commit gets no offset");
        estate_sleep(e, 500);
    }
    if (leaves) {
        (void)send_heartbeat(e->primary, n.group, LEAVES);
    }
    return n;
}

static struct offset_fetch_response_group_partitions await_offsets(struct estate *e,
                                                                   const struct newcomer *n)
{
    const uint64_t end_us = sim_now(e->sim) + PATIENCE_US;
    struct offset_fetch_response_group_partitions all;

    while ((all = fetch_offsets(e, n)).len < e->partition_count) {
        SCENARIO_CHECK(sim_now(e->sim) < end_us, "a group without a commit has lost its offsets");
        estate_sleep(e, 500);
    }
    return all;
}

void newcomer_check(struct estate *e, const struct newcomer *n)
{
    const struct offset_fetch_response_group_partitions all = await_offsets(e, n);

    for (int32_t i = 0; i < all.len; i++) {
        SCENARIO_CHECK(all.at[i].committed_offset >= 0,
                       "a failover leaves a group without a commit to its reset policy");
    }
}

/* Returns false if the command advises --force, because the link has restarted. */
static bool follow_advice(struct estate *e)
{
    const uint64_t end_us = sim_now(e->sim) + PATIENCE_US;
    struct command_result r;

    while ((r = shell_try(e, e->standby, "link failover dr --dry-run")).status != 0) {
        SCENARIO_CHECK(sim_now(e->sim) < end_us, "the failover stays refused: %s", r.err);
        if (strstr(r.err, LINK_UNREAD_IN_UPGRADE) != NULL) {
            return false;
        }
        for (struct bytes rest = bytes_of(r.err); rest.len > 0;) {
            const struct bytes line = bytes_take_until(&rest, '\n');

            if (bytes_starts_with(line, BYTES("  weir group seek "))) {
                shell_step(e, e->standby,
                           estate_text(e, "%.*s",
                                       BYTES_ARG(bytes_slice(line, strlen("  weir "), line.len))));
            }
        }
        estate_sleep(e, 500);
    }
    return true;
}

void newcomer_prepare_failover(struct estate *e, const struct newcomer *n)
{
    if (draw_option(e->run, "restarted_standby", 25)) {
        site_power_off(e->standby, SITE_ALL);
        site_power_on(e->standby, SITE_ALL);
        SCENARIO_CHECK(!follow_advice(e),
                       "a failover trusts a link that version 0.2.0 may have run");
        return;
    }
    if (!follow_advice(e)) {
        return;
    }
    if (draw_option(e->run, "trim_after_seek", 50)) {
        const struct trim trim = trim_somewhere(e, e->standby, PLAIN);

        if (!follow_advice(e)) {
            return;
        }
        SCENARIO_CHECK(await_offsets(e, n).at[trim.partition].committed_offset >= trim.start,
                       "a failover accepts an offset that a trim has passed");
    }
    newcomer_check(e, n);
}

void newcomer_upgrade_too_late(struct estate *e)
{
    struct site *const sites[] = {e->primary, e->standby};

    site_power_off(e->standby, SITE_ALL);
    for (size_t s = 0; s < COUNT_OF(sites); s++) {
        for (int i = 0; i < sites[s]->stage.count; i++) {
            cluster_stage_configure(&sites[s]->stage, i, "weir.feature.level.max", "-1");
        }
    }
    site_power_on(e->standby, SITE_ALL);
    e->is_level_4 = false;
    for (const uint64_t end_us = sim_now(e->sim) + PATIENCE_US; !follow_advice(e);
         estate_sleep(e, 500)) {
        SCENARIO_CHECK(sim_now(e->sim) < end_us, "the upgrade does not end the refusal");
    }
}

/* Fetches one offset as a consumer does. Returns false after an error. */
static bool fetch_offset(struct script_client *c, const char *group, int32_t partition,
                         int64_t *offset)
{
    struct offset_fetch_request_group_topic topic = {.name = bytes_of(topic_names[PLAIN]),
                                                     .partition_indexes = {&partition, 1}};
    struct offset_fetch_request_group one = {
        .group_id = bytes_of(group), .member_epoch = -1, .topics = {&topic, 1}};
    const struct offset_fetch_request in = {.groups = {&one, 1}};
    struct offset_fetch_response out;

    topic.topic_id = script_topic_id(c, topic_names[PLAIN]);
    if (!script_try(c, script_try_coordinator(c, 0, one.group_id), API_OFFSET_FETCH, &in, &out) ||
        out.groups.at->error_code != KAFKA_NONE) {
        return false;
    }
    *offset = out.groups.at->topics.at->partitions.at->committed_offset;
    return out.groups.at->topics.at->partitions.at->error_code == KAFKA_NONE;
}

void newcomer_check_unknown(struct estate *e)
{
    const uint64_t end_us = sim_now(e->sim) + PATIENCE_US;

    for (int32_t p = 0; p < e->partition_count; p++) {
        int64_t offset;

        while (!send_heartbeat(e->standby, "unknown", JOINS) ||
               !fetch_offset(e->standby->client, "unknown", p, &offset)) {
            SCENARIO_CHECK(sim_now(e->sim) < end_us, "an unknown group cannot fetch its offsets");
            estate_sleep(e, 100);
        }
        SCENARIO_CHECK(offset >= 0, "a failover leaves an unknown group to its reset policy");
    }
    (void)send_heartbeat(e->standby, "unknown", LEAVES);
}
