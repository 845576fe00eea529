/* tools/commands/cmd_disk.c: `weir disk list`, `drain` and `remove`.
 *
 * WHY      The controller knows only how many directories a broker has. A cordon that names a removed directory would count against the
 *          remaining ones, so every change of the cordon drops such paths.
 */
#include "tools/cli/cli_internal.h"

#include "broker/placement/planner.h"
#include "tools/admin/configs.h"
#include "tools/admin/disk_moves.h"
#include "tools/admin/feature_level.h"
#include "tools/admin/move_progress.h"
#include "tools/admin/move_throttle.h"
#include "tools/admin/nodes.h"

enum { DRAIN_FEATURE_LEVEL = 8 };

#define CORDON   "cordoned.log.dirs"
#define THROTTLE "replica.alter.log.dirs.io.max.bytes.per.second"

/* ---- list ---- */

static void add_rows(struct cli *c, struct cli_table *t, int32_t node, const struct node_disks *all,
                     bool with_replicas)
{
    for (int32_t i = 0; i < all->count; i++) {
        const struct node_disk *d = &all->at[i];
        const bool is_known = with_replicas && d->error == KAFKA_NONE;

        cli_cell_number(t, node);
        cli_cell(t, d->path);
        cli_cell(t, bytes_of(disk_state(d)));
        cli_cell(t,
                 all->version.len == 0 ? BYTES_NULL : bytes_of(d->has_metadata ? "true" : "false"));
        cli_cell_known(t, is_known ? d->replicas : -1);
        cli_cell_known(t, is_known ? d->bytes : -1);
        cli_cell_known(t, d->total_bytes);
        cli_cell_known(t, d->free_bytes);
        cli_cell_known(t, is_known ? d->moving_in : -1);
        cli_cell_known(t, is_known ? d->moving_out : -1);
        if (c->format != CLI_TABLE) {
            cli_cell(t, d->error == KAFKA_NONE ? BYTES_NULL
                                               : bytes_of(kafka_error_info(d->error)->name));
        }
    }
}

int command_disk_list(struct cli *c)
{
    static const struct cli_column columns[] = {{"NODE", "node", CLI_NUMBER},
                                                {"DIRECTORY", "path", CLI_TEXT},
                                                {"STATE", "state", CLI_TEXT},
                                                {"METADATA", "metadata", CLI_BOOLEAN},
                                                {"REPLICAS", "partitions", CLI_NUMBER},
                                                {"SIZE", "bytes", CLI_SIZE},
                                                {"DISK", "total_bytes", CLI_SIZE},
                                                {"DISK-FREE", "free_bytes", CLI_SIZE},
                                                {"MOVING-IN", "moving_in", CLI_NUMBER},
                                                {"MOVING-OUT", "moving_out", CLI_NUMBER},
                                                {"ERROR", "error", CLI_TEXT}};
    const bool with_replicas = c->embedding == NULL || !c->embedding->skips_sizes;
    struct metadata_response m = {0};
    int32_t only = -1;
    int exit = CLI_OK, done = 0, failed = 0;

    CLI_TRY(c->argument_count > 0 ? node_id_argument(c, &only) : CLI_OK);
    CLI_TRY(cluster_nodes_connect(c));
    CLI_TRY(cli_check(c, client_metadata(c->client, c->arena, &BYTES_NULL, 0, &m), "metadata"));
    struct cli_table *t =
        cli_table_begin(c, columns, (int)COUNT_OF(columns) - (c->format == CLI_TABLE));

    for (int32_t i = 0; i < m.brokers.len; i++) {
        const int32_t node = m.brokers.at[i].node_id;
        struct node_disks d;

        if (only >= 0 && node != only) {
            continue;
        }
        const int result = disks_load(c, node, with_replicas, &d);

        if (result == CLI_OK) {
            add_rows(c, t, node, &d, with_replicas);
            done++;
        } else {
            exit = result;
            failed++;
        }
    }
    if (only >= 0 && done + failed == 0) {
        (void)cli_table_drop(t);
        return cli_fail(c, CLI_NOT_FOUND,
                        "no running broker has the id %d; see 'weir cluster status'", only);
    }
    return cli_table_end_partly(
        t, done, failed + (only < 0 && done > 0 ? cluster_report_fenced(c) : 0), exit);
}

/* ---- the directory that the arguments name ---- */

struct subject {
    struct disk_drain drain;
    struct cluster_nodes nodes;
    struct node_disks disks;
    int32_t at; /* DISK_NONE if the node does not have it */
    struct configs_target broker;
    struct describe_configs_response_configs settings;
};

static struct describe_configs_response_config setting_of(const struct subject *s, const char *name)
{
    for (int32_t i = 0; i < s->settings.len; i++) {
        if (bytes_equal(s->settings.at[i].name, bytes_of(name))) {
            return s->settings.at[i];
        }
    }
    return (struct describe_configs_response_config){0};
}

static struct bytes without_last_slashes(struct bytes path)
{
    while (path.len > 1 && path.at[path.len - 1] == '/') {
        path.len--;
    }
    return path;
}

static bool list_has(struct bytes list, struct bytes path)
{
    for (struct bytes one; bytes_take_item(&list, ',', &one);) {
        if (bytes_equal(without_last_slashes(one), path)) {
            return true;
        }
    }
    return false;
}

static int load(struct cli *c, struct subject *s)
{
    int64_t percent = 0;

    CLI_TRY(node_id_argument(c, &s->drain.node));
    s->drain.path = without_last_slashes(c->arguments[1]);
    if (s->drain.path.len == 0) {
        return cli_fail(c, CLI_USAGE, "expected one directory; 'weir disk list' shows them");
    }
    CLI_TRY(cli_connect(c));
    CLI_TRY(cluster_nodes_load(c, &s->nodes));
    const struct cluster_node *node = cluster_node_find(&s->nodes, s->drain.node);

    if (node == NULL || node->state != NODE_UP) {
        return cli_fail(c, CLI_NOT_FOUND,
                        "no running broker has the id %d; see 'weir cluster status'",
                        s->drain.node);
    }
    CLI_TRY(disks_load(c, node->id, true, &s->disks));
    s->at = disks_find(&s->disks, s->drain.path);
    s->broker = configs_of_broker(c, CONFIGS_BROKER, node->id);
    CLI_TRY(configs_describe(c, &s->broker, &s->settings));
    (void)bytes_to_i64(setting_of(s, "weir.balancer.disk.percent").value, &percent);
    s->drain.limit_percent = (int32_t)MAX(percent, (int64_t)PLANNER_REPAIR_LIMIT_PERCENT);
    return CLI_OK;
}

/* A null value removes the broker's own setting. */
static int change(struct cli *c, const struct subject *s, const char *name, struct bytes value)
{
    struct incremental_alter_configs_request_config one = {
        .name = bytes_of(name),
        .value = value,
        .config_operation = value.at == NULL ? CONFIGS_DELETE : CONFIGS_SET};

    return c->arena->exhausted ? cli_no_memory(c)
                               : configs_alter(c, &s->broker,
                                               (struct incremental_alter_configs_request_configs){
                                                   .at = &one, .len = 1});
}

/* Leaves the cordon of a whole broker alone. */
static int set_cordon(struct cli *c, const struct subject *s, bool is_cordoned)
{
    const struct describe_configs_response_config now = setting_of(s, CORDON);
    struct bytes list = BYTES("");
    bool has_static = false;

    if (list_has(now.value, BYTES("*"))) {
        cli_note(c, "the whole broker stays cordoned until 'weir cluster add %d'", s->drain.node);
        return CLI_OK;
    }
    for (int32_t i = 0; i < s->disks.count; i++) {
        const struct node_disk *d = &s->disks.at[i];

        if (d->takes_replicas && (i == s->at ? is_cordoned : list_has(now.value, d->path))) {
            list = arena_format(c->arena, "%.*s%s%.*s", BYTES_ARG(list), list.len > 0 ? "," : "",
                                BYTES_ARG(d->path));
        }
    }
    for (int32_t i = 0; i < now.synonyms.len; i++) {
        has_static = has_static || now.synonyms.at[i].source == CONFIGS_FROM_STATIC;
    }
    return change(c, s, CORDON, list.len > 0 || has_static ? list : BYTES_NULL);
}

/* Prints the moves that leave the directory. */
static int print_moves(struct cli *c, const struct subject *s, const char *result)
{
    static const struct cli_column columns[] = {{"TOPIC", "topic", CLI_TEXT},
                                                {"PARTITION", "partition", CLI_NUMBER},
                                                {"SIZE", "bytes", CLI_SIZE},
                                                {"TO", "to", CLI_TEXT},
                                                {"RESULT", "result", CLI_TEXT}};
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    int32_t rows = 0;

    for (int32_t i = 0; i < s->disks.replica_count; i++) {
        const struct disk_replica *r = &s->disks.replicas[i];

        if (r->from == s->at && r->to != DISK_NONE) {
            cli_cell(t, r->topic);
            cli_cell_number(t, r->partition);
            cli_cell_number(t, r->bytes);
            cli_cell(t, s->disks.at[r->to].path);
            cli_cell(t, bytes_of(result));
            rows++;
        }
    }
    return rows == 0 && c->format == CLI_TABLE ? cli_table_drop(t) : cli_table_end(t);
}

static void explain_metadata(struct cli *c, const struct subject *s)
{
    cli_note(
        c,
        "%.*s has the node's metadata, which no drain moves, so the node cannot start without it\n"
        "  to retire its disk, stop the node, copy the directory to another disk with 'cp -a', and "
        "put the copy's path in the settings instead\n"
        "  if the copy already runs at this same path, lift its cordon with 'weir disk drain "
        "--cancel'",
        BYTES_ARG(s->drain.path));
}

static void explain_removal(struct cli *c, const struct subject *s)
{
    const struct bytes word = cli_quoted(c->arena, s->drain.path);

    if (s->disks.at[s->at].has_metadata) {
        explain_metadata(c, s);
    } else {
        cli_note(c,
                 "to remove the empty directory, take it out of log.dirs, restart the node, and "
                 "run 'weir disk remove %d %.*s'",
                 s->drain.node, BYTES_ARG(word));
    }
}

static void mention_throttle(struct cli *c, const struct subject *s)
{
    if (setting_of(s, THROTTLE).config_source == CONFIGS_FROM_BROKER) {
        cli_note(c,
                 "moves on this node stay throttled until 'weir config unset " THROTTLE
                 " --broker %d'",
                 s->drain.node);
    }
}

/* ---- drain ---- */

/* The cordon goes first, so that a command that still watches does not start the moves again. */
static int cancel(struct cli *c, struct subject *s)
{
    const bool is_moving = s->disks.at[s->at].moving_out > 0;

    CLI_TRY(set_cordon(c, s, false));
    for (int32_t i = 0; i < s->disks.replica_count; i++) {
        struct disk_replica *r = &s->disks.replicas[i];

        r->to = r->from == s->at && r->to != DISK_NONE ? r->from : DISK_NONE;
    }
    if (cli_has(c, CLI_OPT_DRY_RUN)) {
        return print_moves(c, s, "would be cancelled");
    }
    CLI_TRY(is_moving ? disk_moves_start(c, s->drain.node, &s->disks, s->at) : CLI_OK);
    cli_note(c, "the drain is cancelled; replicas that have already moved stay where they are");
    mention_throttle(c, s);
    return print_moves(c, s, "cancelled");
}

static int check_drain(struct cli *c, const struct subject *s)
{
    bool has_target = false;
    int level = -1;

    if (s->disks.at[s->at].error != KAFKA_NONE) {
        return cli_fail(c, CLI_REFUSED,
                        "the directory is offline, so nothing can be copied from it; 'weir cluster "
                        "health' lists the replicas that are not rebuilt");
    }
    if (!s->disks.at[s->at].takes_replicas) {
        explain_metadata(c, s);
        return CLI_REFUSED;
    }
    for (int32_t i = 0; i < s->disks.count; i++) {
        const struct node_disk *d = &s->disks.at[i];

        has_target = has_target ||
                     (i != s->at && d->takes_replicas && !d->is_cordoned && d->error == KAFKA_NONE);
    }
    if (!has_target) {
        return cli_fail(c, CLI_REFUSED,
                        "the node has no other directory that is online and not cordoned; add one, "
                        "or empty the node with 'weir cluster drain %d'",
                        s->drain.node);
    }
    CLI_TRY(cli_check(c, feature_level_query(c, &level), "feature level"));
    return level < 0 || level >= DRAIN_FEATURE_LEVEL
               ? CLI_OK
               : cli_fail(c, CLI_REFUSED,
                          "draining a disk needs feature level %d, and the cluster is at %d; "
                          "finish the upgrade first",
                          DRAIN_FEATURE_LEVEL, level);
}

static void print_targets(struct cli *c, const struct subject *s)
{
    for (int32_t i = 0; i < s->disks.count; i++) {
        const struct node_disk *d = &s->disks.at[i];

        if (i != s->at && d->takes_replicas && !d->is_cordoned && d->total_bytes > 0) {
            cli_note(c, "%.*s would be %" PRId64 " %% full, with %s free", BYTES_ARG(d->path),
                     move_percent(d->total_bytes - d->free_bytes, d->total_bytes),
                     cli_size(c->arena, MAX(d->free_bytes, 0)));
        }
    }
}

static int run_drain(struct cli *c, const struct subject *s, int64_t rate)
{
    const struct describe_configs_response_config before = setting_of(s, THROTTLE);
    const struct bytes throttle = arena_format(c->arena, "%" PRId64, rate);
    /* An equal value is what an interrupted run has left. */
    const bool restores =
        before.config_source == CONFIGS_FROM_BROKER && !bytes_equal(before.value, throttle);

    CLI_TRY(set_cordon(c, s, true));
    CLI_TRY(rate > 0 ? change(c, s, THROTTLE, throttle) : CLI_OK);
    CLI_TRY(disk_moves_start(c, s->drain.node, &s->disks, s->at));
    CLI_TRY(print_moves(c, s, "started"));
    (void)fflush(cli_out(c));
    if (rate == 0) {
        mention_throttle(c, s);
    }
    const int exit = disk_moves_watch(c, &s->drain);

    if (rate > 0 && exit != CLI_INTERRUPTED) {
        CLI_TRY(change(c, s, THROTTLE, restores ? before.value : BYTES_NULL));
        if (restores) {
            mention_throttle(c, s);
        }
    }
    if (exit == CLI_OK) {
        cli_note(c, "%.*s has no replicas, and stays cordoned", BYTES_ARG(s->drain.path));
        explain_removal(c, s);
    }
    return exit;
}

int command_disk_drain(struct cli *c)
{
    struct subject s = {0};
    int64_t rate;

    CLI_TRY(move_throttle_rate(c, &rate));
    CLI_TRY(load(c, &s));
    if (s.at == DISK_NONE) {
        return cli_fail(c, CLI_NOT_FOUND, "node %d has no directory %.*s; see 'weir disk list'",
                        s.drain.node, BYTES_ARG(s.drain.path));
    }
    if (cli_has(c, CLI_OPT_CANCEL)) {
        return cancel(c, &s);
    }
    CLI_TRY(check_drain(c, &s));
    const struct node_disk before = s.disks.at[s.at];
    const int32_t left = disk_moves_plan(&s.disks, s.at, s.drain.limit_percent);

    print_targets(c, &s);
    if (left > 0) {
        cli_note(c, "%d of %d replicas fit in no other directory without filling it beyond %d %%",
                 left, before.replicas, s.drain.limit_percent);
    }
    if (left > 0 && !cli_has(c, CLI_OPT_FORCE)) {
        return cli_fail(c, CLI_REFUSED,
                        "nothing was moved. Add a disk, or move replicas to other nodes with 'weir "
                        "partition move'; --force would move only those that fit");
    }
    if (cli_has(c, CLI_OPT_DRY_RUN)) {
        if (before.has_metadata) {
            explain_metadata(c, &s);
        }
        return print_moves(c, &s, "planned");
    }
    CLI_TRY(cli_confirm(
        c,
        cli_cstr(c->arena,
                 arena_format(c->arena,
                              "Cordon the directory, which holds %s, and move %d of its replicas",
                              cli_size(c->arena, before.bytes), before.replicas - left))));
    return run_drain(c, &s, rate);
}

/* ---- remove ---- */

int command_disk_remove(struct cli *c)
{
    struct subject s = {0};

    CLI_TRY(load(c, &s));
    if (s.at != DISK_NONE) {
        const struct node_disk *d = &s.disks.at[s.at];

        if (d->error != KAFKA_NONE) {
            return cli_fail(
                c, CLI_REFUSED,
                "the offline directory is still in log.dirs: take it out, and restart the node");
        }
        if (d->takes_replicas && (!d->is_cordoned || d->replicas + d->moving_in > 0)) {
            return cli_fail(c, CLI_REFUSED, "the directory is in use; first run 'weir disk drain'");
        }
        explain_removal(c, &s);
        return CLI_REFUSED;
    }
    const struct cluster_node *node = cluster_node_find(&s.nodes, s.drain.node);
    const int32_t unlisted = node == NULL ? 0 : node->replicas - s.disks.replica_count;
    /* The metadata lacks the topics that this user may not see. */
    const int32_t missing = MAX(unlisted, s.disks.offline_replica_count);

    if (missing > 0) {
        return cli_fail(
            c, CLI_REFUSED,
            "keep the disk: node %d lacks %d of its replicas, which may be on it. Wait until they "
            "are rebuilt, or put the directory back in log.dirs and drain it",
            s.drain.node, missing);
    }
    if (!list_has(setting_of(&s, CORDON).value, s.drain.path)) {
        cli_note(c,
                 "nothing to do: node %d has all its replicas, and no directory or cordon with "
                 "exactly this path",
                 s.drain.node);
        return CLI_OK;
    }
    CLI_TRY(set_cordon(c, &s, false));
    cli_note(c, "node %d has all its replicas without %.*s, whose cordon is now removed",
             s.drain.node, BYTES_ARG(s.drain.path));
    return CLI_OK;
}
