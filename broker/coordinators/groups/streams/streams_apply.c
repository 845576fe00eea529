/* broker/coordinators/groups/streams/streams_apply.c: applies the records of streams groups, both in operations and during loading.
 *
 * Compaction keeps only the last record of each key, so the records of a group can come in any order. Any record therefore creates its
 * group and its member, and a tombstone for an unknown one is ignored. Tasks that come before the topology wait for it.
 */
#include "broker/coordinators/groups/streams/streams_internal.h"

enum {
    KIND_EPOCH = 17,
    KIND_MEMBER = 19,
    KIND_TARGET_EPOCH = 20,
    KIND_TARGET = 21,
    KIND_CURRENT = 22,
    KIND_TOPOLOGY = 23,
};

typedef struct streams_group_target_assignment_member_value target_value;
typedef struct streams_group_current_member_assignment_value current_value;

DEFINE_TASK_READER(target_lists, streams_group_target_assignment_member_value)
DEFINE_TASK_READER(current_lists, streams_group_current_member_assignment_value)

/* Sets *out to the streams group with this id. If there is none, creates it if `create` is set, and else sets *out to NULL. */
static enum err group_of_record(struct groups *g, struct bytes id, bool create, struct group **out)
{
    struct group *group = group_find(g, id);

    *out = NULL;
    if (create && group == NULL) {
        group = group_add(g, id);
        if (group == NULL) {
            return ERR_NOMEM;
        }
    }
    if (create && group->streams == NULL) {
        /* Offsets replayed earlier created a classic group with this id. */
        group_drop_type(g, group);
        TRY(streams_new(g, group));
    }
    *out = group != NULL && group->streams != NULL ? group : NULL;
    return OK;
}

/* Like group_of_record(), for a member of the group. */
static enum err member_of_record(struct groups *g, struct bytes group_id, struct bytes id,
                                 bool create, struct streams_member **out)
{
    struct group *group;

    *out = NULL;
    TRY(group_of_record(g, group_id, create, &group));
    if (group != NULL) {
        *out = streams_member_of(create ? streams_member_get(g, group, id)
                                        : epoch_find(g, &group->streams->base, id));
    }
    return create && *out == NULL ? ERR_NOMEM : OK;
}

/* ---- a member's metadata ---- */

static struct bytes text_place(uint8_t **next, struct bytes text)
{
    struct bytes placed = {*next, text.len};

    if (text.len > 0) {
        memcpy(*next, text.at, text.len);
    }
    *next += text.len;
    return placed;
}

static enum err set_tags(struct groups *g, struct streams_member *m,
                         struct streams_group_member_metadata_value_client_tags from)
{
    struct streams_group_member_metadata_value_client_tags copy = {0};
    size_t bytes = 0;

    for (int32_t i = 0; i < from.len; i++) {
        bytes += sizeof(from.at[i]) + from.at[i].key.len + from.at[i].value.len;
    }
    if (from.len > 0) {
        copy.at = group_take(g, bytes);
        if (copy.at == NULL) {
            return ERR_NOMEM;
        }
        uint8_t *next = (uint8_t *)(copy.at + from.len);
        for (; copy.len < from.len; copy.len++) {
            copy.at[copy.len].key = text_place(&next, from.at[copy.len].key);
            copy.at[copy.len].value = text_place(&next, from.at[copy.len].value);
        }
    }
    mem_counted_free(m->tags.at);
    m->tags = copy;
    return OK;
}

static enum err set_endpoint(struct groups *g, struct streams_member *m,
                             const struct streams_group_member_metadata_value_endpoint *endpoint)
{
    struct streams_group *sg = m->base.group->streams;
    struct bytes host = endpoint == NULL ? BYTES_NULL : endpoint->host;
    uint16_t port = endpoint == NULL ? 0 : endpoint->port;
    bool had_one = m->endpoint.host.at != NULL;

    if (!group_text_differs(host, m->endpoint.host) && port == m->endpoint.port) {
        return OK;
    }
    TRY(group_text_set(g, &m->endpoint.host, host));
    m->endpoint.port = port;
    sg->endpoint_count += (int32_t)(host.at != NULL) - (int32_t)had_one;
    streams_endpoints_changed(sg);
    return OK;
}

static enum err apply_member(struct groups *g, const struct streams_group_member_metadata_key *key,
                             const streams_profile *v)
{
    struct streams_member *m;

    TRY(member_of_record(g, key->group_id, key->member_id, v != NULL, &m));
    if (m == NULL) {
        return OK;
    }
    if (v == NULL) {
        streams_member_free(g, m);
        return OK;
    }
    m->base.named = true;
    m->topology_epoch = v->topology_epoch;
    TRY(epoch_member_set_profile(g, &m->base,
                                 &(struct epoch_profile){v->instance_id, v->rack_id, v->client_id,
                                                         v->client_host, v->rebalance_timeout_ms}));
    TRY(group_text_set(g, &m->process_id, v->process_id));
    TRY(set_endpoint(g, m, v->user_endpoint));
    return set_tags(g, m, v->client_tags);
}

/* ---- a member's tasks ---- */

/* Stores a record's value, which may be NULL, until the topology record has been loaded. */
static enum err keep_early(struct groups *g, struct bytes *kept, const struct message_info *info,
                           const void *value)
{
    struct bytes encoded =
        value == NULL ? BYTES_NULL : message_bytes(&g->base.scratch, info, 0, value);

    return g->base.scratch.exhausted ? ERR_NOMEM : group_text_set(g, kept, encoded);
}

static enum err set_target(struct groups *g, struct streams_member *m, const target_value *v)
{
    const struct streams_topology *t = m->base.group->streams->topology;
    struct arena *a = &g->base.scratch;
    struct group_parts parts = {0};

    if (t == NULL) {
        return keep_early(g, &m->early_target,
                          &streams_group_target_assignment_member_value_message, v);
    }
    if (v != NULL) {
        const struct task_lists lists[] = {target_lists(a, v->active_tasks),
                                           target_lists(a, v->standby_tasks),
                                           target_lists(a, v->warmup_tasks)};

        parts = task_lists_parts(a, t, lists, 0);
    }
    m->base.targeted = v != NULL;
    return a->exhausted || !group_parts_copy(g, &m->base.target, parts) ? ERR_NOMEM : OK;
}

static struct task_lists
active_lists(struct arena *a, struct streams_group_current_member_assignment_value_task_ids ids)
{
    struct task_lists lists = current_lists(a, ids);

    for (int32_t i = 0; i < lists.len; i++) {
        lists.at[i].epochs = ids.at[i].assignment_epochs;
    }
    return lists;
}

static struct epoch_current current_of(struct arena *a, const struct streams_topology *t,
                                       const current_value *v)
{
    const struct task_lists assigned[] = {active_lists(a, v->active_tasks),
                                          current_lists(a, v->standby_tasks),
                                          current_lists(a, v->warmup_tasks)};
    const struct task_lists revoking[] = {active_lists(a, v->active_tasks_pending_revocation),
                                          current_lists(a, v->standby_tasks_pending_revocation),
                                          current_lists(a, v->warmup_tasks_pending_revocation)};
    int state = v->state - STREAMS_RECORD_STATE_FIRST;

    return (struct epoch_current){
        .epoch = v->member_epoch,
        .previous_epoch = v->previous_member_epoch,
        /* In an unknown state the member keeps what it holds until it has reported its tasks. */
        .state = state < MEMBER_STABLE || state > MEMBER_UNRELEASED ? MEMBER_UNREVOKED
                                                                    : (enum member_state)state,
        .assigned = task_lists_parts(a, t, assigned, v->member_epoch),
        .revoking = task_lists_parts(a, t, revoking, v->member_epoch),
    };
}

static enum err set_current(struct groups *g, struct streams_member *m, const current_value *v)
{
    struct streams_group *sg = m->base.group->streams;
    struct epoch_current current = {0};

    if (sg->topology == NULL) {
        return keep_early(g, &m->early_current,
                          &streams_group_current_member_assignment_value_message, v);
    }
    if (v != NULL) {
        current = current_of(&g->base.scratch, sg->topology, v);
    }
    if (m->endpoint.host.at != NULL && !group_parts_equal(current.assigned, m->base.assigned)) {
        streams_endpoints_changed(sg);
    }
    return g->base.scratch.exhausted ? ERR_NOMEM : epoch_member_set_current(g, &m->base, &current);
}

static enum err apply_target(struct groups *g,
                             const struct streams_group_target_assignment_member_key *key,
                             const target_value *v)
{
    struct streams_member *m;

    TRY(member_of_record(g, key->group_id, key->member_id, v != NULL, &m));
    return m == NULL ? OK : set_target(g, m, v);
}

static enum err apply_current(struct groups *g,
                              const struct streams_group_current_member_assignment_key *key,
                              const current_value *v)
{
    struct streams_member *m;

    TRY(member_of_record(g, key->group_id, key->member_id, v != NULL, &m));
    return m == NULL ? OK : set_current(g, m, v);
}

/* ---- the group ---- */

static enum err apply_early(struct groups *g, struct streams_member *m)
{
    struct wire_reader target = wire_reader_of(m->early_target);
    struct wire_reader current = wire_reader_of(m->early_current);

    if (m->early_target.at != NULL) {
        target_value v;

        TRY(message_read(&target, &g->base.scratch,
                         &streams_group_target_assignment_member_value_message, 0, &v));
        TRY(set_target(g, m, &v));
    }
    if (m->early_current.at != NULL) {
        current_value v;

        TRY(message_read(&current, &g->base.scratch,
                         &streams_group_current_member_assignment_value_message, 0, &v));
        TRY(set_current(g, m, &v));
    }
    TRY(group_text_set(g, &m->early_target, BYTES_NULL));
    return group_text_set(g, &m->early_current, BYTES_NULL);
}

static enum err apply_topology(struct groups *g, const struct streams_group_topology_key *key,
                               const struct streams_group_topology_value *v)
{
    struct group *group;

    TRY(group_of_record(g, key->group_id, v != NULL, &group));
    if (group == NULL) {
        return OK;
    }
    struct streams_group *sg = group->streams;
    /* Weir never replaces the topology of a group that has members. If a log contains such a change, the members' tasks are invalid
     * and the members must rejoin. */
    list_for_each (&sg->base.members, link) {
        struct streams_member *m = streams_member_of(epoch_member_of(link));

        if (sg->topology != NULL) {
            TRY(set_target(g, m, NULL));
            TRY(set_current(g, m, NULL));
            m->base.named = false;
        }
    }
    TRY(streams_set_topology(g, sg, v));
    list_for_each (&sg->base.members, link) {
        TRY(v == NULL ? OK : apply_early(g, streams_member_of(epoch_member_of(link))));
    }
    return OK;
}

static int32_t standby_replicas_of(const struct streams_group_metadata_value *v)
{
    int64_t count = 0;

    for (int32_t i = 0; i < v->last_assignment_configs.len; i++) {
        if (bytes_equal(v->last_assignment_configs.at[i].key, STREAMS_STANDBYS_KEY) &&
            bytes_to_i64(v->last_assignment_configs.at[i].value, &count) == OK) {
            break;
        }
    }
    return count < 0 || count > INT32_MAX ? 0 : (int32_t)count;
}

static enum err apply_epoch(struct groups *g, const struct streams_group_metadata_key *key,
                            const struct streams_group_metadata_value *v)
{
    struct group *group;

    TRY(group_of_record(g, key->group_id, v != NULL, &group));
    if (group == NULL) {
        return OK;
    }
    if (v == NULL) {
        return group_apply_tombstone(g, group);
    }
    group->streams->base.epoch = v->epoch;
    group->streams->inputs = (struct streams_inputs){.topics_hash = v->metadata_hash,
                                                     .validated_epoch = v->validated_topology_epoch,
                                                     .standby_replicas = standby_replicas_of(v)};
    return OK;
}

static enum err apply_target_epoch(struct groups *g,
                                   const struct streams_group_target_assignment_metadata_key *key,
                                   const struct streams_group_target_assignment_metadata_value *v)
{
    struct group *group;

    TRY(group_of_record(g, key->group_id, v != NULL, &group));
    if (group != NULL) {
        group->streams->base.target_epoch = v == NULL ? EPOCH_FIRST : v->assignment_epoch;
    }
    return OK;
}

bool streams_is_record(int16_t kind)
{
    return kind == KIND_EPOCH || (kind >= KIND_MEMBER && kind <= KIND_TOPOLOGY);
}

enum err streams_apply(struct groups *g, const struct group_record *r)
{
    switch (r->key_info->key) {
    case KIND_EPOCH:
        return apply_epoch(g, r->key, r->value);
    case KIND_MEMBER:
        return apply_member(g, r->key, r->value);
    case KIND_TARGET_EPOCH:
        return apply_target_epoch(g, r->key, r->value);
    case KIND_TARGET:
        return apply_target(g, r->key, r->value);
    case KIND_CURRENT:
        return apply_current(g, r->key, r->value);
    default:
        ASSERT(r->key_info->key == KIND_TOPOLOGY);
        return apply_topology(g, r->key, r->value);
    }
}
