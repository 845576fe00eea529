/* tools/apply/live.c: reads the cluster in batches.
 *
 * Any part that cannot be read is an error, because a missing entry would look like one to create, or be missing from an export.
 */
#include "tools/apply/live.h"

#include "protocol/first_offsets.h"
#include "schema/describe_client_quotas.h"
#include "schema/describe_user_scram_credentials.h"
#include "schema/list_partition_reassignments.h"
#include "tools/admin/dead_letters.h"
#include "tools/admin/share_group.h"
#include "tools/admin/sqs_queue.h"
#include "tools/admin/topic_kind.h"

enum { RESOURCES_PER_REQUEST = 500 };

static int check_memory(const struct cli *c)
{
    return c->arena->exhausted ? cli_no_memory(c) : CLI_OK;
}

int live_catch_up(struct cli *c)
{
    const struct describe_configs_request rq = {
        .weir_catch_up_ms = (int32_t)MIN(client_timeout_ms(c->client) / 2, INT32_MAX)};
    struct describe_configs_response rs;

    CLI_TRY(cli_call(c, API_DESCRIBE_CONFIGS, &rq, &rs, "read the cluster"));
    return rs.weir_is_behind ? cli_fail(c, CLI_NO_SERVER,
                                        "the broker cannot confirm with a controller that its "
                                        "metadata is current; see 'weir cluster health'")
                             : CLI_OK;
}

static const char *manager_of(const struct metadata_response_topic *t,
                              const struct topic_kind *kind)
{
    if (t->is_internal || bytes_starts_with(t->name, BYTES("__"))) {
        return "the cluster";
    }
    if (kind->facts.is_mirror || kind->facts.is_restoring) {
        return kind->facts.is_mirror ? "a cluster link" : "a restore";
    }
    return kind->facts.is_sqs || kind->facts.sns_topic.len > 0 ? "the SQS and SNS API" : NULL;
}

/* Metadata lists both the old and the new replicas of a partition that is moving. */
static int discount_moves(struct cli *c, struct live *live)
{
    const struct list_partition_reassignments_request rq = {
        .timeout_ms = (int32_t)MIN(client_timeout_ms(c->client), INT32_MAX), .topics.len = -1};
    struct list_partition_reassignments_response rs;

    CLI_TRY(cli_call(c, API_LIST_PARTITION_REASSIGNMENTS, &rq, &rs, "list reassignments"));
    for (int32_t i = 0; i < rs.topics.len; i++) {
        struct live_topic *t = SPEC_FIND(live->topics, rs.topics.at[i].name);

        for (int32_t k = 0; t != NULL && k < rs.topics.at[i].partitions.len; k++) {
            const struct list_partition_reassignments_response_partition *p =
                &rs.topics.at[i].partitions.at[k];

            t->replicas =
                p->partition_index == 0 ? p->replicas.len - p->removing_replicas.len : t->replicas;
        }
    }
    return check_memory(c);
}

int live_load_topics(struct cli *c, struct live *live)
{
    struct metadata_response m;

    CLI_TRY(cli_check(c, client_metadata(c->client, c->arena, NULL, 0, &m), "list topics"));
    const struct string_array names = string_array_new(c->arena, m.topics.len);

    for (int32_t i = 0; i < names.len; i++) {
        names.at[i] = m.topics.at[i].name;
    }
    const struct topic_kind *kinds = topic_kinds_by_name(c, names, false);

    for (int32_t i = 0; kinds != NULL && i < names.len; i++) {
        const struct metadata_response_topic *t = &m.topics.at[i];
        struct live_topic topic = {.item.name = t->name,
                                   .metadata = t,
                                   .manager = manager_of(t, &kinds[i]),
                                   .is_kind_known = kinds[i].facts.is_known,
                                   .settings.name = t->name};

        topic.will_be_plain = (kinds[i].facts.is_mirror || kinds[i].facts.is_restoring) &&
                              !kinds[i].facts.is_sqs && kinds[i].facts.sns_topic.len == 0;
        CLI_TRY(cli_check_kafka(c, t->name, t->error_code, BYTES_NULL));
        if (kinds[i].has_failed) {
            return cli_fail(c, CLI_NO_SERVER,
                            "the broker did not say which topics a link, a restore or SQS "
                            "manages; run the command again");
        }
        for (int32_t k = 0; k < t->partitions.len; k++) {
            if (t->partitions.at[k].partition_index == 0) {
                topic.replicas = t->partitions.at[k].replica_nodes.len;
            }
        }
        SPEC_ADD(c->arena, live->topics, topic);
    }
    SPEC_SORT(live->topics);
    return discount_moves(c, live);
}

bool live_is_reserved_group(struct bytes name)
{
    return bytes_starts_with(name, BYTES(SQS_QUEUE_GROUP_PREFIX)) ||
           bytes_starts_with(name, BYTES("sns-subscription.")) ||
           bytes_starts_with(name, BYTES(DEAD_LETTERS_GROUP_PREFIX));
}

int live_load_groups(struct cli *c, struct live *live)
{
    const int argument_count = c->argument_count;
    struct group_view view;

    c->argument_count = 0; /* without arguments, the view selects all groups */
    const int exit = group_view_load(c, GROUP_VIEW_QUIET, &view);

    c->argument_count = argument_count;
    CLI_TRY(exit);
    if (view.homeless || view.unsettled) {
        return cli_fail(c, CLI_NO_SERVER,
                        "some groups have no coordinator, so the queues are unknown; see 'weir "
                        "cluster health'");
    }
    for (int32_t i = 0; i < view.count; i++) {
        const struct group_view_group *g = &view.groups[i];
        const struct live_group group = {.item.name = g->name,
                                         .view = g,
                                         .settings.name = g->name,
                                         .is_queue = g->type == GROUP_SHARE &&
                                                     !live_is_reserved_group(g->name)};

        SPEC_ADD(c->arena, live->groups, group);
    }
    SPEC_SORT(live->groups);
    return check_memory(c);
}

int live_load_queue(struct cli *c, const struct live *live, struct live_group *group)
{
    struct describe_share_group_offsets_response_topics topics;

    CLI_TRY(cli_check(c, share_group_describe(c, group->item.name, -1, &topics),
                      cli_cstr(c->arena, group->item.name)));
    for (int32_t i = 0; i < topics.len; i++) {
        if (SPEC_FIND(live->topics, topics.at[i].topic_name) != NULL) {
            SPEC_ADD(c->arena, group->topics, topics.at[i].topic_name);
        }
    }
    SPEC_SORT(group->topics);
    return check_memory(c);
}

/* ---- settings ---- */

bool live_is_transient(struct bytes setting)
{
    return bytes_ends_with(setting, BYTES(".replication.throttled.replicas")) ||
           bytes_equal(setting, BYTES(FIRST_OFFSET_SETTING));
}

int live_describe(struct cli *c, struct arena *arena, const struct describe_configs_request *rq,
                  struct describe_configs_response *rs)
{
    struct client_call call = {
        .broker = CLIENT_ANY_BROKER, .api = API_DESCRIBE_CONFIGS, .request = rq, .response = rs};

    CLI_TRY(arena->exhausted ? cli_no_memory(c) : CLI_OK);
    CLI_TRY(cli_check(c, client_do(c->client, &call, arena), "read settings"));
    for (int32_t i = 0; i < rs->results.len; i++) {
        const struct describe_configs_response_result *r = &rs->results.at[i];

        CLI_TRY(cli_check_kafka(c, r->resource_name, r->error_code, r->error_message));
    }
    for (int32_t i = 0; i < rq->resources.len; i++) {
        if (i >= rs->results.len ||
            !bytes_equal(rs->results.at[i].resource_name, rq->resources.at[i].resource_name)) {
            return cli_fail(c, CLI_REFUSED, "the broker returned no settings for %.*s",
                            BYTES_ARG(rq->resources.at[i].resource_name));
        }
    }
    return CLI_OK;
}

static int load_some(struct cli *c, struct arena *scratch, enum configs_resource resource,
                     struct live_settings *const *at, int32_t count)
{
    const int8_t own = resource == CONFIGS_GROUP ? CONFIGS_FROM_GROUP : CONFIGS_FROM_TOPIC;
    const struct describe_configs_request rq = {
        .resources = describe_configs_request_resources_new(scratch, count),
        .weir_stored_only = true,
        .weir_with_digests = true};
    struct describe_configs_response rs = {0};

    for (int32_t i = 0; i < rq.resources.len; i++) {
        rq.resources.at[i] =
            (struct describe_configs_request_resource){.resource_type = (int8_t)resource,
                                                       .resource_name = at[i]->name,
                                                       .configuration_keys.len = -1};
    }
    CLI_TRY(live_describe(c, scratch, &rq, &rs));
    for (int32_t i = 0; i < MIN(count, rs.results.len); i++) {
        for (int32_t k = 0; k < rs.results.at[i].configs.len; k++) {
            const struct describe_configs_response_config *s = &rs.results.at[i].configs.at[k];

            if (s->config_source == own && s->value.at != NULL) {
                const struct spec_setting copy = {.name = arena_copy(c->arena, s->name),
                                                  .value = arena_copy(c->arena, s->value)};

                SPEC_ADD(c->arena, at[i]->own, copy);
            }
        }
        SPEC_SORT(at[i]->own);
        at[i]->digest = rs.results.at[i].weir_digest;
    }
    return CLI_OK;
}

int live_load_settings(struct cli *c, enum configs_resource resource,
                       const live_settings_list *list)
{
    struct arena scratch;

    for (int32_t i = 0; i < list->len; i += RESOURCES_PER_REQUEST) {
        arena_init(&scratch, CLIENT_RESPONSE_BYTES_MAX);
        const int exit = load_some(c, &scratch, resource, list->at + i,
                                   MIN(list->len - i, (int32_t)RESOURCES_PER_REQUEST));

        arena_deinit(&scratch);
        CLI_TRY(exit);
    }
    return check_memory(c);
}

/* ---- users and quotas ---- */

int live_load_users(struct cli *c, struct live *live)
{
    const struct describe_user_scram_credentials_request rq = {.users.len = -1};
    struct describe_user_scram_credentials_response rs;

    CLI_TRY(cli_call(c, API_DESCRIBE_USER_SCRAM_CREDENTIALS, &rq, &rs, "list users"));
    CLI_TRY(cli_check_kafka(c, BYTES("list users"), rs.error_code, rs.error_message));
    for (int32_t i = 0; i < rs.results.len; i++) {
        const struct describe_user_scram_credentials_response_result *r = &rs.results.at[i];
        struct live_user user = {.item.name = r->user};

        CLI_TRY(cli_check_kafka(c, r->user, r->error_code, r->error_message));
        for (int32_t k = 0; k < r->credential_infos.len; k++) {
            const int index = r->credential_infos.at[k].mechanism - 1;

            if (index >= 0 && index < SPEC_MECHANISM_COUNT) {
                user.iterations[index] = r->credential_infos.at[k].iterations;
            }
        }
        SPEC_ADD(c->arena, live->users, user);
    }
    SPEC_SORT(live->users);
    return check_memory(c);
}

static struct spec_quota entity_of(const struct describe_client_quotas_response_entry *entry)
{
    struct spec_quota quota = {0};

    for (int32_t i = 0; i < entry->entity.len; i++) {
        spec_quota_add_entity(&quota, entry->entity.at[i].entity_type,
                              entry->entity.at[i].entity_name);
    }
    return quota;
}

int live_load_quotas(struct cli *c, struct live *live)
{
    const struct describe_client_quotas_request rq = {0};
    struct describe_client_quotas_response rs;

    CLI_TRY(cli_call(c, API_DESCRIBE_CLIENT_QUOTAS, &rq, &rs, "list quotas"));
    CLI_TRY(cli_check_kafka(c, BYTES("list quotas"), rs.error_code, rs.error_message));
    for (int32_t i = 0; i < rs.entries.len; i++) {
        struct spec_quota quota = entity_of(&rs.entries.at[i]);

        for (int32_t k = 0; k < rs.entries.at[i].values.len; k++) {
            quota.key = rs.entries.at[i].values.at[k].key;
            quota.value = rs.entries.at[i].values.at[k].value;
            quota.item.name = spec_quota_name(c->arena, &quota);
            SPEC_ADD(c->arena, live->quotas, quota);
        }
    }
    SPEC_SORT(live->quotas);
    return check_memory(c);
}
