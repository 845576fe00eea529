/* tools/admin/restore_snapshot.c: sends RestoreRemoteSnapshot, and commits the offsets that it returns.
 *
 * An offset is committed without a leader epoch, and only where the group has none. So a second restore never moves a group back.
 */
#include "tools/admin/restore_snapshot.h"

#include "protocol/registry/schema_id_range.h"
#include "schema/offset_fetch.h"
#include "schema/remote_snapshots.h"
#include "tools/admin/cluster.h"
#include "tools/admin/old_offsets.h"
#include "tools/admin/remote_topics.h"
#include "tools/admin/share_group.h"

#include <stdlib.h>

enum {
    FETCH_BY_NAME_VERSION = 9,
    GROUP_ARENA_BYTES = 256 << 20,
    MS_PER_SECOND = 1000,
    PREDECESSORS_MAX = 8
};

static int ask(struct restore_report *r, struct bytes cluster, bool reads_offsets,
               struct restore_remote_snapshot_response *out)
{
    struct cli *c = r->cli;
    const char *what = reads_offsets ? "group offsets" : "ACLs, quotas, group settings and schemas";
    struct restore_remote_snapshot_request request = {
        .cluster = cluster,
        .reads_offsets = reads_offsets,
        .wants_latest = cli_has(c, CLI_OPT_LATEST_OFFSETS),
        .repeats = cli_has(c, CLI_OPT_AGAIN),
        .skips_acls = cli_has(c, CLI_OPT_SKIP),
        .validate_only = reads_offsets || r->is_dry_run};

    CLI_TRY(remote_call(c, API_RESTORE_REMOTE_SNAPSHOT, &request, out));
    CLI_TRY(cli_check_kafka(c, bytes_of(what), out->error_code, out->error_message));
    if (out->corrupt_count > 0) {
        restore_report_count(r, cli_fail(c, CLI_PARTLY, "the newest %d snapshots of %s are corrupt",
                                         out->corrupt_count, what));
    }
    if (out->written_ms < 0) {
        return cli_fail(c, CLI_NOT_FOUND, "the store has no snapshot of %s", what);
    }
    (void)fprintf(cli_err(c), "%s: from a snapshot that was written %" PRId64 " s ago\n", what,
                  MAX(env_wall_ms(c->env) - out->written_ms, 0) / MS_PER_SECOND);
    return CLI_OK;
}

static struct restore_remote_snapshot_response_kind
schemas_of(const struct restore_remote_snapshot_response *response)
{
    for (int32_t i = 0; i < response->kinds.len; i++) {
        if (bytes_equal(response->kinds.at[i].name, BYTES("schemas"))) {
            return response->kinds.at[i];
        }
    }
    return (struct restore_remote_snapshot_response_kind){0};
}

static int refuse_taken_id(struct cli *c, int32_t id)
{
    return cli_fail(c, CLI_REFUSED,
                    "no topic was restored: schema id %d exists here but not in the old cluster's "
                    "snapshot, so restored records with that id could be decoded with the wrong "
                    "schema\n  restore into a cluster without its own schemas; if the records use "
                    "no other schema under these ids, add --accept-schema-conflicts",
                    id);
}

static enum err decode_offsets(struct cli *c, struct bytes encoded, struct offsets_backup *out)
{
    struct wire_reader reader = wire_reader_of(encoded);

    return message_read(&reader, c->arena, &offsets_backup_message, 0, out);
}

/* Replaces *cluster with the one whose topics it has restored without their snapshots. Makes it empty if none is known. */
static int find_predecessor(struct cli *c, struct bytes *cluster)
{
    const struct restore_remote_snapshot_request request = {
        .cluster = *cluster, .reads_offsets = true, .validate_only = true, .wants_latest = true};
    struct restore_remote_snapshot_response response;
    struct offsets_backup backup;

    CLI_TRY(remote_call(c, API_RESTORE_REMOTE_SNAPSHOT, &request, &response));
    CLI_TRY(
        cli_check_kafka(c, BYTES("group offsets"), response.error_code, response.error_message));
    *cluster = decode_offsets(c, response.offsets, &backup) == OK ? backup.predecessor : BYTES_NULL;
    return CLI_OK;
}

/* A cluster reserves the free schema ids for its predecessor, so that one's snapshot may explain the id. */
static int check_taken_id(struct cli *c, struct bytes cluster, int32_t id)
{
    struct restore_remote_snapshot_request request = {
        .cluster = cluster, .skips_acls = true, .validate_only = true};
    struct restore_remote_snapshot_response response;

    for (int n = 0; n < PREDECESSORS_MAX; n++) {
        CLI_TRY(find_predecessor(c, &request.cluster));
        if (request.cluster.len == 0) {
            break;
        }
        CLI_TRY(remote_call(c, API_RESTORE_REMOTE_SNAPSHOT, &request, &response));
        if (response.error_code == KAFKA_NONE && response.taken_schema_id == 0 &&
            schemas_of(&response).refusal.at == NULL) {
            return CLI_OK;
        }
    }
    return refuse_taken_id(c, id);
}

int restore_check_schemas(struct cli *c, struct bytes cluster)
{
    struct restore_remote_snapshot_request request = {
        .cluster = cluster, .skips_acls = true, .validate_only = true};
    struct restore_remote_snapshot_response response;

    CLI_TRY(remote_call(c, API_RESTORE_REMOTE_SNAPSHOT, &request, &response));
    CLI_TRY(cli_check_kafka(c, BYTES("checking the old cluster's schemas"), response.error_code,
                            response.error_message));
    struct bytes refusal = schemas_of(&response).refusal;

    if (refusal.at == NULL) {
        return response.taken_schema_id == 0 ? CLI_OK
                                             : check_taken_id(c, cluster, response.taken_schema_id);
    }
    if (bytes_starts_with(refusal, BYTES("An id is reserved"))) {
        return cli_fail(c, CLI_REFUSED, "no topic was restored: %.*s", BYTES_ARG(refusal));
    }
    return cli_fail(c, CLI_REFUSED,
                    "no topic was restored: this cluster has other schemas under the ids or "
                    "versions of cluster %.*s, so records could be decoded with the wrong "
                    "schema\n  restore into a cluster without those schemas; if the topics "
                    "do not use this registry, add --accept-schema-conflicts",
                    BYTES_ARG(cluster));
}

int restore_reserve_ids(struct cli *c, struct bytes cluster)
{
    struct restore_remote_snapshot_request request = {
        .cluster = cluster, .validate_only = true, .reserves_ids = true};
    struct restore_remote_snapshot_response response;

    CLI_TRY(restore_check_schemas(c, cluster));
    cli_note(c,
             "a restore reserves the free schema ids below %d; imports and links then need an "
             "override to use them",
             SCHEMA_RANGES_START);
    if (cli_has(c, CLI_OPT_DRY_RUN)) {
        return CLI_OK;
    }
    CLI_TRY(remote_call(c, API_RESTORE_REMOTE_SNAPSHOT, &request, &response));
    CLI_TRY(cli_check_kafka(c, BYTES("reserving schema ids"), response.error_code,
                            response.error_message));
    return restore_check_schemas(c, cluster); /* an id may have been taken since the first check */
}

/* `is_restored` is true if the snapshot was applied, or would be applied without --dry-run. */
static void warn_about_schemas(struct cli *c,
                               const struct restore_remote_snapshot_response *response,
                               bool is_restored)
{
    struct restore_remote_snapshot_response_kind schemas = schemas_of(response);

    if (response->taken_schema_id != 0) {
        cli_note(c,
                 "warning: the snapshot lacks schema id %d, so any restored records with it are "
                 "decoded with this cluster's schema",
                 response->taken_schema_id);
    }
    if (schemas.refusal.at != NULL) {
        cli_note(c,
                 "warning: this cluster's schemas conflict with the old cluster's, so "
                 "restored records may be decoded with the wrong schema");
    } else if (!is_restored && schemas.added > 0) {
        cli_note(c,
                 "warning: this cluster lacks %d schemas of the old cluster; --all restores them",
                 schemas.added);
    } else {
        cli_note(c, "%s",
                 response->written_ms < 0
                     ? "without a snapshot, any schemas are missing"
                     : "any schemas that were registered after the snapshot are missing");
    }
}

int restore_inspect_metadata(struct cli *c, struct bytes cluster, struct snapshot_findings *out)
{
    struct restore_remote_snapshot_request request = {.cluster = cluster, .validate_only = true};
    struct restore_remote_snapshot_response response;

    CLI_TRY(remote_call(c, API_RESTORE_REMOTE_SNAPSHOT, &request, &response));
    CLI_TRY(cli_check_kafka(c, BYTES("checking the old cluster's ACLs"), response.error_code,
                            response.error_message));
    out->protections = response.protections;
    out->exists = response.written_ms >= 0;
    out->has_acls = out->exists && response.corrupt_count == 0;
    warn_about_schemas(c, &response, false);
    return CLI_OK;
}

bool restore_metadata(struct restore_report *r, struct bytes cluster, struct snapshot_findings *out)
{
    struct restore_remote_snapshot_response response;
    int exit = ask(r, cluster, false, &response);

    if (exit != CLI_OK) {
        restore_report_count(r, exit);
        return exit == CLI_NOT_FOUND;
    }
    out->exists = true;
    out->has_acls = response.corrupt_count == 0 || cli_has(r->cli, CLI_OPT_AGAIN);
    out->has_schema_conflict =
        response.taken_schema_id != 0 || schemas_of(&response).refusal.at != NULL;
    warn_about_schemas(r->cli, &response, true);
    for (int32_t i = 0; i < response.kinds.len; i++) {
        const struct restore_remote_snapshot_response_kind *kind = &response.kinds.at[i];
        struct restore_row row = RESTORE_ROW("metadata", kind->name);

        row.is_refused = kind->refusal.at != NULL;
        if (kind->left_out > 0) {
            cli_note(r->cli,
                     "%d %.*s of the snapshot are left out, because they may have been "
                     "deleted since an earlier restore; --again adds them",
                     kind->left_out, BYTES_ARG(kind->name));
        }
        if ((row.is_refused || kind->left_out > 0) && bytes_equal(kind->name, BYTES("acls"))) {
            out->protections = response.protections;
        }
        row.existed = kind->added == 0;
        row.count = row.is_refused ? 0 : kind->added;
        if (row.is_refused || kind->added + kind->present + kind->left_out > 0) {
            restore_report_add(r, &row);
            restore_report_count(
                r, row.is_refused ? cli_fail(r->cli, CLI_REFUSED, "%.*s are not restored: %.*s",
                                             BYTES_ARG(kind->name), BYTES_ARG(kind->refusal))
                                  : CLI_OK);
        }
    }
    return true;
}

/* ---- offsets ---- */

static int by_id(const void *a, const void *b)
{
    return uuid_compare(((const struct metadata_response_topic *)a)->topic_id,
                        ((const struct metadata_response_topic *)b)->topic_id);
}

/* Waits for a coordinator that is loading or has moved. */
static enum err fetch_committed(struct cli *c, struct group_plan *p,
                                struct offset_fetch_response_group *out)
{
    struct client_retry retry = {0};
    struct offset_fetch_request request;
    struct offset_fetch_response response;
    struct offset_fetch_request_group group = {
        .group_id = p->group, .member_epoch = -1, .topics.len = -1};

    offset_fetch_request_init(&request);
    request.groups = (struct offset_fetch_request_groups){&group, 1};
    do {
        TRY(group_find_coordinator(c, p->group, &p->coordinator));
        struct client_call call = {.broker = p->coordinator,
                                   .api = API_OFFSET_FETCH,
                                   .version_max = FETCH_BY_NAME_VERSION,
                                   .request = &request,
                                   .response = &response};

        TRY(client_do(c->client, &call, c->arena));
        if (response.groups.len != 1) {
            return fail(ERR_MALFORMED, "the coordinator did not respond for this group");
        }
        *out = response.groups.at[0];
    } while (out->error_code != KAFKA_NONE && kafka_error_info(out->error_code)->retriable &&
             client_retry(c->client, &retry));
    return out->error_code == KAFKA_NONE
               ? OK
               : client_refused(c->client, "reading its offsets", out->error_code, BYTES_NULL);
}

static bool has_committed(const struct offset_fetch_response_group *g, struct bytes topic,
                          int32_t partition)
{
    for (int32_t i = 0; i < g->topics.len; i++) {
        for (int32_t k = 0;
             bytes_equal(g->topics.at[i].name, topic) && k < g->topics.at[i].partitions.len; k++) {
            if (g->topics.at[i].partitions.at[k].partition_index == partition) {
                return g->topics.at[i].partitions.at[k].committed_offset >= 0 ||
                       g->topics.at[i].partitions.at[k].error_code == KAFKA_UNSTABLE_OFFSET_COMMIT;
            }
        }
    }
    return false;
}

/* An offset before the log start is out of range, and a consumer would then jump to the end. */
static enum err raise_to_starts(struct cli *c, struct group_plan *p, struct cluster_offset *starts)
{
    TRY(cluster_offsets(c->client, c->arena, starts, p->count, CLUSTER_READ_ALL));
    for (int32_t i = 0; i < p->count; i++) {
        if (starts[i].error != KAFKA_NONE) {
            return client_refused(c->client, "reading its partitions' start offsets",
                                  starts[i].error, BYTES_NULL);
        }
        p->moves[i].to = MAX(p->moves[i].to, starts[i].offset);
    }
    return OK;
}

static enum err plan_group(struct cli *c, const struct metadata_response_topics *topics,
                           const struct offsets_backup_group *g, struct group_plan *p)
{
    struct offset_fetch_response_group committed = {0};
    struct describe_share_group_offsets_response_topics started = {NULL, 0};
    struct cluster_offset *starts = ARENA_ARRAY(c->arena, struct cluster_offset, g->offsets.len);

    if (starts == NULL) {
        return fail(ERR_NOMEM, "out of memory");
    }

    TRY(g->is_share ? share_group_describe(c, g->group_id, -1, &started)
                    : fetch_committed(c, p, &committed));
    for (int32_t i = 0; i < g->offsets.len; i++) {
        const struct offsets_backup_offset *o = &g->offsets.at[i];
        const struct metadata_response_topic probe = {.topic_id = o->topic_id};
        const struct metadata_response_topic *topic =
            bsearch(&probe, topics->at, (size_t)topics->len, sizeof(probe), by_id);
        int64_t start = -1;

        if (topic == NULL) {
            return fail(ERR_NOT_FOUND, "one of its topics was deleted, or you may not describe it");
        }
        enum kafka_error error =
            share_group_start(&started, topic->name, o->partition_index, &start);

        if (error != KAFKA_NONE) {
            return client_refused(c->client, "reading its start offsets", error, BYTES_NULL);
        }
        if (start < 0 && !has_committed(&committed, topic->name, o->partition_index)) {
            starts[p->count] =
                (struct cluster_offset){.topic = topic->name,
                                        .partition = o->partition_index,
                                        .leader = cluster_leader(topic, o->partition_index),
                                        .at = CLUSTER_OFFSET_START};
            TRY(group_plan_add(c->arena, p,
                               &(struct group_move){.topic = topic->name,
                                                    .partition = o->partition_index,
                                                    .old = -1,
                                                    .to = o->offset,
                                                    .to_metadata = o->metadata}));
        }
    }
    TRY(p->count > 0 ? raise_to_starts(c, p, starts) : OK);
    return g->is_share ? group_find_coordinator(c, p->group, &p->coordinator) : OK;
}

static int restore_group(struct cli *c, const struct metadata_response_topics *topics,
                         const struct offsets_backup_group *g, struct restore_row *row)
{
    struct group_plan plan = {.group = g->group_id, .share = g->is_share};
    struct bytes what =
        arena_format(c->arena, "group %.*s", BYTES_ARG(cli_plain(c->arena, g->group_id)));
    enum err e = plan_group(c, topics, g, &plan);

    e = e == OK && plan.count > 0 && !cli_has(c, CLI_OPT_DRY_RUN) ? group_plan_apply(c, &plan) : e;
    if (e != OK) {
        return cli_fail_err(c, e, cli_cstr(c->arena, what));
    }
    for (int32_t i = 0; i < plan.count; i++) {
        enum kafka_error error = plan.moves[i].error;

        if (error != KAFKA_NONE) {
            bool is_active = error == KAFKA_UNKNOWN_MEMBER_ID || error == KAFKA_NON_EMPTY_GROUP;

            return cli_fail_kafka(
                c, what, error,
                is_active ? BYTES("The group has members. Stop them, and restore again.")
                          : BYTES_NULL);
        }
    }
    row->count = plan.count;
    row->existed = plan.count == 0;
    return CLI_OK;
}

/* Each group gets an arena of its own, because there may be very many. */
static void restore_groups(struct restore_report *r, const struct metadata_response_topics *topics,
                           const struct offsets_backup *backup)
{
    struct cli *c = r->cli;
    struct arena *whole = c->arena, own;

    arena_init(&own, GROUP_ARENA_BYTES);
    for (int32_t i = 0; i < backup->groups.len && r->exit != CLI_NO_SERVER; i++) {
        const struct offsets_backup_group *g = &backup->groups.at[i];
        struct restore_row row = RESTORE_ROW(g->is_share ? "share-group" : "group", g->group_id);

        if (g->offsets.len > 0) {
            c->arena = &own;
            int exit = restore_group(c, topics, g, &row);

            c->arena = whole;
            arena_reset(&own);
            row.is_refused = exit != CLI_OK;
            restore_report_add(r, &row);
            restore_report_count(r, exit);
        }
    }
    arena_deinit(&own);
}

static void report_missing(struct restore_report *r, struct bytes what)
{
    struct restore_row row = RESTORE_ROW("missing", what);

    row.is_refused = true;
    restore_report_add(r, &row);
    restore_report_count(r,
                         cli_fail(r->cli, r->exit == CLI_OK ? CLI_PARTLY : r->exit,
                                  "not restored: %.*s", BYTES_ARG(cli_plain(r->cli->arena, what))));
}

static void report_lost_topic(struct restore_report *r, const struct offsets_backup *backup,
                              struct uuid id)
{
    char text[UUID_TEXT_BYTES + 1];

    uuid_text(id, text);
    struct bytes name = bytes_of(text);

    for (int32_t i = 0; i < backup->topics.len; i++) {
        name = uuid_equal(backup->topics.at[i].topic_id, id) ? backup->topics.at[i].name : name;
    }
    report_missing(r, arena_format(r->cli->arena, "topic %.*s, whose folder is not in the store",
                                   BYTES_ARG(name)));
}

static void explain_offsets(struct cli *c, const struct restore_remote_snapshot_response *response,
                            const struct offsets_backup *backup)
{
    if (!backup->has_inventory) {
        cli_note(c,
                 "warning: this snapshot is of an older version, and does not list the topics "
                 "without tiering, queues, users and settings that are lost");
    }
    if (backup->groups.len > 0 && response->covered_ms < 0 && cli_has(c, CLI_OPT_LATEST_OFFSETS)) {
        cli_note(c,
                 "warning: groups may skip input whose results were never uploaded; move them back "
                 "by weir.remote.lag.max.ms with 'weir group seek'");
    } else if (response->rewound_count > 0) {
        cli_note(c,
                 "warning: %d offsets go back%s, because their groups' later results may be lost; "
                 "these groups read records again\n  start them with auto.offset.reset=earliest; "
                 "for the newest offsets, delete the groups and repeat this with --latest-offsets",
                 response->rewound_count, response->covered_ms < 0 ? " to the start" : "");
    }
}

int restore_check_predecessor(struct cli *c, struct bytes cluster)
{
    struct restore_remote_snapshot_request request = {.cluster = cluster, .validate_only = true};
    struct restore_remote_snapshot_response response;

    for (int n = 0; n < PREDECESSORS_MAX; n++) {
        CLI_TRY(find_predecessor(c, &request.cluster));
        if (request.cluster.len == 0) {
            break;
        }
        CLI_TRY(remote_call(c, API_RESTORE_REMOTE_SNAPSHOT, &request, &response));
        CLI_TRY(cli_check_kafka(c, request.cluster, response.error_code, response.error_message));
        for (int32_t i = 0; i < response.kinds.len; i++) {
            if (response.kinds.at[i].added > 0) {
                return cli_fail(c, CLI_REFUSED,
                                "nothing was restored: the topics' last cluster took them from "
                                "another one, and may lack its %.*s\n  first run this command with "
                                "--from=%.*s, or do without them with --from=%.*s",
                                BYTES_ARG(response.kinds.at[i].name), BYTES_ARG(request.cluster),
                                BYTES_ARG(cluster));
            }
        }
    }
    return CLI_OK;
}

/* Returns the cluster's predecessor, which may be empty. */
static struct bytes restore_offsets_of(struct restore_report *r,
                                       const struct list_remote_topics_response *list,
                                       struct bytes cluster, struct uuid_array lost_topics)
{
    struct cli *c = r->cli;
    struct restore_remote_snapshot_response response;
    struct metadata_response metadata;
    struct offsets_backup backup;
    int exit = ask(r, cluster, true, &response);

    if (exit != CLI_OK) {
        restore_report_count(r, exit);
        return BYTES_NULL;
    }
    enum err e = decode_offsets(c, response.offsets, &backup);

    e = e == OK ? client_metadata(c->client, c->arena, NULL, 0, &metadata) : e;
    if (e != OK) {
        restore_report_count(r, cli_fail_err(c, e, "reading the group offsets"));
        return BYTES_NULL;
    }
    if (!backup.has_inventory && backup.groups.len > 0 && !cli_has(c, CLI_OPT_LATEST_OFFSETS)) {
        int64_t before_ms;

        if ((exit = old_offsets_limit(r, list, cluster, &before_ms)) != CLI_OK ||
            (exit = old_offsets_go_back(c, cluster, before_ms, &backup, &response)) != CLI_OK) {
            restore_report_count(r, exit);
            return BYTES_NULL;
        }
        if (r->is_dry_run) {
            cli_note(c,
                     "warning: groups may go back as far as the start, and the restore names those "
                     "that do; --latest-offsets keeps the newest offsets");
        }
        if (r->is_dry_run || response.covered_ms >= 0) {
            cli_note(c,
                     "warning: offsets that are kept from this snapshot are not proven; a group "
                     "may skip input whose results are lost if a producer's clock ran ahead, if it "
                     "writes into its own input, or if its Streams changelog was not tiered\n  "
                     "rewind such a group before it starts: weir group seek GROUP --to start");
        }
    }
    explain_offsets(c, &response, &backup);
    if (metadata.topics.len > 0) {
        qsort(metadata.topics.at, (size_t)metadata.topics.len, sizeof(*metadata.topics.at), by_id);
        restore_groups(r, &metadata.topics, &backup);
    }
    for (int32_t i = 0; i < lost_topics.len; i++) {
        report_lost_topic(r, &backup, lost_topics.at[i]);
    }
    for (int32_t i = 0; i < response.missing.len; i++) {
        report_missing(r, response.missing.at[i]);
    }
    return backup.predecessor;
}

void restore_offsets(struct restore_report *r, const struct list_remote_topics_response *list,
                     struct bytes cluster)
{
    for (int n = 0; n < PREDECESSORS_MAX && r->exit != CLI_NO_SERVER; n++) {
        const struct list_remote_topics_response_cluster *listed =
            remote_cluster_find(list, cluster);

        if (n > 0 && (listed == NULL || cli_has(r->cli, CLI_OPT_FROM))) {
            return;
        }
        cluster = restore_offsets_of(r, list, cluster,
                                     listed == NULL ? (struct uuid_array){0} : listed->lost_topics);
    }
}
