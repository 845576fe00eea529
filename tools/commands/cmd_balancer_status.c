/* tools/commands/cmd_balancer_status.c: `weir balancer status` shows the balancer's goals, the nodes and the running moves.
 *
 * FORMAT   JSON is one object with all three lists. CSV has only the moves.
 */
#include "tools/cli/cli_internal.h"

#include "tools/admin/balancer.h"
#include "tools/records/json_file.h"

static struct bytes goal_text(struct arena *arena,
                              const struct describe_balancer_response_intent *i)
{
    switch (i->kind) {
    case BALANCER_DRAIN:
        return arena_format(arena, "move all replicas off node %d", i->node_id);
    case BALANCER_ADD:
        return arena_format(arena, "give node %d its share", i->node_id);
    case BALANCER_BALANCE:
        return BYTES("balance the cluster");
    case BALANCER_SET_FACTOR:
        return arena_format(arena, "change the replication factor of %.*s to %d",
                            BYTES_ARG(i->topic), i->replication_factor);
    case BALANCER_MAINTENANCE:
        return arena_format(arena, "keep leaders off node %d", i->node_id);
    default:
        return BYTES("unknown");
    }
}

static struct bytes null_if_empty(struct bytes text)
{
    return text.len == 0 ? BYTES_NULL : text;
}

/* ---- JSON ---- */

static void json_known(struct json_out *o, const char *key, int64_t value)
{
    if (value < 0) {
        json_out_null_member(o, key);
    } else {
        json_out_int_member(o, key, value);
    }
}

static void json_ids(struct json_out *o, const char *key, struct int32_array ids)
{
    json_out_open(o, key, '[');
    for (int32_t i = 0; i < ids.len; i++) {
        json_out_int_member(o, NULL, ids.at[i]);
    }
    json_out_close(o, ']');
}

static void json_goal(struct json_out *o, struct arena *arena,
                      const struct describe_balancer_response_intent *i)
{
    static const char *const kinds[] = {[BALANCER_DRAIN] = "drain",
                                        [BALANCER_ADD] = "add",
                                        [BALANCER_BALANCE] = "balance",
                                        [BALANCER_SET_FACTOR] = "factor",
                                        [BALANCER_MAINTENANCE] = "maintenance"};

    json_out_open(o, NULL, '{');
    json_out_string_member(
        o, "kind",
        bytes_of(i->kind >= 0 && i->kind < (int)COUNT_OF(kinds) ? kinds[i->kind] : "unknown"));
    json_known(o, "node", i->node_id);
    json_out_nullable_member(o, "topic", null_if_empty(i->topic));
    json_out_string_member(o, "text", goal_text(arena, i));
    json_out_bool_member(o, "automatic", i->is_automatic);
    json_known(o, "throttle", i->throttle > 0 ? i->throttle : -1);
    json_known(o, "since_ms", i->created_ms);
    json_out_close(o, '}');
}

static void json_node(struct json_out *o, const struct describe_balancer_response_node *n)
{
    json_out_open(o, NULL, '{');
    json_known(o, "node", n->node_id);
    json_out_bool_member(o, "down", n->is_down);
    json_out_bool_member(o, "cordoned", n->is_cordoned);
    json_out_bool_member(o, "maintenance", n->in_maintenance);
    json_known(o, "replicas", n->replicas);
    json_known(o, "bytes", n->bytes);
    json_known(o, "disk", n->disk_bytes);
    json_known(o, "disk_free", n->disk_free_bytes);
    json_known(o, "repair_in_ms", n->repair_in_ms);
    json_out_close(o, '}');
}

static void json_move(struct json_out *o, const struct describe_balancer_response_move *m)
{
    json_out_open(o, NULL, '{');
    json_out_string_member(o, "topic", m->topic);
    json_known(o, "partition", m->partition);
    json_ids(o, "from", m->from);
    json_ids(o, "to", m->to);
    json_known(o, "bytes", m->bytes);
    json_known(o, "bytes_copied", m->bytes_copied);
    json_out_string_member(o, "reason", m->reason);
    json_out_nullable_member(o, "obstacle", null_if_empty(m->obstacle));
    json_out_bool_member(o, "manual", m->is_manual);
    json_out_close(o, '}');
}

static void print_json(const struct cli *c, const struct describe_balancer_response *d)
{
    struct json_out o = json_file(cli_out(c));

    json_out_open(&o, NULL, '{');
    json_out_string_member(&o, "state", bytes_of(balancer_state_name(d->state)));
    json_out_bool_member(&o, "automatic", d->is_automatic);
    json_out_nullable_member(&o, "obstacle", null_if_empty(d->obstacle));
    json_known(&o, "moves_running", d->moves_running);
    json_known(&o, "moves_waiting", d->moves_waiting);
    json_known(&o, "bytes_left", d->bytes_left);
    json_known(&o, "bytes_per_second", d->bytes_per_second);
    json_known(&o, "left_ms", d->time_left_ms);
    json_out_open(&o, "goals", '[');
    for (int32_t i = 0; i < d->intents.len; i++) {
        json_goal(&o, c->arena, &d->intents.at[i]);
    }
    json_out_close(&o, ']');
    json_out_open(&o, "nodes", '[');
    for (int32_t i = 0; i < d->nodes.len; i++) {
        json_node(&o, &d->nodes.at[i]);
    }
    json_out_close(&o, ']');
    json_out_open(&o, "moves", '[');
    for (int32_t i = 0; i < d->moves.len; i++) {
        json_move(&o, &d->moves.at[i]);
    }
    json_out_close(&o, ']');
    json_out_close(&o, '}');
    json_out_text(&o, "\n");
}

/* ---- tables ---- */

static void print_line(const struct cli *c, const char *label, struct bytes text)
{
    (void)fprintf(cli_out(c), "%-10s %s\n", label, cli_cstr(c->arena, cli_plain(c->arena, text)));
}

static void print_summary(const struct cli *c, const struct describe_balancer_response *d)
{
    print_line(c, "state", bytes_of(balancer_state_name(d->state)));
    print_line(c, "automatic", d->is_automatic ? BYTES("on") : BYTES("off"));
    for (int32_t i = 0; i < d->intents.len; i++) {
        print_line(c, "goal", goal_text(c->arena, &d->intents.at[i]));
    }
    if (d->moves_running > 0 || d->moves_waiting > 0) {
        print_line(c, "progress", balancer_progress_text(c->arena, d));
    }
    if (d->obstacle.len > 0) {
        print_line(c, "obstacle", d->obstacle);
    }
}

static int print_nodes(struct cli *c, const struct describe_balancer_response *d)
{
    static const struct cli_column columns[] = {{"NODE", "node", CLI_NUMBER},
                                                {"STATE", "state", CLI_TEXT},
                                                {"REPLICAS", "replicas", CLI_NUMBER},
                                                {"SIZE", "bytes", CLI_SIZE},
                                                {"DISK", "disk", CLI_SIZE},
                                                {"DISK-FREE", "disk_free", CLI_SIZE},
                                                {"REPAIR-IN", "repair_in_ms", CLI_DURATION}};
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    for (int32_t i = 0; i < d->nodes.len; i++) {
        const struct describe_balancer_response_node *n = &d->nodes.at[i];

        cli_cell_number(t, n->node_id);
        cli_cell(t, arena_format(c->arena, "%s%s%s", n->is_down ? "down" : "up",
                                 n->is_cordoned ? ", cordoned" : "",
                                 n->in_maintenance ? ", maintenance" : ""));
        cli_cell_known(t, n->replicas);
        cli_cell_known(t, n->bytes);
        cli_cell_known(t, n->disk_bytes);
        cli_cell_known(t, n->disk_free_bytes);
        cli_cell_known(t, n->repair_in_ms);
    }
    return cli_table_end(t);
}

static int print_moves(struct cli *c, const struct describe_balancer_response *d)
{
    static const struct cli_column columns[] = {
        {"TOPIC", "topic", CLI_TEXT},   {"PARTITION", "partition", CLI_NUMBER},
        {"FROM", "from", CLI_NUMBERS},  {"TO", "to", CLI_NUMBERS},
        {"SIZE", "bytes", CLI_SIZE},    {"COPIED", "bytes_copied", CLI_SIZE},
        {"REASON", "reason", CLI_TEXT}, {"OBSTACLE", "obstacle", CLI_TEXT}};
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    for (int32_t i = 0; i < d->moves.len; i++) {
        const struct describe_balancer_response_move *m = &d->moves.at[i];

        cli_cell(t, m->topic);
        cli_cell_number(t, m->partition);
        cli_cell(t, numbers_text(c->arena, &m->from));
        cli_cell(t, numbers_text(c->arena, &m->to));
        cli_cell_known(t, m->bytes);
        cli_cell_known(t, m->bytes_copied);
        cli_cell(t, m->reason);
        cli_cell(t, null_if_empty(m->obstacle));
    }
    return cli_table_end(t);
}

int command_balancer_status(struct cli *c)
{
    struct describe_balancer_response d;

    CLI_TRY(balancer_connect(c));
    CLI_TRY(cli_check(c, balancer_describe(c, &d), "balancer"));
    if (d.moves.len < d.moves_running) {
        cli_note(c, "only %d of %d running moves are listed", d.moves.len, d.moves_running);
    }
    if (c->format == CLI_JSON || c->format == CLI_JSONL) {
        print_json(c, &d);
        return CLI_OK;
    }
    if (c->format != CLI_TABLE) {
        return print_moves(c, &d);
    }
    print_summary(c, &d);
    (void)fputc('\n', cli_out(c));
    CLI_TRY(print_nodes(c, &d));
    if (d.moves.len == 0) {
        return CLI_OK;
    }
    (void)fputc('\n', cli_out(c));
    return print_moves(c, &d);
}
