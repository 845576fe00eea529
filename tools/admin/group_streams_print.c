/* tools/admin/group_streams_print.c: what `weir group describe` adds for a streams group.
 *
 * Tables write tasks like partitions, as subtopology[partitions].
 */
#include "tools/admin/group_streams.h"

#include "tools/admin/group_text.h"
#include "tools/cli/cli_internal.h"
#include "tools/records/json_text.h"

#include <stdlib.h>

typedef struct streams_group_describe_response_task_ids task_ids;
typedef struct streams_group_describe_response_topic_infos topic_infos;

struct status_kind {
    const char *name, *advice;
};

static struct status_kind status_kind_of(int8_t code)
{
    static const struct status_kind kinds[] = {
        {"stale_topology", "Upgrade the instances that run the older topology."},
        {"missing_source_topics", "Create the topics with 'weir topic create'."},
        {"incorrectly_partitioned_topics",
         "If joined topics differ in their partition counts, make them equal. If a source topic "
         "has grown, stop the "
         "application and reset it."},
        {"missing_internal_topics",
         "The broker creates them with the application's rights and settings, and tries again at "
         "each heartbeat."},
        {"shutdown_application", "The request ends when all instances have stopped."},
        {"assignment_delayed", "The group waits briefly for more members."},
        {"missing_client_tags", "Set the tags on every instance."},
    };

    return code >= 0 && (size_t)code < COUNT_OF(kinds) ? kinds[code]
                                                       : (struct status_kind){"unknown", ""};
}

/* ---- tables ---- */

void group_streams_print_status(struct cli *c, const struct group_view_group *g)
{
    for (int32_t i = 0; i < g->streams->weir_status.len; i++) {
        const struct streams_group_describe_response_status *s = &g->streams->weir_status.at[i];

        (void)printf("  status: %.*s\n    %s\n", BYTES_ARG(cli_plain(c->arena, s->status_detail)),
                     status_kind_of(s->status_code).advice);
    }
}

static struct bytes tasks_text(struct arena *a, task_ids tasks)
{
    int32_t count = 0;

    for (int32_t i = 0; i < tasks.len; i++) {
        count += tasks.at[i].partitions.len;
    }
    struct group_places p = {ARENA_ARRAY(a, struct group_place, count), 0};
    if (p.at == NULL) {
        return BYTES_NULL;
    }
    for (int32_t i = 0; i < tasks.len; i++) {
        for (int32_t k = 0; k < tasks.at[i].partitions.len; k++) {
            p.at[p.len++] =
                (struct group_place){tasks.at[i].subtopology_id, tasks.at[i].partitions.at[k]};
        }
    }
    qsort(p.at, (size_t)p.len, sizeof(*p.at), group_place_compare);
    return group_places_text(a, &p);
}

static int print_tasks(struct cli *c, const struct group_view_group *g)
{
    static const struct cli_column columns[] = {{"MEMBER", "member", CLI_TEXT},
                                                {"PROCESS", "process", CLI_TEXT},
                                                {"ENDPOINT", "endpoint", CLI_TEXT},
                                                {"ACTIVE-TASKS", "active", CLI_TEXT},
                                                {"STANDBY-TASKS", "standby", CLI_TEXT}};

    (void)putchar('\n');
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    for (int32_t i = 0; i < g->member_count; i++) {
        const struct streams_group_describe_response_member *m = &g->streams->members.at[i];

        cli_cell(t, m->member_id);
        group_cell_text(t, m->process_id);
        cli_cell(t, m->user_endpoint == NULL
                        ? BYTES_NULL
                        : arena_format(c->arena, "%.*s:%d", BYTES_ARG(m->user_endpoint->host),
                                       m->user_endpoint->port));
        cli_cell(t, tasks_text(c->arena, m->assignment.active_tasks));
        cli_cell(t, tasks_text(c->arena, m->assignment.standby_tasks));
    }
    return cli_table_end(t);
}

static void add_topic_row(struct cli_table *t, struct bytes subtopology, const char *role,
                          struct bytes topic)
{
    cli_cell(t, subtopology);
    cli_cell(t, bytes_of(role));
    cli_cell(t, topic);
}

static int print_topology(struct cli *c, struct streams_group_describe_response_subtopologies all)
{
    static const struct cli_column columns[] = {{"SUBTOPOLOGY", "subtopology", CLI_TEXT},
                                                {"ROLE", "role", CLI_TEXT},
                                                {"TOPIC", "topic", CLI_TEXT}};

    (void)putchar('\n');
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    for (int32_t i = 0; i < all.len; i++) {
        const struct streams_group_describe_response_subtopology *s = &all.at[i];

        for (int32_t k = 0; k < s->source_topics.len; k++) {
            add_topic_row(t, s->subtopology_id, "source", s->source_topics.at[k]);
        }
        for (int32_t k = 0; k < s->repartition_source_topics.len; k++) {
            add_topic_row(t, s->subtopology_id, "repartition source",
                          s->repartition_source_topics.at[k].name);
        }
        for (int32_t k = 0; k < s->repartition_sink_topics.len; k++) {
            add_topic_row(t, s->subtopology_id, "repartition sink",
                          s->repartition_sink_topics.at[k]);
        }
        for (int32_t k = 0; k < s->state_changelog_topics.len; k++) {
            add_topic_row(t, s->subtopology_id, "changelog", s->state_changelog_topics.at[k].name);
        }
    }
    return cli_table_end(t);
}

int group_streams_print_tables(struct cli *c, const struct group_view_group *g)
{
    const struct streams_group_describe_response_topology *topology = g->streams->topology;

    CLI_TRY(g->member_count > 0 ? print_tasks(c, g) : CLI_OK);
    return topology != NULL && topology->subtopologies.len > 0
               ? print_topology(c, topology->subtopologies)
               : CLI_OK;
}

/* ---- JSON ---- */

static void print_names(FILE *out, const char *key, struct string_array names)
{
    (void)fprintf(out, ",\"%s\":[", key);
    for (int32_t i = 0; i < names.len; i++) {
        (void)fputs(i == 0 ? "" : ",", out);
        json_text_print(out, names.at[i]);
    }
    (void)fputc(']', out);
}

static void print_topic_infos(FILE *out, const char *key, topic_infos topics)
{
    (void)fprintf(out, ",\"%s\":[", key);
    for (int32_t i = 0; i < topics.len; i++) {
        (void)fputs(i == 0 ? "" : ",", out);
        json_text_print(out, topics.at[i].name);
    }
    (void)fputc(']', out);
}

static void print_subtopologies(FILE *out, struct streams_group_describe_response_subtopologies all)
{
    (void)fputc('[', out);
    for (int32_t i = 0; i < all.len; i++) {
        (void)fputs(i == 0 ? "{\"subtopology\":" : ",{\"subtopology\":", out);
        json_text_print(out, all.at[i].subtopology_id);
        print_names(out, "sources", all.at[i].source_topics);
        print_topic_infos(out, "repartition_sources", all.at[i].repartition_source_topics);
        print_names(out, "repartition_sinks", all.at[i].repartition_sink_topics);
        print_topic_infos(out, "changelogs", all.at[i].state_changelog_topics);
        (void)fputc('}', out);
    }
    (void)fputc(']', out);
}

void group_streams_print_json(FILE *out, const struct group_view_group *g)
{
    const struct streams_group_describe_response_topology *topology = g->streams->topology;

    (void)fputs(",\"streams\":{\"status\":[", out);
    for (int32_t i = 0; i < g->streams->weir_status.len; i++) {
        const struct streams_group_describe_response_status *s = &g->streams->weir_status.at[i];
        struct status_kind kind = status_kind_of(s->status_code);

        (void)fprintf(out, "%s{\"status\":\"%s\",\"advice\":\"%s\",\"detail\":", i == 0 ? "" : ",",
                      kind.name, kind.advice);
        json_text_print(out, s->status_detail);
        (void)fputc('}', out);
    }
    if (topology == NULL) {
        (void)fputs("],\"topology_epoch\":null", out);
    } else {
        (void)fprintf(out, "],\"topology_epoch\":%d", topology->epoch);
    }
    (void)fputs(",\"subtopologies\":", out);
    if (topology == NULL || topology->subtopologies.len < 0) {
        (void)fputs("null", out);
    } else {
        print_subtopologies(out, topology->subtopologies);
    }
    (void)fputc('}', out);
}

static void print_task_ids(FILE *out, const char *key, task_ids tasks)
{
    const char *separator = "";

    (void)fprintf(out, ",\"%s\":[", key);
    for (int32_t i = 0; i < tasks.len; i++) {
        for (int32_t k = 0; k < tasks.at[i].partitions.len; k++) {
            (void)fprintf(out, "%s{\"subtopology\":", separator);
            json_text_print(out, tasks.at[i].subtopology_id);
            (void)fprintf(out, ",\"partition\":%d}", tasks.at[i].partitions.at[k]);
            separator = ",";
        }
    }
    (void)fputc(']', out);
}

void group_streams_print_member_json(FILE *out, const struct group_view_group *g, int32_t member)
{
    const struct streams_group_describe_response_member *m = &g->streams->members.at[member];

    (void)fputs(",\"streams\":{\"process\":", out);
    json_text_print(out, m->process_id);
    (void)fputs(",\"endpoint_host\":", out);
    if (m->user_endpoint == NULL) {
        (void)fputs("null,\"endpoint_port\":null", out);
    } else {
        json_text_print(out, m->user_endpoint->host);
        (void)fprintf(out, ",\"endpoint_port\":%d", m->user_endpoint->port);
    }
    print_task_ids(out, "active", m->assignment.active_tasks);
    print_task_ids(out, "standby", m->assignment.standby_tasks);
    print_task_ids(out, "target_active", m->target_assignment.active_tasks);
    print_task_ids(out, "target_standby", m->target_assignment.standby_tasks);
    (void)fputc('}', out);
}
