/* broker/coordinators/groups/streams/streams_member.c: what a member reports about itself, and how it is replaced or removed.
 *
 * A field that a heartbeat leaves out keeps its value. Task offsets are kept in memory only: they are hints for the assignor, so that
 * an application that restarts gets its tasks where their state is.
 */
#include "broker/coordinators/groups/streams/streams_internal.h"

#include <stdlib.h>

enum { TASK_OFFSETS_MAX = 100000 }; /* per member; further offsets are ignored */

typedef struct streams_group_member_metadata_value_client_tag client_tag;
typedef struct streams_group_member_metadata_value_client_tags client_tags;
typedef struct streams_group_member_metadata_value_endpoint endpoint;

/* ---- metadata ---- */

static int by_key(const void *a, const void *b)
{
    return bytes_compare(((const client_tag *)a)->key, ((const client_tag *)b)->key);
}

static client_tags tags_of(struct arena *a, struct streams_group_heartbeat_request_key_values from)
{
    client_tags tags = streams_group_member_metadata_value_client_tags_new(a, from.len);

    for (int32_t i = 0; i < tags.len; i++) {
        tags.at[i].key = from.at[i].key;
        tags.at[i].value = from.at[i].value;
    }
    if (tags.len > 1) {
        qsort(tags.at, (size_t)tags.len, sizeof(tags.at[0]), by_key);
    }
    return tags;
}

static bool tags_differ(client_tags a, client_tags b)
{
    for (int32_t i = 0; i < a.len && a.len == b.len; i++) {
        if (!bytes_equal(a.at[i].key, b.at[i].key) || !bytes_equal(a.at[i].value, b.at[i].value)) {
            return true;
        }
    }
    return a.len != b.len;
}

static bool endpoints_differ(const endpoint *a, const endpoint *b)
{
    return a == NULL || b == NULL ? a != b : !bytes_equal(a->host, b->host) || a->port != b->port;
}

/* Returns true if the two profiles differ in a field that an assignor may use. */
static bool placements_differ(const streams_profile *a, const streams_profile *b)
{
    return a->topology_epoch != b->topology_epoch || !bytes_equal(a->process_id, b->process_id) ||
           group_text_differs(a->rack_id, b->rack_id) ||
           tags_differ(a->client_tags, b->client_tags);
}

static bool details_differ(const streams_profile *a, const streams_profile *b)
{
    return group_text_differs(a->instance_id, b->instance_id) ||
           !bytes_equal(a->client_id, b->client_id) ||
           !bytes_equal(a->client_host, b->client_host) ||
           a->rebalance_timeout_ms != b->rebalance_timeout_ms ||
           endpoints_differ(a->user_endpoint, b->user_endpoint);
}

/* Returns the member's metadata after the request is applied. The result may point to *storage. */
static streams_profile profile_after(struct groups *g, streams_profile p,
                                     const struct coordinator_call *call, endpoint *storage)
{
    const struct streams_group_heartbeat_request *in = call->in;

    p.instance_id = in->instance_id.at == NULL ? p.instance_id : in->instance_id;
    p.rack_id = in->rack_id.at == NULL ? p.rack_id : in->rack_id;
    p.process_id = in->process_id.at == NULL ? p.process_id : in->process_id;
    p.client_id = call->client_id;
    p.client_host = call->client_host;
    if (in->rebalance_timeout_ms != -1) {
        p.rebalance_timeout_ms = in->rebalance_timeout_ms;
    }
    if (in->topology != NULL) {
        p.topology_epoch = in->topology->epoch;
    }
    if (in->client_tags.len >= 0) {
        p.client_tags = tags_of(&g->base.scratch, in->client_tags);
    }
    if (in->user_endpoint != NULL) {
        *storage = (endpoint){.host = in->user_endpoint->host, .port = in->user_endpoint->port};
        p.user_endpoint = storage;
    } else if (in->member_epoch == EPOCH_JOIN) {
        p.user_endpoint = NULL;
    }
    return p;
}

static void offsets_set(struct groups *g, const struct streams_topology *t,
                        struct streams_offsets *offsets,
                        struct streams_group_heartbeat_request_task_offsets from)
{
    int32_t count = MIN(from.len, (int32_t)TASK_OFFSETS_MAX);

    if (count < 0) {
        return;
    }
    mem_counted_free(offsets->at);
    *offsets = (struct streams_offsets){0};
    if (count == 0 ||
        memory_pressure(&g->base.host.memory[MEMORY_GROUPS]) == MEMORY_PRESSURE_FULL) {
        return;
    }
    offsets->at = group_take(g, (size_t)count * sizeof(offsets->at[0]));
    for (int32_t i = 0; offsets->at != NULL && i < count; i++) {
        int32_t subtopology = streams_topology_find(t, from.at[i].subtopology_id);

        if (subtopology >= 0) {
            offsets->at[offsets->len++] = (struct streams_task_offset){
                {subtopology, from.at[i].partition}, from.at[i].offset};
        }
    }
}

bool streams_member_update(struct groups *g, struct streams_member *m,
                           const struct coordinator_call *call)
{
    const struct streams_group_heartbeat_request *in = call->in;
    const struct streams_topology *t = m->base.group->streams->topology;
    endpoint storage;
    const streams_profile before = streams_profile_of(m);
    const streams_profile after = profile_after(g, before, call, &storage);
    bool moved = !m->base.named || placements_differ(&before, &after);
    bool changed = moved || details_differ(&before, &after);

    if (changed) {
        streams_put_member(g, m->base.group, m->base.id, &after);
    }
    offsets_set(g, t, &m->offsets, in->task_offsets);
    offsets_set(g, t, &m->end_offsets, in->task_end_offsets);
    /* A static member that restarts with another client id, host or endpoint causes no rebalance. */
    return in->instance_id.at == NULL ? changed : moved;
}

/* ---- replacing and removing ---- */

/* Copies the member's metadata into the scratch arena. */
static bool profile_copy(struct groups *g, const struct streams_member *m, streams_profile *out)
{
    const struct message_info *info = &streams_group_member_metadata_value_message;
    const streams_profile profile = streams_profile_of(m);
    struct wire_reader r = wire_reader_of(message_bytes(&g->base.scratch, info, 0, &profile));

    return !g->base.scratch.exhausted && message_read(&r, &g->base.scratch, info, 0, out) == OK;
}

struct epoch_member *streams_take_over(struct groups *g, struct epoch_member *old, struct bytes id)
{
    struct group *group = old->group;
    struct arena *a = &g->base.scratch;
    const struct group_parts none = {0};
    /* The tombstones free the old member. It has stopped, so it has nothing to revoke. */
    const struct group_parts target = group_parts_join(a, old->target, none);
    const struct epoch_current current = {.state = old->state,
                                          .assigned = group_parts_join(a, old->assigned, none)};
    streams_profile profile;

    if (!profile_copy(g, streams_member_of(old), &profile)) {
        groups_break(g);
        return NULL;
    }
    streams_put_member_tombstones(g, old);
    if (!g->base.broken && epoch_find(g, &group->streams->base, id) != NULL) {
        /* The id belonged to another member, whose tasks now need a new owner. */
        streams_put_epoch(g, group, group->streams->inputs, BYTES("a member changed its instance"));
    }
    streams_put_member(g, group, id, &profile);
    struct epoch_member *m = epoch_find(g, &group->streams->base, id);
    if (g->base.broken || m == NULL) {
        return NULL;
    }
    streams_put_target(g, m, target);
    streams_put_current(g, m, &current);
    return g->base.broken ? NULL : m;
}

void streams_remove(struct groups *g, struct epoch_member *m, struct bytes reason)
{
    struct group *group = m->group;
    struct streams_group *sg = group->streams;

    streams_put_member_tombstones(g, m);
    streams_put_epoch(g, group, sg->inputs, reason);
    if (list_empty(&sg->base.members)) {
        coordinator_timer_stop(&g->base, &sg->initial_delay);
        epoch_target_reset(g, &sg->base);
        streams_put_target_epoch(g, group, 0);
        group_copy_free(sg->shutdown_by);
        sg->shutdown_by = BYTES_NULL;
    }
}
