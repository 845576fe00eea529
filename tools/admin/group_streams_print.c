/* tools/admin/group_streams_print.c: prints a streams group's status, tasks and topology for `weir group describe`.
 *
 * Tables write tasks like partitions, as subtopology[partitions].
 */
#include "tools/admin/group_streams.h"

#include "tools/admin/group_text.h"
#include "tools/cli/cli_internal.h"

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

static void print_names(struct json_out *o, const char *key, struct string_array names)
{
    json_out_open(o, key, '[');
    for (int32_t i = 0; i < names.len; i++) {
        json_out_string_member(o, NULL, names.at[i]);
    }
    json_out_close(o, ']');
}

static void print_topic_infos(struct json_out *o, const char *key, topic_infos topics)
{
    json_out_open(o, key, '[');
    for (int32_t i = 0; i < topics.len; i++) {
        json_out_string_member(o, NULL, topics.at[i].name);
    }
    json_out_close(o, ']');
}

static void print_subtopologies(struct json_out *o,
                                struct streams_group_describe_response_subtopologies all)
{
    json_out_open(o, "subtopologies", '[');
    for (int32_t i = 0; i < all.len; i++) {
        json_out_open(o, NULL, '{');
        json_out_string_member(o, "subtopology", all.at[i].subtopology_id);
        print_names(o, "sources", all.at[i].source_topics);
        print_topic_infos(o, "repartition_sources", all.at[i].repartition_source_topics);
        print_names(o, "repartition_sinks", all.at[i].repartition_sink_topics);
        print_topic_infos(o, "changelogs", all.at[i].state_changelog_topics);
        json_out_close(o, '}');
    }
    json_out_close(o, ']');
}

void group_streams_print_json(struct json_out *o, const struct group_view_group *g)
{
    const struct streams_group_describe_response_topology *topology = g->streams->topology;

    json_out_open(o, "streams", '{');
    json_out_open(o, "status", '[');
    for (int32_t i = 0; i < g->streams->weir_status.len; i++) {
        const struct streams_group_describe_response_status *s = &g->streams->weir_status.at[i];
        struct status_kind kind = status_kind_of(s->status_code);

        json_out_open(o, NULL, '{');
        json_out_string_member(o, "status", bytes_of(kind.name));
        json_out_string_member(o, "advice", bytes_of(kind.advice));
        json_out_string_member(o, "detail", s->status_detail);
        json_out_close(o, '}');
    }
    json_out_close(o, ']');
    if (topology == NULL) {
        json_out_null_member(o, "topology_epoch");
    } else {
        json_out_int_member(o, "topology_epoch", topology->epoch);
    }
    if (topology == NULL || topology->subtopologies.len < 0) {
        json_out_null_member(o, "subtopologies");
    } else {
        print_subtopologies(o, topology->subtopologies);
    }
    json_out_close(o, '}');
}

static void print_task_ids(struct json_out *o, const char *key, task_ids tasks)
{
    json_out_open(o, key, '[');
    for (int32_t i = 0; i < tasks.len; i++) {
        for (int32_t k = 0; k < tasks.at[i].partitions.len; k++) {
            json_out_open(o, NULL, '{');
            json_out_string_member(o, "subtopology", tasks.at[i].subtopology_id);
            json_out_int_member(o, "partition", tasks.at[i].partitions.at[k]);
            json_out_close(o, '}');
        }
    }
    json_out_close(o, ']');
}

void group_streams_print_member_json(struct json_out *o, const struct group_view_group *g,
                                     int32_t member)
{
    const struct streams_group_describe_response_member *m = &g->streams->members.at[member];

    json_out_open(o, "streams", '{');
    json_out_string_member(o, "process", m->process_id);
    if (m->user_endpoint == NULL) {
        json_out_null_member(o, "endpoint_host");
        json_out_null_member(o, "endpoint_port");
    } else {
        json_out_string_member(o, "endpoint_host", m->user_endpoint->host);
        json_out_int_member(o, "endpoint_port", m->user_endpoint->port);
    }
    print_task_ids(o, "active", m->assignment.active_tasks);
    print_task_ids(o, "standby", m->assignment.standby_tasks);
    print_task_ids(o, "target_active", m->target_assignment.active_tasks);
    print_task_ids(o, "target_standby", m->target_assignment.standby_tasks);
    json_out_close(o, '}');
}
