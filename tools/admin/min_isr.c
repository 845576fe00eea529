/* tools/admin/min_isr.c: reads min.insync.replicas of many topics with one request.
 *
 * WHY      Results come in request order, so each lookup only has to check the entry after the previous match.
 */
#include "tools/admin/min_isr.h"

enum { RESOURCE_TOPIC = 2 };

static bool is_behind(const struct metadata_response_topic *t)
{
    for (int32_t i = 0; i < t->partitions.len; i++) {
        if (t->partitions.at[i].isr_nodes.len < t->partitions.at[i].replica_nodes.len) {
            return true;
        }
    }
    return false;
}

struct min_isr min_isr_load(struct cli *c, const struct metadata_response_topics *topics,
                            bool behind)
{
    struct describe_configs_request rq;
    struct describe_configs_response rs;
    struct client_call call = {
        .broker = CLIENT_ANY_BROKER, .api = API_DESCRIBE_CONFIGS, .request = &rq, .response = &rs};
    struct string_array key = string_array_new(c->arena, 1);
    int32_t count = 0;

    describe_configs_request_init(&rq);
    rq.resources = describe_configs_request_resources_new(c->arena, topics->len);
    if (key.len == 0 || rq.resources.len < topics->len) {
        return (struct min_isr){0};
    }
    key.at[0] = BYTES("min.insync.replicas");
    for (int32_t i = 0; i < topics->len; i++) {
        if (!behind || is_behind(&topics->at[i])) {
            struct describe_configs_request_resource *to = &rq.resources.at[count++];
            to->resource_type = RESOURCE_TOPIC;
            to->resource_name = topics->at[i].name;
            to->configuration_keys = key;
        }
    }
    rq.resources.len = count;
    return count > 0 && client_do(c->client, &call, c->arena) == OK
               ? (struct min_isr){.settings = rs.results}
               : (struct min_isr){0};
}

int64_t min_isr_of(struct min_isr *m, struct bytes topic)
{
    int64_t minimum = 1;

    if (m->next < m->settings.len && bytes_equal(m->settings.at[m->next].resource_name, topic)) {
        const struct describe_configs_response_result *r = &m->settings.at[m->next++];
        if (r->configs.len != 1 || bytes_to_i64(r->configs.at[0].value, &minimum) != OK) {
            return 1;
        }
    }
    return minimum;
}
