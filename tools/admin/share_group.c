/* tools/admin/share_group.c: DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets for one group.
 *
 * The coordinator refuses changes while the group has members, so nothing is reset under a running worker.
 */
#include "tools/admin/share_group.h"

#include "protocol/queue_reset.h"
#include "schema/alter_share_group_offsets.h"
#include "schema/delete_share_group_offsets.h"
#include "tools/admin/cluster.h"
#include "tools/admin/configs.h"
#include "tools/client/group_session.h"

int share_group_connect(struct cli *c)
{
    CLI_TRY(c->client != NULL ? CLI_OK : cli_connect(c));
    if (client_version(c->client, CLIENT_ANY_BROKER, API_SHARE_FETCH) < 0) {
        return cli_fail(c, CLI_REFUSED,
                        "the broker has no share groups; upgrade it (Kafka has them from 4.2 on)");
    }
    return CLI_OK;
}

int share_group_check_name(struct cli *c, struct bytes group)
{
    struct group_view v;
    int exit = group_view_one(c, group, GROUP_VIEW_QUIET, &v);

    if (exit == CLI_OK && v.groups[0].type != GROUP_SHARE) {
        return cli_fail(c, CLI_REFUSED, "%.*s is a %s group; give the share group another name",
                        BYTES_ARG(group), group_type_name(v.groups[0].type));
    }
    return exit == CLI_NOT_FOUND ? CLI_OK : exit;
}

int share_group_from(const struct cli *c, bool *from_end)
{
    struct bytes from = cli_value(c, CLI_OPT_FROM);

    *from_end = bytes_equal(from, BYTES("end"));
    if (from.at == NULL || *from_end || bytes_equal(from, BYTES("start"))) {
        return CLI_OK;
    }
    return cli_fail(
        c, CLI_USAGE,
        "--from %.*s: expected start or end; 'weir group seek' moves a group to any other position",
        BYTES_ARG(from));
}

/* ---- describing ---- */

static enum err describe_once(struct cli *c, struct bytes group, int32_t records_max,
                              struct describe_share_group_offsets_response_group *out)
{
    struct describe_share_group_offsets_request rq;
    struct describe_share_group_offsets_request_group requested = {.group_id = group,
                                                                   .topics = {NULL, -1}};
    struct describe_share_group_offsets_response rs;
    struct client_call call = {
        .api = API_DESCRIBE_SHARE_GROUP_OFFSETS, .request = &rq, .response = &rs};
    struct metadata_response brokers;

    describe_share_group_offsets_request_init(&rq);
    rq.groups = (struct describe_share_group_offsets_request_groups){&requested, 1};
    rq.weir_records_max = records_max;
    TRY(client_metadata(c->client, c->arena, &BYTES_NULL, 0, &brokers));
    TRY(group_coordinator(c->client, c->arena, group, &call.broker));
    TRY(client_do(c->client, &call, c->arena));
    if (rs.groups.len != 1) {
        return fail(ERR_MALFORMED, "the response has %d groups instead of one", rs.groups.len);
    }
    *out = rs.groups.at[0];
    return OK;
}

static bool is_retriable(enum kafka_error e)
{
    return e != KAFKA_NONE && e != KAFKA_UNKNOWN_TOPIC_OR_PARTITION &&
           e != KAFKA_UNKNOWN_TOPIC_ID && kafka_error_info(e)->retriable;
}

static bool
has_retriable_partition(const struct describe_share_group_offsets_response_topics *topics)
{
    for (int32_t i = 0; i < topics->len; i++) {
        for (int32_t k = 0; k < topics->at[i].partitions.len; k++) {
            if (is_retriable(topics->at[i].partitions.at[k].error_code)) {
                return true;
            }
        }
    }
    return false;
}

enum err share_group_describe(struct cli *c, struct bytes group, int32_t records_max,
                              struct describe_share_group_offsets_response_topics *out)
{
    struct describe_share_group_offsets_response_group g = {0};
    struct client_retry retry = {0};
    enum err e;

    do {
        e = describe_once(c, group, records_max, &g);
    } while (((e == ERR_CLOSED || (e == OK && is_retriable(g.error_code))) &&
              client_retry(c->client, &retry)) ||
             (e == OK && has_retriable_partition(&g.topics) && client_settle(c->client)));
    TRY(e);
    *out = g.topics;
    return g.error_code == KAFKA_NONE || g.error_code == KAFKA_GROUP_ID_NOT_FOUND
               ? OK
               : client_refused(c->client, "cannot read the group's offsets", g.error_code,
                                g.error_message);
}

bool share_group_has_topic(const struct describe_share_group_offsets_response_topics *topics,
                           struct bytes topic)
{
    for (int32_t i = 0; i < topics->len; i++) {
        if (bytes_equal(topics->at[i].topic_name, topic)) {
            return true;
        }
    }
    return false;
}

bool share_group_has_started(const struct describe_share_group_offsets_response_topic *topic,
                             enum kafka_error *error)
{
    *error = KAFKA_NONE;
    for (int32_t i = 0; i < topic->partitions.len; i++) {
        if (topic->partitions.at[i].error_code != KAFKA_NONE) {
            *error = topic->partitions.at[i].error_code;
        } else if (topic->partitions.at[i].start_offset >= 0) {
            return true;
        }
    }
    return false;
}

enum kafka_error
share_group_start(const struct describe_share_group_offsets_response_topics *topics,
                  struct bytes topic, int32_t partition, int64_t *out)
{
    *out = -1;
    for (int32_t i = 0; i < topics->len; i++) {
        for (int32_t k = 0;
             bytes_equal(topics->at[i].topic_name, topic) && k < topics->at[i].partitions.len;
             k++) {
            const struct describe_share_group_offsets_response_partition *p =
                &topics->at[i].partitions.at[k];
            if (p->partition_index == partition) {
                *out = p->start_offset;
                return p->error_code;
            }
        }
    }
    return KAFKA_NONE;
}

/* ---- settings ---- */

static bool is_replaced(struct incremental_alter_configs_request_configs replaced,
                        struct bytes name)
{
    for (int32_t i = 0; i < replaced.len; i++) {
        if (bytes_equal(replaced.at[i].name, name)) {
            return true;
        }
    }
    return false;
}

void share_group_warn_inherited(struct cli *c, struct bytes group,
                                struct incremental_alter_configs_request_configs replaced)
{
    struct configs_target target = {CONFIGS_GROUP, group, CLIENT_ANY_BROKER};
    struct describe_share_group_offsets_response_topics known;
    struct describe_configs_response_configs now;
    bool has_warned = false;

    if (share_group_describe(c, group, -1, &known) != OK || known.len > 0 ||
        configs_read(c, &target, &now) != OK) {
        return;
    }
    for (const struct describe_configs_response_config *s = now.at; s < now.at + now.len; s++) {
        if (s->config_source != CONFIGS_FROM_GROUP || s->read_only ||
            is_replaced(replaced, s->name)) {
            continue;
        }
        if (!has_warned) {
            cli_note(c, "warning: the new queue %.*s inherits settings that its name already had:",
                     BYTES_ARG(group));
        }
        has_warned = true;
        (void)fprintf(cli_err(c), "    %.*s=%.*s\n", BYTES_ARG(cli_plain(c->arena, s->name)),
                      BYTES_ARG(cli_plain(c->arena, s->value)));
    }
    if (has_warned) {
        (void)fprintf(cli_err(c), "  remove one with: weir config unset --group %.*s KEY\n",
                      BYTES_ARG(cli_plain(c->arena, cli_quoted(c->arena, group))));
    }
}

int share_group_prefer_start(struct cli *c, struct bytes group,
                             const struct metadata_response_topic *topic)
{
    struct configs_target target = {CONFIGS_GROUP, group, CLIENT_ANY_BROKER};
    struct incremental_alter_configs_request_config change = {.name = SHARE_OFFSET_RESET,
                                                              .value = BYTES("earliest")};
    const struct incremental_alter_configs_request_configs changes = {&change, 1};
    struct describe_share_group_offsets_response_topics known;
    struct describe_configs_response_config reset;

    if (share_group_describe(c, group, -1, &known) != OK ||
        share_group_has_topic(&known, topic->name)) {
        return CLI_OK; /* any error will recur, and be reported, when the worker joins */
    }
    CLI_TRY(share_group_check_name(c, group));
    bool readable = configs_find(c, &target, SHARE_OFFSET_RESET, &reset) == OK;
    if (readable && reset.config_source == CONFIGS_FROM_GROUP) {
        change.value = reset.value; /* another worker may have set it just now */
        configs_await(c, &target, &changes);
        return CLI_OK;
    }
    if (readable && known.len == 0) {
        const int status = configs_alter(c, &target, changes);

        if (status == CLI_OK) {
            cli_note(c, "%.*s is a new share group; it starts at the oldest record",
                     BYTES_ARG(group));
        }
        /* After any error but a denial the setting may be stored, so it is unknown where the group would start. */
        if (status != CLI_DENIED) {
            return status;
        }
    }
    cli_note(
        c,
        "%.*s has not read %.*s before, so by default it gets only records produced from now on\n"
        "  for older ones, stop its workers and run: weir group seek %.*s --topic %.*s --to start",
        BYTES_ARG(group), BYTES_ARG(topic->name), BYTES_ARG(cli_quoted(c->arena, group)),
        BYTES_ARG(topic->name));
    return CLI_OK;
}

bool share_topic_may_be_queue(struct cli *c, struct bytes topic)
{
    struct configs_target target = {CONFIGS_TOPIC, topic, CLIENT_ANY_BROKER};
    struct describe_configs_response_config queue;

    return configs_find(c, &target, SHARE_QUEUE_TOPIC, &queue) != OK ||
           bytes_equal_ignoring_case(queue.value, BYTES("true"));
}

/* ---- changing offsets ---- */

/* Stores the error in the matching moves. A null topic or a negative partition matches all. */
static void note(struct group_plan *p, struct bytes topic, int32_t partition,
                 enum kafka_error error)
{
    for (int32_t i = 0; i < p->count && error != KAFKA_NONE; i++) {
        struct group_move *m = &p->moves[i];
        if ((topic.at == NULL || bytes_equal(m->topic, topic)) &&
            (partition < 0 || m->partition == partition)) {
            m->error = error;
        }
    }
}

static struct alter_share_group_offsets_request_topics targets_of(struct arena *arena,
                                                                  const struct group_plan *p)
{
    struct alter_share_group_offsets_request_topics topics =
        alter_share_group_offsets_request_topics_new(arena, p->count);
    struct alter_share_group_offsets_request_partitions all =
        alter_share_group_offsets_request_partitions_new(arena, p->count);

    topics.len = all.len = 0;
    for (int32_t i = 0; i < p->count && !arena->exhausted; i++) {
        const struct group_move *m = &p->moves[i];
        if (m->to < 0) {
            continue;
        }
        if (topics.len == 0 || !bytes_equal(topics.at[topics.len - 1].topic_name, m->topic)) {
            topics.at[topics.len].topic_name = m->topic;
            topics.at[topics.len++].partitions.at = &all.at[all.len];
        }
        topics.at[topics.len - 1].partitions.len++;
        all.at[all.len].partition_index = m->partition;
        all.at[all.len++].start_offset = m->to;
    }
    return topics;
}

enum err share_plan_alter(struct cli *c, struct group_plan *p)
{
    struct alter_share_group_offsets_request rq = {.group_id = p->group,
                                                   .topics = targets_of(c->arena, p),
                                                   .weir_keeps_state = p->keeps_state,
                                                   .weir_scheduled = p->purges ? QUEUE_RESET_DROP
                                                                               : QUEUE_RESET_KEEP};
    struct alter_share_group_offsets_response rs;
    struct client_call call = {.broker = p->coordinator,
                               .api = API_ALTER_SHARE_GROUP_OFFSETS,
                               .request = &rq,
                               .response = &rs};

    if (rq.topics.len == 0) {
        return c->arena->exhausted ? fail(ERR_NOMEM, "out of memory for a request") : OK;
    }
    TRY(client_do(c->client, &call, c->arena));
    note(p, BYTES_NULL, -1, rs.error_code);
    for (int32_t i = 0; i < rs.responses.len; i++) {
        const struct alter_share_group_offsets_response_topic *t = &rs.responses.at[i];
        for (int32_t k = 0; k < t->partitions.len; k++) {
            note(p, t->topic_name, t->partitions.at[k].partition_index,
                 t->partitions.at[k].error_code);
        }
    }
    return OK;
}

enum err share_plan_delete(struct cli *c, struct group_plan *p)
{
    struct delete_share_group_offsets_request rq = {
        .group_id = p->group,
        .topics = delete_share_group_offsets_request_topics_new(c->arena, p->count)};
    struct delete_share_group_offsets_response rs;
    struct client_call call = {.broker = p->coordinator,
                               .api = API_DELETE_SHARE_GROUP_OFFSETS,
                               .request = &rq,
                               .response = &rs};
    bool kept = false, exists = false;

    if (c->arena->exhausted) {
        return fail(ERR_NOMEM, "out of memory for a request");
    }
    rq.topics.len = 0;
    for (int32_t i = 0; i < p->count; i++) {
        kept = kept || p->moves[i].to >= 0;
        exists = exists || p->moves[i].old >= 0;
        if (i + 1 == p->count || !bytes_equal(p->moves[i + 1].topic, p->moves[i].topic)) {
            rq.topics.at[rq.topics.len].topic_name = p->moves[i].topic;
            rq.topics.len += exists && !kept;
            kept = exists = false;
        }
    }
    if (rq.topics.len == 0) {
        return OK;
    }
    TRY(client_do(c->client, &call, c->arena));
    p->refusal = rs.error_message;
    note(p, BYTES_NULL, -1, rs.error_code);
    for (int32_t i = 0; i < rs.responses.len; i++) {
        note(p, rs.responses.at[i].topic_name, -1, rs.responses.at[i].error_code);
    }
    return OK;
}

int share_plan_apply(struct cli *c, struct group_plan *p)
{
    enum err e = group_find_coordinator(c, p->group, &p->coordinator);

    p->share = true;
    e = e == OK ? group_plan_apply(c, p) : e;
    if (e != OK) {
        return cli_fail_err(c, e, cli_cstr(c->arena, p->group));
    }
    for (int32_t i = 0; i < p->count; i++) {
        CLI_TRY(cli_check_kafka(c, p->group, p->moves[i].error, BYTES_NULL));
    }
    return CLI_OK;
}

int share_plan_start(struct cli *c, struct bytes name, bool from_end, struct group_plan *plan,
                     struct describe_share_group_offsets_response_topics *known)
{
    struct metadata_response_topic topic;

    plan->keeps_state = true; /* another command may start the group first */
    CLI_TRY(cluster_topic(c, c->arena, name, &topic));
    struct cluster_offset *at =
        cluster_offsets_of(c->arena, &topic, from_end ? CLUSTER_OFFSET_END : CLUSTER_OFFSET_START);
    enum err e = at == NULL ? fail(ERR_NOMEM, "out of memory")
                            : share_group_describe(c, plan->group, 0, known);
    if (e == OK && share_group_has_topic(known, topic.name)) {
        return CLI_OK;
    }
    e = e == OK ? cluster_offsets(c->client, c->arena, at, topic.partitions.len, CLUSTER_READ_ALL)
                : e;
    for (int32_t i = 0; e == OK && i < topic.partitions.len; i++) {
        CLI_TRY(cli_check_kafka(c, topic.name, at[i].error, BYTES_NULL));
        e = group_plan_add(
            c->arena, plan,
            &(struct group_move){
                .topic = topic.name, .partition = at[i].partition, .old = -1, .to = at[i].offset});
    }
    return e == OK ? CLI_OK : cli_fail_err(c, e, cli_cstr(c->arena, plan->group));
}
