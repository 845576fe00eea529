/* tools/commands/cmd_remote_restore.c: `weir remote restore`.
 *
 * ORDER  ACLs come before the topics that they protect, and offsets after the topics that they point into. Each step only adds what is
 *        missing, so the command can be interrupted and run again.
 * ALIVE  The clocks of two clusters may differ, so a heartbeat's age proves nothing. The command watches whether it changes.
 */
#include "tools/cli/cli_internal.h"

#include "base/hex.h"
#include "protocol/registry/schema_id_range.h"
#include "schema/restore_remote_topic.h"
#include "tools/admin/acls.h"
#include "tools/admin/cluster.h"
#include "tools/admin/remote_logs.h"
#include "tools/admin/remote_topics.h"
#include "tools/admin/restore_snapshot.h"

enum { HEARTBEAT_POLL_MS = 500, MS_PER_SECOND = 1000, READ_ONLY_VERSION = 1 };
enum { LOADING_US = 30 * 60 * US_PER_S, PROGRESS_US = 5 * US_PER_S, POLL_DIVISOR = 8 };

struct restore {
    struct cli *cli;
    struct list_remote_topics_response list;
    struct list_remote_topics_response_topic *chosen;
    int32_t count;
    int64_t replicas;
    uint32_t history;
    struct restore_report report;
    struct snapshot_findings snapshot; /* without --all, describes `checked_cluster` */
    struct bytes checked_cluster;
};

static bool is(const struct list_remote_topics_response_topic *t, const char *state)
{
    return bytes_equal(t->state, bytes_of(state));
}

/* ---- choosing the topics ---- */

static bool is_from(const struct restore *r, const struct list_remote_topics_response_topic *t)
{
    return !cli_has(r->cli, CLI_OPT_FROM) ||
           bytes_starts_with(t->cluster, cli_value(r->cli, CLI_OPT_FROM));
}

static bool is_restored(const struct list_remote_topics_response_topic *t)
{
    return is(t, "restored") || is(t, "read-only");
}

static bool is_unusable(const struct list_remote_topics_response_topic *t)
{
    return is(t, "local") || is(t, "taken") || is(t, "deleted");
}

static int choose_named(struct restore *r, struct bytes name)
{
    const struct list_remote_topics_response_topic *found = NULL, *unusable = NULL;

    for (int32_t i = 0; i < r->list.topics.len; i++) {
        const struct list_remote_topics_response_topic *t = &r->list.topics.at[i];

        if ((!bytes_equal(t->name, name) && !bytes_equal(t->folder, name)) || !is_from(r, t)) {
            continue;
        }
        if (is_unusable(t)) {
            unusable = t;
        } else if (found != NULL) {
            return cli_fail(r->cli, CLI_USAGE,
                            "the store has several topics named %.*s\n  name one by its FOLDER in "
                            "'weir remote list'",
                            BYTES_ARG(name));
        } else {
            found = t;
        }
    }
    if (found == NULL && unusable == NULL) {
        if (remote_topics_report_hidden(r->cli, &r->list) != CLI_OK) {
            return CLI_DENIED;
        }
        return cli_fail(r->cli, CLI_NOT_FOUND,
                        "the store has no topic %.*s\n  'weir remote list' shows its topics",
                        BYTES_ARG(name));
    }
    r->chosen[r->count++] =
        found != NULL ? *found : *unusable; /* the broker says why it cannot be restored */
    return CLI_OK;
}

static void mention_left_out(struct restore *r, const struct list_remote_topics_response_topic *t)
{
    if (is(t, "deleted") && is_from(r, t)) {
        cli_note(r->cli, "%.*s is left out, because it was deleted", BYTES_ARG(t->name));
    } else if (!is_unusable(t) && !is_restored(t)) {
        cli_note(r->cli, "%.*s is left out, because its cluster is %.*s", BYTES_ARG(t->name),
                 BYTES_ARG(t->cluster.len > 0 ? t->cluster : BYTES("unknown")));
    }
}

/* A cluster whose topics have a later owner still has its snapshots. */
static int choose_snapshot(struct restore *r, struct bytes *cluster)
{
    const bool has_from = cli_has(r->cli, CLI_OPT_FROM);

    for (int32_t i = 0; i < r->list.clusters.len; i++) {
        const struct bytes name = r->list.clusters.at[i].name;

        if (!has_from && !bytes_equal(name, *cluster)) {
            cli_note(r->cli, "the store also has snapshots of cluster %.*s; --from restores them",
                     BYTES_ARG(name));
        } else if (has_from && r->count == 0 &&
                   bytes_starts_with(name, cli_value(r->cli, CLI_OPT_FROM))) {
            if (cluster->len > 0) {
                return cli_fail(r->cli, CLI_USAGE, "--from matches both %.*s and %.*s",
                                BYTES_ARG(*cluster), BYTES_ARG(name));
            }
            *cluster = name;
        }
    }
    return has_from || cluster->len == 0 ? CLI_OK : restore_check_predecessor(r->cli, *cluster);
}

static int choose_all(struct restore *r, struct bytes *cluster)
{
    for (int32_t i = 0; i < r->list.topics.len; i++) {
        const struct list_remote_topics_response_topic *t = &r->list.topics.at[i];

        if (is_unusable(t) || !is_from(r, t)) {
            mention_left_out(r, t);
            continue;
        }
        if (cluster->len > 0 && t->cluster.len > 0 && !bytes_equal(*cluster, t->cluster)) {
            return cli_fail(r->cli, CLI_USAGE,
                            "the store has topics of several clusters, such as %.*s and %.*s\n  "
                            "choose one with --from",
                            BYTES_ARG(*cluster), BYTES_ARG(t->cluster));
        }
        *cluster = t->cluster.len > 0 ? t->cluster : *cluster;
        r->chosen[r->count++] = *t;
    }
    if (r->count == 0 && remote_topics_report_hidden(r->cli, &r->list) != CLI_OK) {
        return CLI_DENIED;
    }
    CLI_TRY(choose_snapshot(r, cluster));
    return r->count > 0 || cluster->len > 0
               ? CLI_OK
               : cli_fail(r->cli, CLI_NOT_FOUND,
                          "the store has no topic to restore\n  see 'weir remote list', "
                          "and compare weir.remote.url with the old cluster's");
}

/* ---- is the other cluster gone? ---- */

/* An older broker reports only alive_ms. */
static int await_expiry(struct cli *c, const struct list_remote_topics_response_cluster *first)
{
    int64_t wait_ms = MAX(first->watch_ms, first->alive_ms);
    uint64_t until_us = env_now_us(c->env) + (uint64_t)wait_ms * US_PER_MS;
    struct list_remote_topics_response list;

    (void)fprintf(cli_err(c),
                  "watching the heartbeat of cluster %.*s for %" PRId64
                  " s to be sure that it has stopped (--force skips this)\n",
                  BYTES_ARG(first->name), (wait_ms + MS_PER_SECOND - 1) / MS_PER_SECOND);
    for (bool is_last = false; !is_last;) {
        if (!client_wait(c->client, HEARTBEAT_POLL_MS)) {
            return CLI_INTERRUPTED;
        }
        is_last = env_now_us(c->env) >= until_us;
        CLI_TRY(remote_topics_load(c, (struct string_array){NULL, 0}, &list));
        const struct list_remote_topics_response_cluster *now =
            remote_cluster_find(&list, first->name);

        if (now == NULL) {
            return CLI_OK;
        }
        if (now->heartbeat_ms != first->heartbeat_ms) {
            return cli_fail(
                c, CLI_REFUSED,
                "cluster %.*s is running, so nothing was restored\n  for a drill, use --read-only; "
                "otherwise stop it first, or take its topics' objects away from it with --force",
                BYTES_ARG(first->name));
        }
    }
    return CLI_OK;
}

static int check_clusters(struct restore *r)
{
    for (int32_t k = 0; k < r->list.clusters.len && !cli_has(r->cli, CLI_OPT_FORCE); k++) {
        const struct list_remote_topics_response_cluster *cluster = &r->list.clusters.at[k];
        bool is_used = false;

        for (int32_t i = 0; i < r->count; i++) {
            is_used = is_used || (!is_unusable(&r->chosen[i]) && !is_restored(&r->chosen[i]) &&
                                  bytes_equal(r->chosen[i].cluster, cluster->name));
        }
        if (is_used && cli_has(r->cli, CLI_OPT_DRY_RUN) && cluster->alive_ms > 0) {
            cli_note(r->cli,
                     "warning: cluster %.*s ran a moment ago; a restore is refused while it runs",
                     BYTES_ARG(cluster->name));
        } else if (is_used && !cli_has(r->cli, CLI_OPT_DRY_RUN)) {
            CLI_TRY(await_expiry(r->cli, cluster));
        }
    }
    return CLI_OK;
}

/* Topics that this cluster has already are not checked, so a command that was overridden once can be repeated. */
static int check_schemas(struct restore *r, int (*check)(struct cli *c, struct bytes cluster))
{
    for (int32_t k = 0; k < r->list.clusters.len; k++) {
        bool is_used = false;

        for (int32_t i = 0; i < r->count; i++) {
            is_used |= bytes_equal(r->chosen[i].cluster, r->list.clusters.at[k].name) &&
                       !is_restored(&r->chosen[i]) && !is(&r->chosen[i], "local");
        }
        CLI_TRY(is_used ? check(r->cli, r->list.clusters.at[k].name) : CLI_OK);
    }
    for (int32_t i = 0; i < r->count; i++) {
        if (r->chosen[i].cluster.len == 0 && !is_restored(&r->chosen[i]) &&
            !is(&r->chosen[i], "local") && cli_has(r->cli, CLI_OPT_ACCEPT_LOSS)) {
            return check(r->cli, SCHEMA_HOLDER_UNKNOWN);
        }
    }
    return CLI_OK;
}

/* ---- topics ---- */

static void report_gaps(struct cli *c, struct bytes topic, int32_t index,
                        const struct restore_remote_topic_response_partition *p)
{
    int64_t left = p->missing_offsets;

    for (int32_t i = 0; i < p->gaps.len; i++) {
        const struct restore_remote_topic_response_gap *gap = &p->gaps.at[i];

        left -= gap->end_offset - gap->start_offset;
        cli_note(c, "%.*s[%d]: the offsets from %" PRId64 " to %" PRId64 " have no object",
                 BYTES_ARG(topic), index, gap->start_offset, gap->end_offset - 1);
    }
    if (left > 0) {
        cli_note(c, "%.*s[%d]: %" PRId64 " later offsets have no object", BYTES_ARG(topic), index,
                 left);
    }
    (void)fprintf(cli_err(c), "  %s\n",
                  cli_has(c, CLI_OPT_ACCEPT_LOSS)
                      ? "consumers stop at a gap until you move them past it, or trim the partition"
                      : "put the objects back first, or give them up for good with --accept-loss");
}

static void report_partitions(struct restore *r, struct bytes topic,
                              const struct restore_remote_topic_response *response)
{
    struct cli *c = r->cli;

    for (int32_t i = 0; i < response->partitions.len; i++) {
        const struct restore_remote_topic_response_partition *p = &response->partitions.at[i];

        restore_report_add(&r->report, &(struct restore_row){topic, "topic", i, p->start_offset,
                                                             p->end_offset, p->bytes, p->objects,
                                                             p->missing_offsets, response->existed,
                                                             response->error_code != KAFKA_NONE});
        if (p->missing_offsets > 0) {
            report_gaps(c, topic, i, p);
        }
    }
    for (int32_t i = 0; response->error_code == KAFKA_NONE && i < response->notes.len; i++) {
        cli_note(c, "warning: %.*s: %.*s", BYTES_ARG(topic), BYTES_ARG(response->notes.at[i]));
    }
}

static int report_refused(struct restore *r, struct bytes topic, int exit)
{
    struct restore_row row = RESTORE_ROW("topic", topic);

    row.is_refused = true;
    restore_report_add(&r->report, &row);
    return exit;
}

/* Fails unless the topic cannot have had ACLs. If the old cluster is unknown, it is assumed to have been configured like this one. */
static int check_unknown_acls(struct restore *r, const struct list_remote_topics_response_topic *t)
{
    const struct list_remote_topics_response_cluster *source =
        remote_cluster_find(&r->list, t->cluster);
    struct acl_entries acls = {0};

    CLI_TRY(acls_load_if_enabled(r->cli, &acls));
    if (acls.at == NULL && (source == NULL || source->has_no_authorizer)) {
        return CLI_OK;
    }
    return cli_fail(r->cli, CLI_REFUSED,
                    "%.*s is not restored, because the ACLs that protected it are unknown\n  add "
                    "them with 'weir acl add', and then restore it with --skip acls",
                    BYTES_ARG(t->name));
}

/* Fails if the topic would be open to users whom the old cluster kept out. */
static int check_protection(struct restore *r, const struct list_remote_topics_response_topic *t)
{
    struct cli *c = r->cli;

    for (int32_t i = 0; i < r->snapshot.protections.len; i++) {
        const struct restore_remote_snapshot_response_protection *p =
            &r->snapshot.protections.at[i];

        if (p->is_prefix ? bytes_starts_with(t->name, p->name)
                         : bytes_equal(t->name, p->name) || bytes_equal(p->name, BYTES("*"))) {
            return cli_fail(c, CLI_REFUSED,
                            "%.*s is not restored, because this cluster lacks the ACLs that "
                            "protected it\n  %s, or do without them with --skip acls",
                            BYTES_ARG(t->name),
                            cli_has(c, CLI_OPT_ALL) ? "fix what keeps them from being restored"
                                                    : "restore them too with --all");
        }
    }
    return t->is_unlisted || !r->snapshot.has_acls ? check_unknown_acls(r, t) : CLI_OK;
}

/* Fails if the topic would come back without its schemas or ACLs. */
static int check_metadata(struct restore *r, const struct list_remote_topics_response_topic *t)
{
    struct cli *c = r->cli;

    if (is_restored(t) || is_unusable(t)) {
        return CLI_OK;
    }
    if (t->cluster.len == 0) {
        cli_note(c, "warning: the cluster of %.*s is unknown, so no schemas are restored for it",
                 BYTES_ARG(t->name));
        return cli_has(c, CLI_OPT_SKIP) ? CLI_OK : check_unknown_acls(r, t);
    }
    if (!cli_has(c, CLI_OPT_ALL) && !bytes_equal(t->cluster, r->checked_cluster)) {
        r->checked_cluster = BYTES_NULL;

        CLI_TRY(restore_inspect_metadata(c, t->cluster, &r->snapshot));
        r->checked_cluster = t->cluster;
    }
    if (!r->snapshot.exists && !cli_has(c, CLI_OPT_ACCEPT_LOSS)) {
        return cli_fail(
            c, CLI_REFUSED,
            "%.*s is not restored, because the store has no snapshot of its cluster's schemas\n  "
            "put a snapshot back, or restore the records without schemas with --accept-loss",
            BYTES_ARG(t->name));
    }
    return cli_has(c, CLI_OPT_SKIP) ? CLI_OK : check_protection(r, t);
}

static int restore_topic(struct restore *r, const struct list_remote_topics_response_topic *t)
{
    struct cli *c = r->cli;
    const struct list_remote_topics_response_cluster *source =
        remote_cluster_find(&r->list, t->cluster);
    struct restore_remote_topic_request request = {
        .folder = t->folder,
        .is_read_only = cli_has(c, CLI_OPT_READ_ONLY),
        .history = (int32_t)r->history,
        .stopped_heartbeat_ms = source == NULL ? 0 : source->heartbeat_ms,
        .replication_factor = (int16_t)r->replicas,
        .ignores_heartbeat = cli_has(c, CLI_OPT_FORCE) || r->report.is_dry_run,
        .accepts_loss = cli_has(c, CLI_OPT_ACCEPT_LOSS),
        .validate_only = r->report.is_dry_run};
    struct restore_remote_topic_response response;
    struct client_retry retry = {0};
    int exit = check_metadata(r, t);

    if (exit != CLI_OK) {
        return report_refused(r, t->name, exit);
    }
    do {
        CLI_TRY(remote_call(c, API_RESTORE_REMOTE_TOPIC, &request, &response));
    } while ((response.error_code == KAFKA_COORDINATOR_NOT_AVAILABLE ||
              response.error_code == KAFKA_NOT_CONTROLLER ||
              response.error_code == KAFKA_REQUEST_TIMED_OUT) &&
             client_retry(c->client, &retry));
    report_partitions(r, t->name, &response);
    if (response.error_code == KAFKA_NONE) {
        if (!r->report.is_dry_run || response.existed) {
            struct restored_topic *restored = ARRAY_ADD(c->arena, &r->report.topics);

            if (restored == NULL) {
                return cli_no_memory(c);
            }
            *restored = (struct restored_topic){t->name, t->cluster, response.partitions};
        }
        return CLI_OK;
    }
    exit = cli_fail_kafka(c, t->name, response.error_code, response.error_message);
    return response.partitions.len > 0 ? exit : report_refused(r, t->name, exit);
}

/* The leaders load the lists of objects on their own. The timeout starts again whenever one more has finished. A long list takes
 * longer than that, so a leader that reports no failure gets LOADING_US. */
static int await_readable(struct cli *c, struct bytes name)
{
    struct client_retry retry = {0};
    struct metadata_response_topic topic;
    struct bytes cause;
    int32_t most = 0;
    uint64_t advanced_us = env_now_us(c->env), shown_us = advanced_us;

    cluster_await_topic(c, name);
    do {
        CLI_TRY(cluster_topic(c, c->arena, name, &topic));
        const struct describe_remote_logs_response_partition *logs =
            remote_logs_of_topic(c, &topic);
        const uint64_t now_us = env_now_us(c->env);
        int32_t loaded = 0, loading = 0;

        if (logs == NULL) {
            return cli_no_memory(c);
        }
        cause = BYTES("its leaders are still loading the lists of objects");
        for (int32_t i = 0; i < topic.partitions.len; i++) {
            loaded += logs[i].log_start_offset >= 0;
            loading += bytes_equal(logs[i].state, BYTES("loading"));
            cause = logs[i].failure.at != NULL ? logs[i].failure : cause;
        }
        if (loaded == topic.partitions.len) {
            return CLI_OK;
        }
        advanced_us = loaded > most ? now_us : advanced_us;
        if (loaded > most || (loading > 0 && now_us - advanced_us < LOADING_US)) {
            retry = (struct client_retry){0};
        }
        if (now_us - shown_us >= PROGRESS_US) {
            shown_us = now_us;
            cli_note(c, "%.*s: %d of %d partitions have loaded their lists of objects",
                     BYTES_ARG(name), loaded, topic.partitions.len);
        }
        if (loading > 0 &&
            !client_wait(c->client, (int)((now_us - advanced_us) / US_PER_MS / POLL_DIVISOR))) {
            return CLI_INTERRUPTED;
        }
        most = MAX(most, loaded);
    } while (client_retry(c->client, &retry));
    return cli_fail(c, CLI_NO_SERVER,
                    "%.*s is restored, but cannot be read yet: %.*s\n  run this command again",
                    BYTES_ARG(name), BYTES_ARG(cause));
}

static void restore_topics(struct restore *r)
{
    int32_t created = 0;

    for (int32_t i = 0; i < r->count && r->report.exit != CLI_NO_SERVER; i++) {
        (void)fprintf(cli_err(r->cli), "topic %d of %d: %.*s\n", i + 1, r->count,
                      BYTES_ARG(r->chosen[i].name));
        int exit = restore_topic(r, &r->chosen[i]);

        if (exit == CLI_OK && !r->report.is_dry_run) {
            r->chosen[created++] = r->chosen[i];
        } else {
            restore_report_count(&r->report, exit);
        }
    }
    for (int32_t i = 0; i < created; i++) {
        restore_report_count(&r->report, r->report.exit == CLI_NO_SERVER
                                             ? CLI_NO_SERVER
                                             : await_readable(r->cli, r->chosen[i].name));
    }
}

/* ---- the command ---- */

static int choose(struct restore *r, struct bytes *cluster)
{
    struct cli *c = r->cli;

    CLI_TRY(remote_topics_load(c, (struct string_array){NULL, -1}, &r->list));
    r->chosen = ARENA_ARRAY(c->arena, struct list_remote_topics_response_topic,
                            r->list.topics.len + c->argument_count);
    if (r->chosen == NULL) {
        return cli_fail(c, CLI_REFUSED, "out of memory for the list of topics");
    }
    for (int i = 0; i < c->argument_count; i++) {
        CLI_TRY(choose_named(r, c->arguments[i]));
    }
    return c->argument_count == 0 ? choose_all(r, cluster) : CLI_OK;
}

static bool parse_history(struct bytes text, uint32_t *out)
{
    int64_t id = text.len == 2 * sizeof(*out) ? hex_number(text, 0, text.len) : -1;

    *out = (uint32_t)id;
    return id > 0;
}

int command_remote_restore(struct cli *c)
{
    struct restore r = {.cli = c};
    struct bytes cluster = BYTES_NULL;

    if (cli_has(c, CLI_OPT_ALL) == (c->argument_count > 0)) {
        return cli_fail(c, CLI_USAGE, "name the topics to restore, or use --all");
    }
    if (!cli_number(c, CLI_OPT_REPLICAS, -1, &r.replicas)) {
        return CLI_USAGE;
    }
    if (cli_has(c, CLI_OPT_REPLICAS) && (r.replicas < 1 || r.replicas > INT16_MAX)) {
        return cli_fail(c, CLI_USAGE, "--replicas must be from 1 to %d", INT16_MAX);
    }
    if (cli_has(c, CLI_OPT_SKIP) && !bytes_equal(cli_value(c, CLI_OPT_SKIP), BYTES("acls"))) {
        return cli_fail(c, CLI_USAGE, "--skip accepts only acls");
    }
    if (cli_has(c, CLI_OPT_HISTORY) &&
        (!cli_has(c, CLI_OPT_READ_ONLY) || c->argument_count != 1 ||
         !parse_history(cli_value(c, CLI_OPT_HISTORY), &r.history))) {
        return cli_fail(c, CLI_USAGE,
                        "--history needs 8 hexadecimal digits, one topic and --read-only");
    }
    CLI_TRY(cli_connect(c));
    CLI_TRY(choose(&r, &cluster));
    if (cli_has(c, CLI_OPT_READ_ONLY) &&
        client_version(c->client, CLIENT_ANY_BROKER, API_RESTORE_REMOTE_TOPIC) <
            READ_ONLY_VERSION) {
        return cli_fail(c, CLI_REFUSED, "this broker does not support --read-only; upgrade it");
    }
    CLI_TRY(cli_has(c, CLI_OPT_READ_ONLY) ? CLI_OK : check_clusters(&r));
    CLI_TRY(cli_has(c, CLI_OPT_ACCEPT_SCHEMA_CONFLICTS) ? CLI_OK
                                                        : check_schemas(&r, restore_reserve_ids));
    cli_note(
        c,
        "warning: each partition ends at its own last upload, so a transaction may come back in "
        "part\n  if the cluster had a backup, 'weir backup restore' keeps transactions whole");
    cli_note(c,
             "warning: changes that had not reached the store are undone\n  these can be trims, "
             "deletions of topics and the disabling of tiering, if they timed out or the cluster "
             "was below feature level 8");
    restore_report_begin(&r.report, c);
    if (cli_has(c, CLI_OPT_ALL) && r.list.hidden_count > 0) {
        restore_report_count(&r.report, remote_topics_report_hidden(c, &r.list));
    }
    if (cluster.len == 0 || restore_metadata(&r.report, cluster, &r.snapshot)) {
        /* A client or a link may have taken a schema id since the first check. */
        if (r.snapshot.has_schema_conflict && !cli_has(c, CLI_OPT_ACCEPT_SCHEMA_CONFLICTS) &&
            check_schemas(&r, restore_check_schemas) != CLI_OK) {
            restore_report_count(&r.report, CLI_REFUSED);
        } else {
            restore_topics(&r);
        }
    }
    if (cluster.len > 0 && r.report.exit != CLI_NO_SERVER) {
        restore_offsets(&r.report, &r.list, cluster);
    } else if (cluster.len == 0 && cli_has(c, CLI_OPT_ALL)) {
        restore_report_count(&r.report,
                             cli_fail(c, CLI_NOT_FOUND,
                                      "the store has no snapshot of the topics' cluster, so no "
                                      "group offsets, schemas or ACLs are restored"));
    }
    return restore_report_end(&r.report);
}
