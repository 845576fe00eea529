/* tools/commands/cmd_topic.c: topics: list, create, add partitions.
 *
 * WHY      What people do first and most often; one request for all topics named.
 * FAILURE  Each topic fails for itself with a line on standard error; the exit code tells whether all or some did.
 */
#include "tools/cli/cli_internal.h"

#include "broker/config/config_value.h"
#include "protocol/first_offsets.h"
#include "schema/create_partitions.h"
#include "schema/create_topics.h"
#include "tools/admin/cluster.h"
#include "tools/admin/cluster_sizes.h"
#include "tools/admin/configs.h"
#include "tools/admin/moves.h"
#include "tools/admin/nodes.h"
#include "tools/admin/topic_kind.h"
#include "tools/cli/cli_page.h"
#include "tools/cli/cli_pattern.h"

#include <stdlib.h>

static int32_t timeout_ms(const struct cli *c)
{
    return (int32_t)MIN(client_timeout_ms(c->client), INT32_MAX);
}

/* ---- list ---- */

static bool is_wanted(struct cli *c, const struct metadata_response_topic *t)
{
    return cli_arguments_match(c, t->name) && (!t->is_internal || cli_has(c, CLI_OPT_INTERNAL));
}

static int by_name(const void *a, const void *b)
{
    const struct metadata_response_topic *x = a, *y = b;

    return bytes_compare(x->name, y->name);
}

/* Leaves the topics to print, by name. */
static void keep_listed(struct cli *c, struct metadata_response *m)
{
    struct cli_page *page = cli_page_of(c);
    int32_t kept = 0;

    page = page != NULL && page->sort.len == 0 ? page : NULL; /* the API sorts all rows */
    for (int32_t i = 0; i < m->topics.len; i++) {
        const struct metadata_response_topic *t = &m->topics.at[i];

        if (is_wanted(c, t) && (page == NULL || cli_text_contains(t->name, page->search))) {
            m->topics.at[kept++] = *t;
        }
    }
    struct cli_page_range range = cli_page_cut(page, kept);
    if (kept > 0) {
        qsort(m->topics.at, (size_t)kept, sizeof(*m->topics.at), by_name);
        m->topics.at += range.first;
    }
    m->topics.len = range.count;
}

/* Brokers that are down are missing from the metadata, and so are the sizes of their replicas. */
static bool has_absent_replica(const struct metadata_response *m,
                               const struct metadata_response_topic *t)
{
    for (int32_t i = 0; i < t->partitions.len; i++) {
        const struct int32_array *replicas = &t->partitions.at[i].replica_nodes;
        int32_t present = 0;

        for (int32_t b = 0; b < m->brokers.len; b++) {
            present += numbers_have(replicas, m->brokers.at[b].node_id);
        }
        if (present < replicas->len) {
            return true;
        }
    }
    return false;
}

static void warn_of_conditions(struct cli *c, const struct metadata_response *m,
                               const struct topic_kind *kinds)
{
    enum { WARNINGS_MAX = 5 };
    int count = 0;

    for (int32_t i = 0; i < m->topics.len; i++) {
        if (kinds[i].facts.is_known && kinds[i].condition >= TOPIC_UNKNOWN &&
            count++ < WARNINGS_MAX) {
            cli_note(c, "warning: %.*s: %.*s", BYTES_ARG(m->topics.at[i].name),
                     BYTES_ARG(kinds[i].problem));
        }
    }
    if (count > WARNINGS_MAX) {
        cli_note(c, "warning: %d topics have such problems; see 'weir cluster health'", count);
    }
}

int command_topic_list(struct cli *c)
{
    static const struct cli_column columns[] = {{"TOPIC", "topic", CLI_TEXT},
                                                {"PARTITIONS", "partitions", CLI_NUMBER},
                                                {"REPLICAS", "replicas", CLI_NUMBER},
                                                {"ID", "id", CLI_TEXT},
                                                {"SIZE", "bytes", CLI_SIZE},
                                                {"DELETES-IN", "next_deletion_ms", CLI_DURATION},
                                                {"DELETE-REASON", "next_deletion_by", CLI_TEXT},
                                                {"KIND", "kind", CLI_TEXT},
                                                {"REMOTE-SIZE", "remote_bytes", CLI_SIZE}};
    struct metadata_response m;
    char id[UUID_TEXT_BYTES + 1];

    CLI_TRY(cli_connect(c));
    CLI_TRY(cluster_topics(c, c->arena, NULL, 0, &m));
    keep_listed(c, &m);
    struct cluster_sizes sizes =
        c->format == CLI_NAME ? (struct cluster_sizes){0} : cluster_sizes(c, &m);
    const struct topic_kind *kinds = c->format == CLI_NAME
                                         ? ARENA_ARRAY(c->arena, struct topic_kind, m.topics.len)
                                         : topic_kinds_load(c, &m, false);
    if (kinds == NULL) {
        return cli_no_memory(c);
    }
    int unknown = 0;
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    for (int32_t i = 0; i < m.topics.len; i++) {
        const struct metadata_response_topic *topic = &m.topics.at[i];
        cli_cell(t, topic->name);
        cli_cell_number(t, topic->partitions.len);
        cli_cell_number(t, cluster_replicas(topic));
        uuid_text(topic->topic_id, id);
        cli_cell(t, uuid_is_zero(topic->topic_id) ? BYTES_NULL : bytes_of(id));
        int64_t bytes = has_absent_replica(&m, topic) ? -1 : cluster_sizes_of(&sizes, topic->name);
        unknown += bytes < 0;
        if (bytes >= 0) {
            cli_cell_number(t, bytes);
        } else {
            cli_cell_none(t);
        }
        cluster_next_deletion_cells(t, cluster_next_deletion(&sizes, topic->name, -1));
        cli_cell(t, topic_kind_text(c->arena, &kinds[i]));
        cli_cell_known(t, kinds[i].remote_bytes);
    }
    int exit = cli_table_end(t);
    warn_of_conditions(c, &m, kinds);
    if (unknown > 0 && c->format != CLI_NAME) {
        cli_note(c,
                 "the size of %d topic%s is unknown: a broker is down, or this user may not "
                 "describe the cluster",
                 unknown, unknown == 1 ? "" : "s");
    }
    return exit;
}

/* ---- create ---- */

int topic_setting(struct cli *c, struct bytes text, struct bytes *name, struct bytes *value)
{
    ptrdiff_t equals = bytes_find(text, '=');

    if (equals <= 0) {
        return cli_fail(c, CLI_USAGE, "-c %.*s: expected KEY=VALUE", BYTES_ARG(text));
    }
    *name = bytes_slice(text, 0, (size_t)equals);
    *value = bytes_slice(text, (size_t)equals + 1, text.len);
    enum topic_config_key key = topic_config_find(*name);
    if (key != TOPIC_CONFIG_KEY_COUNT) {
        *value = config_without_units(topic_config_info(key), *value, c->arena);
    }
    return CLI_OK;
}

static int take_configs(struct cli *c, struct create_topics_request_configs *out)
{
    struct bytes text;
    int32_t count = 0;

    while (cli_value_at(c, CLI_OPT_CONFIG, count, &text)) {
        count++;
    }
    *out = create_topics_request_configs_new(c->arena, count);
    for (int32_t i = 0; i < out->len; i++) {
        (void)cli_value_at(c, CLI_OPT_CONFIG, i, &text);
        CLI_TRY(topic_setting(c, text, &out->at[i].name, &out->at[i].value));
    }
    return CLI_OK;
}

static bool has_config(const struct create_topics_request_configs *configs, struct bytes name)
{
    for (int32_t i = 0; i < configs->len; i++) {
        if (bytes_equal(configs->at[i].name, name)) {
            return true;
        }
    }
    return false;
}

/* The lists of throttled replicas belong to a reassignment of the original, and a replay belongs to its failover. */
static bool is_copied(const struct describe_configs_response_config *config)
{
    return config->config_source == CONFIGS_FROM_TOPIC && config->value.at != NULL &&
           !bytes_equal(config->name, BYTES(FIRST_OFFSET_SETTING)) &&
           !bytes_equal(config->name, BYTES("leader.replication.throttled.replicas")) &&
           !bytes_equal(config->name, BYTES("follower.replication.throttled.replicas"));
}

/* --like: fills in what the other options have left open. */
static int copy_settings(struct cli *c, struct create_topics_request_topic *to)
{
    struct configs_target target = {CONFIGS_TOPIC, cli_value(c, CLI_OPT_LIKE), CLIENT_ANY_BROKER};
    struct describe_configs_response_configs configs = {0};
    struct metadata_response_topic original = {0};

    CLI_TRY(cluster_topic(c, c->arena, target.name, &original));
    CLI_TRY(configs_describe(c, &target, &configs));
    const struct create_topics_request_configs given = to->configs;
    to->configs = create_topics_request_configs_new(c->arena, given.len + configs.len);
    if (c->arena->exhausted) {
        return cli_no_memory(c);
    }
    for (to->configs.len = 0; to->configs.len < given.len; to->configs.len++) {
        to->configs.at[to->configs.len] = given.at[to->configs.len];
    }
    for (int32_t i = 0; i < configs.len; i++) {
        if (is_copied(&configs.at[i]) && !has_config(&given, configs.at[i].name)) {
            to->configs.at[to->configs.len].name = configs.at[i].name;
            to->configs.at[to->configs.len++].value = configs.at[i].value;
        }
    }
    if (!cli_has(c, CLI_OPT_PARTITIONS)) {
        to->num_partitions = original.partitions.len;
    }
    if (!cli_has(c, CLI_OPT_REPLICAS)) {
        to->replication_factor = (int16_t)moves_target_factor(c, &original);
    }
    return CLI_OK;
}

static int make_create(struct cli *c, struct create_topics_request *rq)
{
    int64_t partitions, replicas;

    if (!cli_number(c, CLI_OPT_PARTITIONS, -1, &partitions) ||
        !cli_number(c, CLI_OPT_REPLICAS, -1, &replicas)) {
        return CLI_USAGE;
    }
    if (partitions > INT32_MAX || partitions < INT32_MIN || replicas > INT16_MAX ||
        replicas < INT16_MIN) {
        return cli_fail(c, CLI_USAGE, "the number of partitions or replicas is out of range");
    }
    struct create_topics_request_topic topic = {.num_partitions = (int32_t)partitions,
                                                .replication_factor = (int16_t)replicas};
    int exit = take_configs(c, &topic.configs);
    exit = exit == CLI_OK && cli_has(c, CLI_OPT_LIKE) ? copy_settings(c, &topic) : exit;
    create_topics_request_init(rq);
    rq->timeout_ms = timeout_ms(c);
    rq->validate_only = cli_has(c, CLI_OPT_DRY_RUN);
    rq->topics = create_topics_request_topics_new(c->arena, c->argument_count);
    for (int32_t i = 0; i < rq->topics.len; i++) {
        topic.name = c->arguments[i];
        rq->topics.at[i] = topic;
    }
    return exit;
}

static void print_created(struct cli *c, struct cli_table *t,
                          const struct create_topics_response_topic *topic)
{
    char id[UUID_TEXT_BYTES + 1];

    uuid_text(topic->topic_id, id);
    cli_cell(t, topic->name);
    cli_cell(t, topic->error_code != KAFKA_NONE ? BYTES("exists")
                : cli_has(c, CLI_OPT_DRY_RUN)   ? BYTES("would be created")
                                                : BYTES("created"));
    if (topic->error_code != KAFKA_NONE || topic->num_partitions < 0) {
        cli_cell_none(t);
        cli_cell_none(t);
    } else {
        cli_cell_number(t, topic->num_partitions);
        cli_cell_number(t, topic->replication_factor);
    }
    cli_cell(t, uuid_is_zero(topic->topic_id) ? BYTES_NULL : bytes_of(id));
}

int command_topic_create(struct cli *c)
{
    static const struct cli_column columns[] = {{"TOPIC", "topic", CLI_TEXT},
                                                {"RESULT", "result", CLI_TEXT},
                                                {"PARTITIONS", "partitions", CLI_NUMBER},
                                                {"REPLICAS", "replicas", CLI_NUMBER},
                                                {"ID", "id", CLI_TEXT}};
    struct create_topics_request rq;
    struct create_topics_response rs;
    int exit = cli_connect(c), failed = 0;

    exit = exit == CLI_OK ? make_create(c, &rq) : exit;
    if (exit != CLI_OK) {
        return exit;
    }
    CLI_TRY(cli_call(c, API_CREATE_TOPICS, &rq, &rs, "create"));
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    for (int32_t i = 0; i < rs.topics.len; i++) {
        const struct create_topics_response_topic *topic = &rs.topics.at[i];
        bool existed =
            topic->error_code == KAFKA_TOPIC_ALREADY_EXISTS && cli_has(c, CLI_OPT_IF_NOT_EXISTS);
        if (topic->error_code != KAFKA_NONE && !existed) {
            exit = cli_fail_kafka(c, topic->name, topic->error_code, topic->error_message);
            failed++;
        } else {
            print_created(c, t, topic);
            cluster_warn_unreplicated(c, topic->name, existed ? -1 : topic->replication_factor);
        }
    }
    return cli_table_end_partly(t, rs.topics.len - failed, failed, exit);
}

/* ---- add-partitions ---- */

int command_topic_add_partitions(struct cli *c)
{
    static const struct cli_column columns[] = {{"TOPIC", "topic", CLI_TEXT},
                                                {"RESULT", "result", CLI_TEXT},
                                                {"PARTITIONS", "partitions", CLI_NUMBER}};
    struct create_partitions_request rq;
    struct create_partitions_response rs;
    struct client_call call = {
        .broker = CLIENT_ANY_BROKER, .api = API_CREATE_PARTITIONS, .request = &rq, .response = &rs};
    int64_t count;

    if (bytes_to_i64(c->arguments[1], &count) != OK || count < 1 || count > INT32_MAX) {
        return cli_fail(c, CLI_USAGE, "'%.*s' is not a valid number of partitions",
                        BYTES_ARG(c->arguments[1]));
    }
    CLI_TRY(cli_connect(c));
    create_partitions_request_init(&rq);
    rq.timeout_ms = timeout_ms(c);
    rq.validate_only = cli_has(c, CLI_OPT_DRY_RUN);
    rq.topics = create_partitions_request_topics_new(c->arena, 1);
    if (rq.topics.len == 1) {
        rq.topics.at[0].name = c->arguments[0];
        rq.topics.at[0].count = (int32_t)count;
        rq.topics.at[0].assignments.len = -1;
    }
    enum err e = client_do(c->client, &call, c->arena);
    if (e != OK || rs.results.len != 1) {
        return cli_fail_err(c, e == OK ? ERR_MALFORMED : e, "add-partitions");
    }
    CLI_TRY(cli_check_kafka(c, c->arguments[0], rs.results.at[0].error_code,
                            rs.results.at[0].error_message));
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    cli_cell(t, c->arguments[0]);
    cli_cell(t, rq.validate_only ? BYTES("would grow") : BYTES("grown"));
    cli_cell_number(t, count);
    return cli_table_end(t);
}
