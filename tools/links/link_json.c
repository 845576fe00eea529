/* tools/links/link_json.c: prints nested objects, which tables cannot.
 *
 * Every member but an object's first begins with a comma.
 */
#include "tools/links/link_json.h"

#include "tools/records/json_text.h"

static void begin_object(FILE *out, int32_t index, const char *key, struct bytes name)
{
    (void)fprintf(out, "%s{\"%s\":", index == 0 ? "" : ",", key);
    json_text_print(out, name);
}

static void text(FILE *out, const char *key, struct bytes value)
{
    (void)fprintf(out, ",\"%s\":", key);
    if (value.len == 0) {
        (void)fputs("null", out);
    } else {
        json_text_print(out, value);
    }
}

static void number(FILE *out, const char *key, int64_t value)
{
    if (value < 0) {
        (void)fprintf(out, ",\"%s\":null", key);
    } else {
        (void)fprintf(out, ",\"%s\":%" PRId64, key, value);
    }
}

static void texts(FILE *out, const char *key, struct string_array values)
{
    (void)fprintf(out, ",\"%s\":[", key);
    for (int32_t i = 0; i < values.len; i++) {
        (void)fputs(i == 0 ? "" : ",", out);
        json_text_print(out, values.at[i]);
    }
    (void)fputc(']', out);
}

static void lag(FILE *out, struct link_lag value)
{
    number(out, "lag", value.records);
    number(out, "lag_ms", value.ms);
    number(out, "contact_age_ms", value.contact_age_ms);
}

static void print_mirror(FILE *out, int32_t index, const struct describe_links_response_mirror *m)
{
    begin_object(out, index, "topic", m->name);
    text(out, "state", m->state);
    number(out, "state_ms", m->state_ms);
    text(out, "reason", m->stop_reason);
    text(out, "message", m->message);
    lag(out, link_mirror_lag(m));
    (void)fputs(",\"partitions\":[", out);
    for (int32_t i = 0; i < m->partitions.len; i++) {
        const struct describe_links_response_partition *p = &m->partitions.at[i];
        const bool has_loss = p->lost_to > p->lost_from;

        (void)fprintf(out, "%s{\"partition\":%d", i == 0 ? "" : ",", i);
        number(out, "leader", p->leader);
        number(out, "end", p->end_offset);
        number(out, "source_end", p->source_end_offset);
        lag(out, (struct link_lag){p->lag_records, p->lag_ms, p->contact_age_ms});
        number(out, "copy_end", p->copy_end_offset);
        number(out, "lost_from", has_loss ? p->lost_from : -1);
        number(out, "lost_to", has_loss ? p->lost_to : -1);
        text(out, "message", p->message);
        (void)fputc('}', out);
    }
    (void)fputs("]}", out);
}

void link_json_print_status(FILE *out, const struct describe_links_response_link *link)
{
    begin_object(out, 0, "link", link->name);
    text(out, "state", link->state);
    text(out, "message", link->message);
    text(out, "source", link->bootstrap_servers);
    text(out, "source_cluster_id", link->source_cluster_id);
    text(out, "security", link->security);
    text(out, "source_registry", link->registry_url);
    text(out, "topic_pattern", link->topics);
    text(out, "excluded_topic_pattern", link->excluded_topics);
    text(out, "group_pattern", link->groups);
    texts(out, "skipped", link->skipped_steps);
    number(out, "replicas", link->replication_factor);
    number(out, "throttle", link->rate_limit > 0 ? link->rate_limit : -1);
    text(out, "owner", link->owner);
    number(out, "created_ms", link->created_ms);
    lag(out, link_total_lag(link));
    (void)fputs(",\"steps\":[", out);
    for (int32_t i = 0; i < link->steps.len; i++) {
        const struct describe_links_response_step *step = &link->steps.at[i];

        begin_object(out, i, "step", step->name);
        number(out, "count", step->count);
        number(out, "succeeded_ms", step->succeeded_ms);
        text(out, "failure", step->failure);
        texts(out, "notes", step->notes);
        (void)fputc('}', out);
    }
    (void)fputs("],\"topics\":[", out);
    for (int32_t i = 0; i < link->mirrors.len; i++) {
        print_mirror(out, i, &link->mirrors.at[i]);
    }
    (void)fputs("]}\n", out);
}

void link_json_print_plan(FILE *out, const struct plan_link_response *plan)
{
    begin_object(out, 0, "source_cluster_id", plan->source_cluster_id);
    (void)fputs(",\"steps\":[", out);
    for (int32_t i = 0; i < plan->steps.len; i++) {
        const struct plan_link_response_step *step = &plan->steps.at[i];

        begin_object(out, i, "step", step->name);
        number(out, "count", step->count);
        text(out, "failure", step->failure);
        texts(out, "notes", step->notes);
        (void)fputc('}', out);
    }
    (void)fputs("],\"topics\":[", out);
    for (int32_t i = 0; i < plan->topics.len; i++) {
        const struct plan_link_response_topic *topic = &plan->topics.at[i];

        begin_object(out, i, "topic", topic->name);
        number(out, "partitions", topic->partition_count);
        number(out, "replicas", topic->replication_factor);
        number(out, "records", topic->records);
        number(out, "bytes", topic->size_bytes);
        text(out, "problem", topic->problem);
        (void)fputc('}', out);
    }
    (void)fputs("]}\n", out);
}
