/* tools/commands/cmd_link_create.c: `weir link create` and `weir link alter`.
 *
 * Both let a broker log in at the source before they store an address or a login, so that a mistake is reported at once.
 */
#include "tools/cli/cli_internal.h"

#include "tools/cli/client_settings.h"
#include "tools/links/link_json.h"
#include "tools/links/link_options.h"

/* ---- the dry run ---- */

static void print_step(struct cli *c, const struct plan_link_response_step *step)
{
    (void)printf("%.*s: ", BYTES_ARG(cli_plain(c->arena, step->name)));
    if (step->failure.len > 0) {
        (void)printf("failed: %.*s\n", BYTES_ARG(cli_plain(c->arena, step->failure)));
    } else if (step->count < 0) {
        (void)puts("not counted");
    } else {
        (void)printf("%" PRId64 "\n", step->count);
    }
    for (int32_t i = 0; i < step->notes.len; i++) {
        (void)printf("  %.*s\n", BYTES_ARG(cli_plain(c->arena, step->notes.at[i])));
    }
}

static int64_t sum_of(int64_t a, int64_t b)
{
    return a < 0 || b < 0 ? -1 : a + MIN(b, INT64_MAX - a);
}

static void add_topic_row(struct cli_table *t, const struct plan_link_response_topic *topic)
{
    cli_cell(t, topic->name);
    cli_cell_number(t, topic->partition_count);
    cli_cell_known(t, topic->replication_factor);
    cli_cell_known(t, topic->records);
    cli_cell_known(t, topic->size_bytes);
    link_cell_text(t, topic->problem);
}

static int print_plan_table(struct cli *c, const struct plan_link_response *plan)
{
    static const struct cli_column columns[] = {
        {"TOPIC", "topic", CLI_TEXT},         {"PARTITIONS", "partitions", CLI_NUMBER},
        {"REPLICAS", "replicas", CLI_NUMBER}, {"RECORDS", "records", CLI_NUMBER},
        {"SIZE", "bytes", CLI_SIZE},          {"PROBLEM", "problem", CLI_TEXT}};
    struct plan_link_response_topic total = {.name = BYTES("(total)"), .replication_factor = -1};
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    for (int32_t i = 0; i < plan->topics.len; i++) {
        const struct plan_link_response_topic *topic = &plan->topics.at[i];

        add_topic_row(t, topic);
        if (topic->problem.len == 0) {
            total.partition_count +=
                MIN(MAX(topic->partition_count, 0), INT32_MAX - total.partition_count);
            total.records = sum_of(total.records, topic->records);
            total.size_bytes = sum_of(total.size_bytes, topic->size_bytes);
        }
    }
    if (c->format != CLI_TABLE) {
        return cli_table_end(t);
    }
    add_topic_row(t, &total);
    int exit = cli_table_end(t);
    (void)putchar('\n');
    for (int32_t i = 0; i < plan->steps.len; i++) {
        print_step(c, &plan->steps.at[i]);
    }
    return exit;
}

static int print_plan(struct cli *c, const struct plan_link_response *plan)
{
    int32_t problems = 0;
    int exit = CLI_OK;

    if (c->format == CLI_JSON || c->format == CLI_JSONL) {
        link_json_print_plan(cli_out(c), plan);
    } else {
        exit = print_plan_table(c, plan);
    }
    for (int32_t i = 0; i < plan->topics.len; i++) {
        problems += plan->topics.at[i].problem.len > 0;
    }
    for (int32_t i = 0; i < plan->steps.len; i++) {
        problems += plan->steps.at[i].failure.len > 0;
    }
    (void)fflush(cli_out(c));
    if (plan->topics.len == 0) {
        cli_note(c, "warning: the source has no topic that the link selects and may describe");
    }
    return problems == 0 ? cli_fail(c, exit, "dry run: nothing was changed")
                         : cli_fail(c, CLI_CHECK,
                                    "dry run: %d of these topics and steps would fail", problems);
}

/* ---- the commands ---- */

static int print_result(struct cli *c, const char *result)
{
    static const struct cli_column columns[] = {{"LINK", "link", CLI_TEXT},
                                                {"RESULT", "result", CLI_TEXT}};
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    cli_cell(t, c->arguments[0]);
    cli_cell(t, bytes_of(result));
    return cli_table_end(t);
}

/* Two clusters can have the same id, as containers often do, so an id alone is no proof. */
static int check_is_another_cluster(struct cli *c, struct bytes address, struct bytes source_id)
{
    struct bytes own_id = BYTES_NULL;

    CLI_TRY(link_cluster_id(c, &own_id));
    if (!bytes_equal(own_id, source_id)) {
        return CLI_OK;
    }
    if (c->embedding == NULL && bytes_equal(address, cli_bootstrap(c))) {
        return cli_fail(
            c, CLI_USAGE,
            "--source is this cluster; name the cluster that receives the copy with -b");
    }
    cli_note(c, "warning: the source has this cluster's id; check that it is another cluster");
    return CLI_OK;
}

static void warn_of_single_replicas(struct cli *c, const struct plan_link_response *plan)
{
    const struct bytes none = BYTES_NULL;
    struct metadata_response m;

    if (plan->single_replica_topics > 0 &&
        client_metadata(c->client, c->arena, &none, 0, &m) == OK && m.brokers.len > 1) {
        cli_note(c,
                 "warning: %d of the mirrors get only one replica, as on the source, so one lost "
                 "disk loses their records; choose more with --replicas",
                 plan->single_replica_topics);
    }
}

int command_link_create(struct cli *c)
{
    const bool is_dry_run = cli_has(c, CLI_OPT_DRY_RUN);
    struct link_options o;
    struct plan_link_response plan;

    CLI_TRY(link_options_read(c, &o));
    if (o.link.bootstrap_servers.len == 0) {
        return cli_fail(c, CLI_USAGE, "name the cluster to copy from with --source HOST:PORT");
    }
    CLI_TRY(link_connect(c));
    if (link_exists(c)) {
        return cli_has(c, CLI_OPT_IF_NOT_EXISTS)
                   ? print_result(c, "exists")
                   : cli_fail(c, CLI_REFUSED,
                              "link %.*s already exists\n  change it with 'weir link alter'",
                              BYTES_ARG(o.link.name));
    }
    CLI_TRY(link_options_plan(c, &o, !is_dry_run, &plan));
    CLI_TRY(check_is_another_cluster(c, o.link.bootstrap_servers, plan.source_cluster_id));
    if (o.link.registry_url.at == NULL &&
        client_settings_get(&(struct cli){.settings = o.source_settings}, "schema.registry.url")
                .len > 0) {
        cli_note(c, "warning: schemas are copied only with --source-registry URL");
    }
    warn_of_single_replicas(c, &plan);
    if (is_dry_run) {
        return print_plan(c, &plan);
    }
    CLI_TRY(link_options_create(c, &o, plan.source_cluster_id));
    link_await(c);
    return print_result(c, "created");
}

static bool changes_something(const struct alter_link_request *rq)
{
    return rq->bootstrap_servers.at != NULL || rq->properties.at != NULL ||
           rq->registry_url.at != NULL || rq->topics.at != NULL || rq->excluded_topics.at != NULL ||
           rq->groups.at != NULL || rq->skipped_steps.len >= 0 || rq->replication_factor != 0 ||
           rq->rate_limit >= 0 || rq->take_ownership || rq->copy_secrets || rq->tiered != 0;
}

/* Tries a new address or login. */
static int check_connection(struct cli *c, const struct link_options *o)
{
    struct describe_links_response_link link;
    struct plan_link_response plan;
    struct link_options trial = *o;

    CLI_TRY(link_describe(c, c->arena, o->link.name, &link));
    if (o->link.bootstrap_servers.at == NULL && o->link.properties.at == NULL) {
        return CLI_OK;
    }
    if (o->link.properties.at == NULL && !bytes_equal(link.security, BYTES("PLAINTEXT"))) {
        return cli_fail(c, CLI_USAGE,
                        "a new --source needs --source-config again, so that the stored login is "
                        "never sent to another address");
    }
    if (o->link.bootstrap_servers.at == NULL) {
        trial.link.bootstrap_servers = link.bootstrap_servers;
    }
    CLI_TRY(link_options_plan(c, &trial, true, &plan));
    if (link.source_cluster_id.len > 0 &&
        !bytes_equal(plan.source_cluster_id, link.source_cluster_id)) {
        return cli_fail(c, CLI_REFUSED,
                        "%.*s is cluster %.*s, but the link copies cluster %.*s\n  create another "
                        "link for another cluster",
                        BYTES_ARG(trial.link.bootstrap_servers), BYTES_ARG(plan.source_cluster_id),
                        BYTES_ARG(link.source_cluster_id));
    }
    return CLI_OK;
}

int command_link_alter(struct cli *c)
{
    struct link_options o;

    CLI_TRY(link_options_read(c, &o));
    if (!changes_something(&o.link)) {
        return cli_fail(c, CLI_USAGE, "nothing to change; see 'weir help link alter'");
    }
    CLI_TRY(link_connect(c));
    CLI_TRY(link_options_check_level(c, &o));
    CLI_TRY(check_connection(c, &o));
    if (cli_has(c, CLI_OPT_DRY_RUN)) {
        return print_result(c, "would be altered");
    }
    if (o.link.bootstrap_servers.at != NULL && o.link.properties.at == NULL) {
        o.link.properties = BYTES("");
    }
    CLI_TRY(link_alter(c, &o.link));
    return print_result(c, "altered");
}
