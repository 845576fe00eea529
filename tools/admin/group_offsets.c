/* tools/admin/group_offsets.c: what groups have committed.
 *
 * WHY      All groups of a coordinator are asked for in one OffsetFetch.
 * FORMAT   A group's partitions are those it committed and those its members have, each once, by topic and number.
 * LIMITS   OffsetFetch up to version 9, which names topics. Before version 8 (Kafka 3.0) each group takes a request.
 */
#include "tools/admin/group_view_internal.h"

#include "base/sort.h"
#include "protocol/offset_fetch_groups.h"
#include "schema/describe_share_group_offsets.h"
#include "schema/offset_fetch.h"

#include <stdlib.h>

enum { OFFSET_FETCH_FIRST = 8, OFFSET_FETCH_LAST = 9 };

static bool has_commits(const struct group_view_group *g, uint32_t parts)
{
    (void)parts;
    return g->type != GROUP_SHARE;
}

static bool is_share(const struct group_view_group *g, uint32_t parts)
{
    (void)parts;
    return g->type == GROUP_SHARE;
}

/* ---- the partitions of a group ---- */

static int32_t assigned_count(const struct group_view_group *g)
{
    int32_t count = 0;

    for (int32_t i = 0; i < g->member_count; i++) {
        count += g->members[i].assigned.len;
    }
    return count;
}

/* Room for `committed` ones and those that members have; false: no memory. */
static bool begin_offsets(struct cli *c, struct group_view_group *g, int32_t committed)
{
    g->offset_count = 0;
    g->offsets = ARENA_ARRAY(c->arena, struct group_offset, committed + assigned_count(g));
    return g->offsets != NULL;
}

/* Adds a partition of a response, unless the group has no offset there. A partition with an error stays in the view, so that its lag
 * is unknown and not zero. */
static void add_fetched(const struct group_view *v, struct group_view_group *g,
                        struct group_offset o, enum kafka_error error)
{
    if (error != KAFKA_NONE) {
        o = group_offset_of(o.topic, o.partition);
        o.error = o.commit_error = error;
    }
    if (error != KAFKA_NONE || o.committed >= 0 || v->keeps_unset_offsets) {
        g->offsets[g->offset_count++] = o;
    }
}

static int by_place(const void *a, const void *b)
{
    const struct group_offset *x = a, *y = b;
    bool is_same = x->topic.at == y->topic.at && x->topic.len == y->topic.len;
    int order = is_same ? 0 : bytes_compare(x->topic, y->topic);

    return order != 0 ? order : COMPARE(x->partition, y->partition);
}

static bool is_sorted(const struct group_view_group *g)
{
    for (int32_t i = 1; i < g->offset_count; i++) {
        if (by_place(&g->offsets[i - 1], &g->offsets[i]) >= 0) {
            return false;
        }
    }
    return true;
}

/* Adds what members have, and makes one of those that were committed, too. */
static void end_offsets(struct group_view_group *g)
{
    int32_t kept = 0;

    for (int32_t i = 0; i < g->member_count; i++) {
        for (int32_t j = 0; j < g->members[i].assigned.len; j++) {
            const struct group_place *p = &g->members[i].assigned.at[j];
            g->offsets[g->offset_count] = group_offset_of(p->topic, p->partition);
            g->offsets[g->offset_count++].member = &g->members[i];
        }
    }
    if (is_sorted(g)) {
        return;
    }
    qsort(g->offsets, (size_t)g->offset_count, sizeof(*g->offsets), by_place);
    for (int32_t i = 0; i < g->offset_count; i++) {
        struct group_offset *o = &g->offsets[i], *last = kept > 0 ? &g->offsets[kept - 1] : NULL;
        if (last == NULL || by_place(last, o) != 0) {
            g->offsets[kept++] = *o;
            continue;
        }
        const struct group_member *member = o->member != NULL ? o->member : last->member;
        if (o->committed >= 0 || o->commit_error != KAFKA_NONE) {
            *last = *o;
        }
        last->member = member;
    }
    g->offset_count = kept;
}

/* ---- OffsetFetch ---- */

static void take_commits(struct cli *c, const struct group_view *v, struct group_view_group *g,
                         const struct offset_fetch_response_group *from)
{
    int32_t count = 0;

    for (int32_t i = 0; i < from->topics.len; i++) {
        count += from->topics.at[i].partitions.len;
    }
    if (!begin_offsets(c, g, count)) {
        return;
    }
    for (int32_t i = 0; i < from->topics.len; i++) {
        const struct offset_fetch_response_group_topic *t = &from->topics.at[i];
        for (int32_t j = 0; j < t->partitions.len; j++) {
            const struct offset_fetch_response_group_partition *p = &t->partitions.at[j];
            struct group_offset o = group_offset_of(t->name, p->partition_index);

            o.committed = p->committed_offset;
            o.metadata = p->metadata;
            add_fetched(v, g, o, p->error_code);
        }
    }
    end_offsets(g);
}

static enum err ask_commits_singly(struct cli *c, const struct group_batch *b)
{
    for (int32_t i = 0; i < b->count; i++) {
        const struct offset_fetch_request rq = {.group_id = b->groups[i]->name, .topics.len = -1};
        struct offset_fetch_response rs;
        struct client_call call = {.broker = b->coordinator,
                                   .api = API_OFFSET_FETCH,
                                   .version_max = OFFSET_FETCH_FIRST - 1,
                                   .request = &rq,
                                   .response = &rs};

        TRY(client_do(c->client, &call, c->arena));
        offset_fetch_regroup(&rs, c->arena);
        struct group_view_group *g = group_answered(b, rq.group_id, rs.error_code, BYTES_NULL);

        if (g != NULL && rs.groups.len == 1) {
            take_commits(c, b->view, g, rs.groups.at);
        }
    }
    return OK;
}

static enum err ask_commits(struct cli *c, const struct group_batch *b)
{
    struct offset_fetch_request rq;
    struct offset_fetch_response rs;
    struct client_call call = {.broker = b->coordinator,
                               .api = API_OFFSET_FETCH,
                               .version_max = OFFSET_FETCH_LAST,
                               .request = &rq,
                               .response = &rs};
    int16_t version = client_version(c->client, b->coordinator, API_OFFSET_FETCH);

    if (version >= 0 && version < OFFSET_FETCH_FIRST) {
        return ask_commits_singly(c, b);
    }
    offset_fetch_request_init(&rq);
    rq.groups = offset_fetch_request_groups_new(c->arena, b->count);
    for (int32_t i = 0; i < rq.groups.len; i++) {
        rq.groups.at[i].group_id = b->groups[i]->name;
        rq.groups.at[i].topics.len = -1;
    }
    TRY(client_do(c->client, &call, c->arena));
    for (int32_t i = 0; i < rs.groups.len; i++) {
        struct group_view_group *g =
            group_answered(b, rs.groups.at[i].group_id, rs.groups.at[i].error_code, BYTES_NULL);
        if (g != NULL) {
            take_commits(c, b->view, g, &rs.groups.at[i]);
        }
    }
    return OK;
}

/* ---- DescribeShareGroupOffsets ---- */

static void take_share_offsets(struct cli *c, const struct group_view *v,
                               struct group_view_group *g,
                               const struct describe_share_group_offsets_response_group *from)
{
    int32_t count = 0;

    for (int32_t i = 0; i < from->topics.len; i++) {
        count += from->topics.at[i].partitions.len;
    }
    if (!begin_offsets(c, g, count)) {
        return;
    }
    for (int32_t i = 0; i < from->topics.len; i++) {
        const struct describe_share_group_offsets_response_topic *t = &from->topics.at[i];
        for (int32_t j = 0; j < t->partitions.len; j++) {
            const struct describe_share_group_offsets_response_partition *p = &t->partitions.at[j];
            struct group_offset o = group_offset_of(t->topic_name, p->partition_index);

            o.committed = p->start_offset;
            o.lag = p->lag;
            add_fetched(v, g, o, p->error_code);
        }
    }
    end_offsets(g);
}

static enum err ask_share_offsets(struct cli *c, const struct group_batch *b)
{
    struct describe_share_group_offsets_request rq;
    struct describe_share_group_offsets_response rs;
    struct client_call call = {.broker = b->coordinator,
                               .api = API_DESCRIBE_SHARE_GROUP_OFFSETS,
                               .request = &rq,
                               .response = &rs};

    describe_share_group_offsets_request_init(&rq);
    rq.groups = describe_share_group_offsets_request_groups_new(c->arena, b->count);
    for (int32_t i = 0; i < rq.groups.len; i++) {
        rq.groups.at[i].group_id = b->groups[i]->name;
        rq.groups.at[i].topics.len = -1;
    }
    TRY(client_do(c->client, &call, c->arena));
    for (int32_t i = 0; i < rs.groups.len; i++) {
        struct group_view_group *g = group_answered(
            b, rs.groups.at[i].group_id, rs.groups.at[i].error_code, rs.groups.at[i].error_message);
        if (g != NULL) {
            take_share_offsets(c, b->view, g, &rs.groups.at[i]);
        }
    }
    return OK;
}

enum err group_view_commits(struct cli *c, struct group_view *v)
{
    return group_batches(c, v, has_commits, ask_commits, 0);
}

enum err group_view_offsets(struct cli *c, struct group_view *v)
{
    TRY(group_view_commits(c, v));
    enum err e = group_batches(c, v, is_share, ask_share_offsets, 0);
    return e == ERR_UNSUPPORTED ? OK : e;
}
