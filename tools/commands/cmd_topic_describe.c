/* tools/commands/cmd_topic_describe.c: one topic, whole: partitions, leaders, offsets, settings that are not the default.
 *
 * FORMAT   For eyes: a line of summary, the settings with who set them, the partitions. json and jsonl: an object
 *          for each topic. csv and name: the partitions alone.
 * FAILURE  Offsets of a partition without a leader are shown as "-", and settings that cannot be read are left out. Both are
 *          reported, and the exit status is 6.
 */
#include "tools/cli/cli_internal.h"

#include "tools/admin/cluster.h"
#include "tools/admin/cluster_sizes.h"
#include "tools/admin/configs.h"
#include "tools/admin/remote_logs.h"
#include "tools/cli/cli_advice.h"
#include "tools/links/link_health.h"
#include "tools/records/json_file.h"

#include <stdio.h>

struct description {
    struct metadata_response_topic topic;
    const struct cluster_offset *starts, *ends; /* by partition; NULL: unknown */
    struct cluster_sizes sizes;
    struct describe_configs_response_configs configs;
    struct topic_mirror mirror;
    const struct describe_remote_logs_response_partition
        *remote; /* by partition; NULL: not tiered */
    bool is_incomplete;
};

static const struct cluster_size *next_deletion(const struct description *d, int32_t partition)
{
    return cluster_next_deletion(&d->sizes, d->topic.name, partition);
}

static const char *source_name(int8_t source)
{
    static const char *const names[] = {
        "unknown", "topic", "broker", "cluster default", "settings of the broker", "built in"};

    return names[source >= 0 && source < (int)COUNT_OF(names) ? source : 0];
}

/* ---- asking ---- */

/* The settings that somebody set, moved to the front. */
static void keep_set(struct describe_configs_response_configs *configs)
{
    int32_t kept = 0;

    for (int32_t i = 0; i < configs->len; i++) {
        if (configs->at[i].config_source != CONFIGS_FROM_DEFAULT) {
            configs->at[kept++] = configs->at[i];
        }
    }
    configs->len = kept;
}

static void ask_configs(struct cli *c, struct description *d)
{
    struct configs_target target = {CONFIGS_TOPIC, d->topic.name, CLIENT_ANY_BROKER};
    enum err e = configs_read(c, &target, &d->configs);

    if (e == OK) {
        keep_set(&d->configs);
        return;
    }
    d->configs.len = 0;
    d->is_incomplete = true;
    cli_note(c, "the settings of %.*s are unknown: %s%s", BYTES_ARG(d->topic.name), err_reason(),
             client_is_denial(c->refusal) ? "\n  reading them needs DescribeConfigs on the topic"
                                          : "");
}

/* A request to a node that hangs can outlast a failover. The partitions are then loaded again, so that the leaders and in-sync
 * replicas are as recent as the offsets. */
static void follow_failover(struct cli *c, struct description *d,
                            const struct cluster_offset *answers)
{
    struct metadata_response_topic now;

    for (int32_t i = 0; i < d->topic.partitions.len; i++) {
        int32_t before = d->topic.partitions.at[i].leader_id;

        if (answers[i].leader == before || answers[i].leader < 0) {
            continue;
        }
        if (before >= 0) {
            cli_note(c,
                     "warning: node %d lost the leadership of %.*s[%d] while this command "
                     "ran" CLI_SEE_HEALTH,
                     before, BYTES_ARG(d->topic.name), answers[i].partition);
        }
        if (cluster_topic(c, c->arena, d->topic.name, &now) == CLI_OK &&
            now.partitions.len == d->topic.partitions.len) {
            d->topic = now;
        }
        return;
    }
}

/* Returns NULL without memory. A leader that does not answer is cleared, so that no later request waits for it again. */
static const struct cluster_offset *query_offsets(struct cli *c, struct description *d, int64_t at)
{
    struct cluster_offset *answers = cluster_offsets_of(c->arena, &d->topic, at);

    if (answers == NULL) {
        return NULL;
    }
    (void)cluster_offsets(c->client, c->arena, answers, d->topic.partitions.len, CLUSTER_READ_ALL);
    follow_failover(c, d, answers);
    for (int32_t i = 0; i < d->topic.partitions.len; i++) {
        if (answers[i].error == KAFKA_LEADER_NOT_AVAILABLE) {
            d->topic.partitions.at[i].leader_id = CLIENT_ANY_BROKER;
        }
    }
    return answers;
}

static bool is_tiered(const struct description *d)
{
    for (int32_t i = 0; i < d->configs.len; i++) {
        if (bytes_equal(d->configs.at[i].name, BYTES("remote.storage.enable"))) {
            return bytes_equal_ignoring_case(bytes_trim(d->configs.at[i].value), BYTES("true"));
        }
    }
    return false;
}

static int ask_all(struct cli *c, struct bytes name, struct description *d)
{
    CLI_TRY(cluster_topic(c, c->arena, name, &d->topic));
    int32_t count = d->topic.partitions.len;
    const struct cluster_offset *starts = query_offsets(c, d, CLUSTER_OFFSET_START);
    const struct cluster_offset *ends = query_offsets(c, d, CLUSTER_OFFSET_END);
    if (starts == NULL || ends == NULL) {
        return cli_fail(c, CLI_REFUSED, "out of memory for %d partitions", count);
    }
    d->is_incomplete =
        cluster_report_failed(c, ends, count) > 0 || cluster_report_failed(c, starts, count) > 0;
    d->starts = starts;
    d->ends = ends;
    d->sizes = cluster_sizes_of_topic(c, &d->topic);
    if (c->format != CLI_CSV && c->format != CLI_NAME) {
        ask_configs(c, d);
        d->mirror = link_mirror_of_topic(c, name);
    }
    d->remote = is_tiered(d) ? remote_logs_of_topic(c, &d->topic) : NULL;
    return CLI_OK;
}

/* ---- for eyes ---- */

static void cell_list(struct cli_table *t, struct cli *c, const struct int32_array *list)
{
    struct bytes text = BYTES("");

    for (int32_t i = 0; i < list->len; i++) {
        text = arena_format(c->arena, "%.*s%s%d", BYTES_ARG(text), i == 0 ? "" : ",", list->at[i]);
    }
    cli_cell(t, text.len == 0 ? BYTES_NULL : text);
}

static void cell_offset(struct cli_table *t, const struct cluster_offset *o)
{
    if (o->error == KAFKA_NONE) {
        cli_cell_number(t, o->offset);
    } else {
        cli_cell_none(t);
    }
}

static void add_rows(struct cli *c, struct cli_table *t, const struct description *d)
{
    for (int32_t i = 0; i < d->topic.partitions.len; i++) {
        const struct metadata_response_partition *p = &d->topic.partitions.at[i];
        cli_cell(t, d->topic.name);
        cli_cell_number(t, p->partition_index);
        if (p->leader_id >= 0) {
            cli_cell_number(t, p->leader_id);
        } else {
            cli_cell_none(t);
        }
        cell_list(t, c, &p->replica_nodes);
        cell_list(t, c, &p->isr_nodes);
        cell_offset(t, &d->starts[i]);
        cell_offset(t, &d->ends[i]);
        cluster_next_deletion_cells(t, next_deletion(d, p->partition_index));
    }
}

static void print_summary(const struct description *d)
{
    char id[UUID_TEXT_BYTES + 1];
    int32_t partitions = d->topic.partitions.len, replicas = cluster_replicas(&d->topic);

    uuid_text(d->topic.topic_id, id);
    (void)printf("%.*s: %d partition%s, %d replica%s", BYTES_ARG(d->topic.name), partitions,
                 partitions == 1 ? "" : "s", replicas, replicas == 1 ? "" : "s");
    if (!uuid_is_zero(d->topic.topic_id)) {
        (void)printf(", id %s", id);
    }
    (void)puts(d->topic.is_internal ? ", internal" : "");
    if (d->mirror.is_read_only) {
        (void)printf("  read-only mirror of %.*s, by link %.*s: %.*s%s%.*s\n",
                     BYTES_ARG(d->mirror.source), BYTES_ARG(d->mirror.link),
                     BYTES_ARG(d->mirror.state), d->mirror.reason.len > 0 ? ", " : "",
                     BYTES_ARG(d->mirror.reason));
    }
    for (int32_t i = 0; i < d->configs.len; i++) {
        const struct describe_configs_response_config *k = &d->configs.at[i];
        struct bytes value = k->value.at == NULL ? BYTES("-") : k->value;
        (void)printf("  %.*s=%.*s (%s)\n", BYTES_ARG(k->name), BYTES_ARG(value),
                     source_name(k->config_source));
    }
}

/* ---- for programs ---- */

static void print_list(struct json_out *out, const char *name, const struct int32_array *list)
{
    json_out_open(out, name, '[');
    for (int32_t i = 0; i < list->len; i++) {
        json_out_int_member(out, NULL, list->at[i]);
    }
    json_out_close(out, ']');
}

static void print_offset(struct json_out *out, const char *name, const struct cluster_offset *o)
{
    if (o->error == KAFKA_NONE) {
        json_out_int_member(out, name, o->offset);
    } else {
        json_out_null_member(out, name);
    }
}

static void print_partition(struct json_out *out, const struct description *d, int32_t i)
{
    const struct metadata_response_partition *p = &d->topic.partitions.at[i];

    json_out_open(out, NULL, '{');
    json_out_int_member(out, "partition", p->partition_index);
    if (p->leader_id >= 0) {
        json_out_int_member(out, "leader", p->leader_id);
    } else {
        json_out_null_member(out, "leader");
    }
    json_out_int_member(out, "leader_epoch", p->leader_epoch);
    print_list(out, "replicas", &p->replica_nodes);
    print_list(out, "isr", &p->isr_nodes);
    print_list(out, "offline", &p->offline_replicas);
    print_offset(out, "start", &d->starts[i]);
    print_offset(out, "end", &d->ends[i]);
    const struct cluster_size *next = next_deletion(d, p->partition_index);
    if (next == NULL) {
        json_out_null_member(out, "next_deletion_ms");
        json_out_null_member(out, "next_deletion_by");
    } else {
        json_out_int_member(out, "next_deletion_ms", next->next_deletion_ms);
        json_out_string_member(out, "next_deletion_by", next->next_deletion_by);
    }
    if (d->remote != NULL) {
        json_out_key(out, "remote");
        remote_log_print_json(out->stream, &d->remote[i]);
    }
    json_out_close(out, '}');
}

static void print_object(struct json_out *out, const struct description *d)
{
    char id[UUID_TEXT_BYTES + 1];

    uuid_text(d->topic.topic_id, id);
    json_out_open(out, NULL, '{');
    json_out_string_member(out, "topic", d->topic.name);
    json_out_string_member(out, "id", bytes_of(id));
    json_out_bool_member(out, "internal", d->topic.is_internal);
    json_out_open(out, "configs", '[');
    for (int32_t i = 0; i < d->configs.len; i++) {
        const struct describe_configs_response_config *k = &d->configs.at[i];
        json_out_open(out, NULL, '{');
        json_out_string_member(out, "name", k->name);
        json_out_string_member(out, "value", k->value);
        json_out_string_member(out, "source", bytes_of(source_name(k->config_source)));
        json_out_close(out, '}');
    }
    json_out_close(out, ']');
    json_out_open(out, "partitions", '[');
    for (int32_t i = 0; i < d->topic.partitions.len; i++) {
        print_partition(out, d, i);
    }
    json_out_close(out, ']');
    if (d->mirror.link.at != NULL) {
        json_out_open(out, "mirror", '{');
        json_out_string_member(out, "link", d->mirror.link);
        json_out_string_member(out, "state", d->mirror.state);
        json_out_bool_member(out, "read_only", d->mirror.is_read_only);
        json_out_close(out, '}');
    }
    json_out_close(out, '}');
}

/* ---- the command ---- */

static struct cli_table *begin(struct cli *c)
{
    static const struct cli_column columns[] = {
        {"TOPIC", "topic", CLI_TEXT},
        {"PARTITION", "partition", CLI_NUMBER},
        {"LEADER", "leader", CLI_NUMBER},
        {"REPLICAS", "replicas", CLI_TEXT},
        {"ISR", "isr", CLI_TEXT},
        {"START", "start", CLI_NUMBER},
        {"END", "end", CLI_NUMBER},
        {"DELETES-IN", "next_deletion_ms", CLI_DURATION},
        {"DELETE-REASON", "next_deletion_by", CLI_TEXT},
    };

    return cli_table_begin(c, columns, COUNT_OF(columns));
}

/* One topic that was found; `at` counts those printed before. */
static int print_one(struct cli *c, const struct description *d, int at)
{
    if (c->format == CLI_JSON || c->format == CLI_JSONL) {
        (void)fputs(c->format == CLI_JSONL ? "" : at == 0 ? "[" : ",\n ", cli_out(c));
        struct json_out out = json_file(cli_out(c));
        print_object(&out, d);
        (void)fputs(c->format == CLI_JSONL ? "\n" : "", cli_out(c));
        return CLI_OK;
    }
    (void)fputs(at == 0 ? "" : "\n", stdout);
    print_summary(d);
    struct cli_table *t = begin(c);
    add_rows(c, t, d);
    int exit = cli_table_end(t);

    return exit == CLI_OK && d->remote != NULL
               ? remote_logs_print(c, d->remote, d->topic.partitions.len)
               : exit;
}

int command_topic_describe(struct cli *c)
{
    int exit = cli_connect(c), done = 0, incomplete = 0, last = CLI_OK;

    if (exit != CLI_OK) {
        return exit;
    }
    bool one_table = c->format == CLI_CSV || c->format == CLI_NAME;
    struct cli_table *all = one_table ? begin(c) : NULL;
    for (int i = 0; i < c->argument_count; i++) {
        struct description d = {.configs = {NULL, 0}};
        exit = ask_all(c, c->arguments[i], &d);
        if (exit == CLI_OK && all != NULL) {
            add_rows(c, all, &d);
        } else if (exit == CLI_OK) {
            exit = print_one(c, &d, done);
        }
        done += exit == CLI_OK;
        incomplete += d.is_incomplete;
        last = exit == CLI_OK ? last : exit;
    }
    if (all != NULL) {
        return cli_table_end_partly(all, done, c->argument_count - done + incomplete, last);
    }
    if (c->format == CLI_JSON) {
        (void)puts(done == 0 ? "[]" : "]");
    }
    return last == CLI_OK && incomplete == 0 ? CLI_OK : done > 0 ? CLI_PARTLY : last;
}
