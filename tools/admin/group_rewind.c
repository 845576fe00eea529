/* tools/admin/group_rewind.c: makes one plan (group_plan.h) for each group that has read past a point.
 *
 * The surviving records end where the recovery's leader epoch begins. That offset does not change when producers write again.
 */
#include "tools/admin/group_rewind.h"

#include "protocol/election_type.h"
#include "schema/offset_for_leader_epoch.h"
#include "tools/admin/cluster.h"
#include "tools/admin/group_view_internal.h"

#include <stdlib.h>

enum { LEADER_WAIT_MS = 30000, RETRY_MS = 250 };

static const struct rewind_point *point_of(const struct group_rewind *r, struct bytes topic,
                                           int32_t partition)
{
    return bsearch(&(struct group_place){topic, partition}, r->points, (size_t)r->point_count,
                   sizeof(*r->points), group_place_compare);
}

/* ---- before the recovery ---- */

/* Loads only the committed offsets. Log end offsets are unavailable, because the partitions have no leader. */
static enum err load_offsets(struct group_view *v, void *cli)
{
    return group_view_commits(cli, v);
}

static int report_failure(struct cli *c, struct bytes group, enum kafka_error error)
{
    const bool has_members = error == KAFKA_UNKNOWN_MEMBER_ID ||
                             error == KAFKA_REBALANCE_IN_PROGRESS ||
                             error == KAFKA_STALE_MEMBER_EPOCH;

    if (!has_members && error != KAFKA_GROUP_AUTHORIZATION_FAILED &&
        error != KAFKA_TOPIC_AUTHORIZATION_FAILED) {
        return cli_fail_kafka(c, group, error, BYTES_NULL);
    }
    return cli_fail(c, CLI_REFUSED, "group %.*s is not moved back, because %s",
                    BYTES_ARG(cli_plain(c->arena, group)),
                    has_members ? "it has members: stop its consumers"
                                : "you may not read it: you need Read on the group and its topics");
}

static int move_back(struct cli *c, struct group_rewind *r, const struct group_view_group *g)
{
    struct group_plan plan = {.group = g->name, .coordinator = g->coordinator};
    enum kafka_error error = g->error;

    for (int32_t i = 0; i < g->offset_count; i++) {
        const struct group_offset *o = &g->offsets[i];
        const struct rewind_point *point = point_of(r, o->topic, o->partition);

        if (o->commit_error == KAFKA_UNSTABLE_OFFSET_COMMIT) {
            continue; /* the coordinator withholds it since an earlier recovery, and moves it back itself */
        }
        if (point != NULL && o->commit_error != KAFKA_NONE) {
            error = o->commit_error;
        } else if (point != NULL && o->committed > point->end) {
            const struct group_move move = {.topic = o->topic,
                                            .partition = o->partition,
                                            .old = o->committed,
                                            .old_metadata = o->metadata,
                                            .to = point->end,
                                            .to_metadata = BYTES("")};

            CLI_TRY(cli_check(c, group_plan_add(c->arena, &plan, &move), "move groups back"));
        }
    }
    if (plan.count > 0) {
        CLI_TRY(cli_check(c, group_plan_apply(c, &plan), "move groups back"));
        r->plans[r->plan_count++] = plan;
    }
    for (int32_t i = 0; i < plan.count; i++) {
        const struct group_move *m = &plan.moves[i];

        if (m->error != KAFKA_NONE) {
            error = m->error;
            continue;
        }
        cli_note(
            c, "moved group %.*s back from offset %" PRId64 " to %" PRId64 " in %.*s partition %d",
            BYTES_ARG(cli_plain(c->arena, g->name)), m->old, m->to, BYTES_ARG(m->topic),
            m->partition);
    }
    return error == KAFKA_NONE ? CLI_OK : report_failure(c, g->name, error);
}

int group_rewind_before(struct cli *c, struct group_rewind *r)
{
    const int argument_count = c->argument_count;
    struct group_view v;

    if (r->point_count == 0) {
        return CLI_OK;
    }
    qsort(r->points, (size_t)r->point_count, sizeof(*r->points), group_place_compare);
    c->argument_count = 0; /* otherwise the topic arguments would act as a group filter */
    int exit = group_view_load_with(c, load_offsets, c, &v);

    c->argument_count = argument_count;
    CLI_TRY(exit);
    r->plans = ARENA_ARRAY(c->arena, struct group_plan, v.count);
    if (c->arena->exhausted) {
        return cli_no_memory(c);
    }
    for (int32_t i = 0; i < v.count; i++) {
        if (v.groups[i].type != GROUP_SHARE && move_back(c, r, &v.groups[i]) != CLI_OK) {
            exit = CLI_REFUSED;
        }
    }
    return v.homeless || v.unsettled
               ? cli_fail(c, CLI_REFUSED,
                          "some partitions of __consumer_offsets are unavailable: run 'weir "
                          "partition recover __consumer_offsets'")
               : exit;
}

void group_rewind_undo(struct cli *c, struct group_rewind *r)
{
    for (int32_t i = 0; i < r->plan_count; i++) {
        struct group_plan *plan = &r->plans[i];
        const int32_t count = plan->count;

        plan->count = 0;
        for (int32_t k = 0; k < count; k++) {
            struct group_move m = plan->moves[k];

            m.to = m.old;
            m.to_metadata = m.old_metadata;
            if (m.error == KAFKA_NONE) {
                plan->moves[plan->count++] = m;
            }
        }
        if (plan->count > 0 && group_plan_apply(c, plan) == OK &&
            plan->moves[0].error == KAFKA_NONE) {
            cli_note(c, "group %.*s has its old offsets again",
                     BYTES_ARG(cli_plain(c->arena, plan->group)));
        }
    }
}

/* ---- after the recovery ---- */

/* Sets *out to the end of the surviving records, or to -1 if there was no recovery. Returns false if the leader is not ready. */
static bool ask_surviving_end(struct cli *c, const struct rewind_point *point, int64_t *out)
{
    struct offset_for_leader_epoch_request_partition partition = {
        .partition = point->place.partition,
        .current_leader_epoch = -1,
        .leader_epoch = MIN(point->epoch, INT32_MAX - FORCED_TERM_GAP) + FORCED_TERM_GAP - 1};
    struct offset_for_leader_epoch_request_topic topic = {.topic = point->place.topic,
                                                          .partitions = {&partition, 1}};
    const struct offset_for_leader_epoch_request rq = {.replica_id = -1, .topics = {&topic, 1}};
    struct offset_for_leader_epoch_response rs;
    struct client_call call = {.api = API_OFFSET_FOR_LEADER_EPOCH, .request = &rq, .response = &rs};
    struct metadata_response m;

    if (client_metadata(c->client, c->arena, &topic.topic, 1, &m) != OK || m.topics.len != 1) {
        return false;
    }
    call.broker = cluster_leader(&m.topics.at[0], partition.partition);
    if (client_do(c->client, &call, c->arena) != OK || rs.topics.len != 1 ||
        rs.topics.at[0].partitions.len != 1 ||
        rs.topics.at[0].partitions.at[0].error_code != KAFKA_NONE) {
        return false;
    }
    *out = rs.topics.at[0].partitions.at[0].end_offset;
    return true;
}

static void move_forward(struct cli *c, const struct group_rewind *r, struct group_plan *plan,
                         uint64_t until_us)
{
    const int32_t count = plan->count;

    plan->count = 0;
    for (int32_t i = 0; i < count; i++) {
        struct group_move m = plan->moves[i];
        const struct rewind_point *point = point_of(r, m.topic, m.partition);
        int64_t end = -1;

        ASSERT(point != NULL);
        while (m.error == KAFKA_NONE && !ask_surviving_end(c, point, &end)) {
            if (env_now_us(c->env) >= until_us || !client_wait(c->client, RETRY_MS)) {
                break;
            }
        }
        if (end > m.to) {
            m.to = MIN(m.old, end);
            m.to_metadata = m.to == m.old ? m.old_metadata : m.to_metadata;
            plan->moves[plan->count++] = m;
        }
    }
    if (plan->count > 0 && group_plan_apply(c, plan) == OK && plan->moves[0].error == KAFKA_NONE) {
        cli_note(c, "moved group %.*s forward again over the records that the object store had",
                 BYTES_ARG(cli_plain(c->arena, plan->group)));
    }
}

void group_rewind_after(struct cli *c, struct group_rewind *r)
{
    const uint64_t until_us = env_now_us(c->env) + (uint64_t)LEADER_WAIT_MS * US_PER_MS;

    for (int32_t i = 0; i < r->plan_count; i++) {
        move_forward(c, r, &r->plans[i], until_us);
    }
}
