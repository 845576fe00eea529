/* tools/admin/queue_parts.c: checks every group of the cluster to find out whether anything else uses a queue's topics.
 *
 * Producers and consumers without a group cannot be detected. So only topics with weir.queue=true, and dead-letter topics,
 * are ever treated as belonging to the queue.
 */
#include "tools/admin/queue_parts.h"

#include "protocol/acl.h"
#include "schema/describe_cluster.h"
#include "tools/admin/cluster.h"
#include "tools/admin/dead_letters.h"
#include "tools/admin/group_view_internal.h"
#include "tools/admin/share_group.h"

/* ---- other groups ---- */

/* Returns true if the user has Describe on the cluster. Without that permission, ListGroups silently omits the groups that the user
 * may not describe. */
static bool may_see_all_groups(struct cli *c)
{
    struct describe_cluster_request rq;
    struct describe_cluster_response rs;
    struct client_call call = {
        .broker = CLIENT_ANY_BROKER, .api = API_DESCRIBE_CLUSTER, .request = &rq, .response = &rs};

    describe_cluster_request_init(&rq);
    rq.include_cluster_authorized_operations = true;
    return client_do(c->client, &call, c->arena) == OK && rs.error_code == KAFKA_NONE &&
           ((uint32_t)rs.cluster_authorized_operations & (uint32_t)acl_bit(ACL_DESCRIBE)) != 0;
}

static bool is_subscribed(const struct group_view_group *g, struct bytes topic)
{
    for (int32_t i = 0; i < g->member_count; i++) {
        for (int32_t k = 0; k < g->members[i].topics.len; k++) {
            if (bytes_equal(g->members[i].topics.at[k], topic)) {
                return true;
            }
        }
    }
    return false;
}

static bool has_offsets(const struct group_view_group *g, struct bytes topic)
{
    for (int32_t i = 0; i < g->offset_count; i++) {
        if (bytes_equal(g->offsets[i].topic, topic)) {
            return true;
        }
    }
    return false;
}

/* Marks the topic as not to be deleted. Only the first reason is recorded. */
static void keep(struct queue_topic *t, struct bytes why)
{
    t->kept_because = t->kept_because.at == NULL ? why : t->kept_because;
}

static void keep_all(struct queue_parts *q, struct bytes why)
{
    for (int32_t i = 0; i < q->topic_count; i++) {
        keep(&q->topics[i], why);
    }
}

static void keep_used_by(struct cli *c, struct queue_parts *q, const struct group_view_group *g)
{
    const struct configs_target target = {CONFIGS_GROUP, g->name, CLIENT_ANY_BROKER};
    struct describe_configs_response_config dead_letters = {0};
    struct describe_share_group_offsets_response_topics shared = {0};
    /* The view of a share group lacks the partitions that are offline or have no start offset yet. */
    bool is_known = g->error == KAFKA_NONE &&
                    (g->type != GROUP_SHARE ||
                     (configs_find(c, &target, SHARE_DLQ_TOPIC, &dead_letters) == OK &&
                      share_group_describe(c, g->name, -1, &shared) == OK));

    for (struct queue_topic *t = q->topics; t < q->topics + q->topic_count; t++) {
        if (has_offsets(g, t->name) || is_subscribed(g, t->name) ||
            share_group_has_topic(&shared, t->name) || bytes_equal(dead_letters.value, t->name)) {
            keep(t, arena_format(c->arena, "group %.*s uses it", BYTES_ARG(g->name)));
        } else if (!is_known) {
            keep(t, arena_format(c->arena, "cannot tell whether group %.*s uses it",
                                 BYTES_ARG(g->name)));
        }
    }
}

static void keep_used_topics(struct cli *c, struct queue_parts *q, const struct group_view *all)
{
    for (const struct group_view_group *g = all->groups; g < all->groups + all->count; g++) {
        if (g != q->group && g != q->redrive_group) {
            keep_used_by(c, q, g);
        }
    }
    if (all->homeless || all->unsettled) {
        keep_all(q, BYTES("some groups have no coordinator now, and may use it"));
    }
    if (!may_see_all_groups(c)) {
        keep_all(q, BYTES("seeing which groups use it needs Describe on the cluster"));
    }
}

/* ---- the queue's own parts ---- */

static int add_topic(struct cli *c, struct queue_parts *q, struct bytes name, bool has_dead_letters)
{
    const struct configs_target target = {CONFIGS_TOPIC, name, CLIENT_ANY_BROKER};
    struct bytes mark = has_dead_letters ? SHARE_DLQ_ENABLE : SHARE_QUEUE_TOPIC;
    struct describe_configs_response_config marked;
    struct metadata_response m;

    CLI_TRY(cluster_topics(c, c->arena, &name, 1, &m));
    if (m.topics.len == 1 && m.topics.at[0].error_code == KAFKA_UNKNOWN_TOPIC_OR_PARTITION) {
        return CLI_OK;
    }
    struct queue_topic *t = &q->topics[q->topic_count++];

    *t = (struct queue_topic){name, has_dead_letters, BYTES_NULL};
    if (configs_find(c, &target, mark, &marked) != OK) {
        keep(t, BYTES("its settings cannot be read"));
    } else if (!bytes_equal_ignoring_case(marked.value, BYTES("true"))) {
        keep(t, arena_format(c->arena, "it lacks %.*s=true", BYTES_ARG(mark)));
    }
    return CLI_OK;
}

static int find_topics(struct cli *c, struct queue_parts *q, struct bytes group,
                       struct bytes dead_letters)
{
    struct describe_share_group_offsets_response_topics read = {0};
    /* Request queue depths (records_max 0), because then an empty partition also reports a start offset. */
    enum err e = q->group == NULL ? OK : share_group_describe(c, group, 0, &read);

    if (e != OK) {
        return cli_fail_err(c, e, cli_cstr(c->arena, group));
    }
    q->topics = ARENA_ARRAY(c->arena, struct queue_topic, read.len + 1);
    if (q->topics == NULL) {
        return cli_no_memory(c);
    }
    for (int32_t i = 0; i < read.len; i++) {
        int32_t at = q->topic_count;
        enum kafka_error error;

        if (!bytes_equal(read.at[i].topic_name, dead_letters)) {
            CLI_TRY(add_topic(c, q, read.at[i].topic_name, false));
        }
        if (at < q->topic_count && !share_group_has_started(&read.at[i], &error)) {
            keep(&q->topics[at], error == KAFKA_NONE
                                     ? BYTES("the group has only subscribed to it")
                                     : BYTES("cannot tell whether the group has read it"));
        }
    }
    return dead_letters.len > 0 ? add_topic(c, q, dead_letters, true) : CLI_OK;
}

static int find_settings(struct cli *c, struct queue_parts *q, struct bytes group,
                         struct bytes *dead_letters)
{
    const struct configs_target target = {CONFIGS_GROUP, group, CLIENT_ANY_BROKER};
    struct describe_configs_response_configs now;

    CLI_TRY(configs_describe(c, &target, &now));
    q->settings.at = incremental_alter_configs_request_configs_new(c->arena, now.len).at;
    if (c->arena->exhausted) {
        return cli_no_memory(c);
    }
    for (const struct describe_configs_response_config *s = now.at; s < now.at + now.len; s++) {
        if (s->config_source == CONFIGS_FROM_GROUP && !s->read_only) {
            q->settings.at[q->settings.len++] = (struct incremental_alter_configs_request_config){
                .name = s->name, .config_operation = CONFIGS_DELETE, .value = BYTES_NULL};
        }
        *dead_letters = bytes_equal(s->name, SHARE_DLQ_TOPIC) ? s->value : *dead_letters;
    }
    return CLI_OK;
}

static enum err load_groups(struct group_view *v, void *context)
{
    TRY(group_view_members(context, v, GROUP_VIEW_MEMBERS));
    return group_view_offsets(context, v);
}

int queue_parts_find(struct cli *c, struct bytes group, bool keeps_topics, struct queue_parts *out)
{
    struct bytes redrive =
        arena_format(c->arena, DEAD_LETTERS_GROUP_PREFIX "%.*s", BYTES_ARG(group));
    struct bytes dead_letters = BYTES_NULL;
    struct group_view all;
    int argument_count = c->argument_count;

    c->argument_count = 0; /* without arguments, the view selects all groups */
    int exit = group_view_load_with(c, load_groups, c, &all);

    c->argument_count = argument_count;
    *out = (struct queue_parts){0};
    CLI_TRY(exit);
    for (int32_t i = 0; i < all.count; i++) {
        const struct group_view_group *g = &all.groups[i];

        out->group = bytes_equal(g->name, group) ? g : out->group;
        out->redrive_group =
            bytes_equal(g->name, redrive) && g->type == GROUP_SHARE ? g : out->redrive_group;
    }
    if (out->group == NULL && (all.homeless || all.unsettled)) {
        return cli_fail(c, CLI_NO_SERVER,
                        "cannot tell whether %.*s exists, because some groups have no coordinator\n"
                        "  see 'weir cluster health'",
                        BYTES_ARG(group));
    }
    if (out->group != NULL && out->group->type != GROUP_SHARE) {
        return cli_fail(c, CLI_REFUSED, "%.*s is a %s group; delete it with 'weir group delete'",
                        BYTES_ARG(group), group_type_name(out->group->type));
    }
    CLI_TRY(find_settings(c, out, group, &dead_letters));
    CLI_TRY(find_topics(c, out, group, dead_letters));
    if (keeps_topics) {
        keep_all(out, BYTES("--keep-topics"));
    } else if (out->topic_count > 0) {
        keep_used_topics(c, out, &all);
    }
    return c->arena->exhausted ? cli_no_memory(c) : CLI_OK;
}
