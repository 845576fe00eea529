/* broker/coordinators/groups/streams/topology_request.c: converts and validates the topology of a joining member.
 *
 * Clients and their tests match the text of some errors, so those have Kafka's wording.
 */
#include "broker/coordinators/groups/streams/topology_internal.h"
#include "broker/image/internal_topics.h"
#include "broker/image/topic_name.h"

/* Messages quote at most this much of what a client sent. */
enum { QUOTED_NAMES_MAX = 20, QUOTED_BYTES_MAX = 300 };

#define QUOTED(name) BYTES_ARG(quoted(name))

/* A prefix of the name that does not end inside a UTF-8 character. */
static struct bytes quoted(struct bytes name)
{
    size_t len = MIN(name.len, (size_t)QUOTED_BYTES_MAX);

    while (len > 0 && len < name.len && (name.at[len] & 0xc0) == 0x80) {
        len--;
    }
    return (struct bytes){name.at, len};
}

static struct streams_group_topology_value_topic_infos
convert_topics(struct arena *a, struct streams_group_heartbeat_request_topic_infos in)
{
    struct streams_group_topology_value_topic_infos out =
        streams_group_topology_value_topic_infos_new(a, in.len);

    for (int32_t i = 0; i < out.len; i++) {
        topic_info *t = &out.at[i];

        t->name = in.at[i].name;
        t->partitions = in.at[i].partitions;
        t->replication_factor = in.at[i].replication_factor;
        t->topic_configs =
            streams_group_topology_value_topic_configs_new(a, in.at[i].topic_configs.len);
        for (int32_t k = 0; k < t->topic_configs.len; k++) {
            t->topic_configs.at[k].key = in.at[i].topic_configs.at[k].key;
            t->topic_configs.at[k].value = in.at[i].topic_configs.at[k].value;
        }
    }
    return out;
}

static void convert(struct arena *a, const struct streams_group_heartbeat_request_topology *in,
                    struct streams_group_topology_value *out)
{
    streams_group_topology_value_init(out);
    out->epoch = in->epoch;
    out->subtopologies = streams_group_topology_value_subtopologies_new(a, in->subtopologies.len);
    for (int32_t i = 0; i < out->subtopologies.len; i++) {
        const struct streams_group_heartbeat_request_subtopology *from = &in->subtopologies.at[i];
        subtopology *s = &out->subtopologies.at[i];

        s->subtopology_id = from->subtopology_id;
        s->source_topics = from->source_topics;
        s->source_topic_regex = from->source_topic_regex;
        s->repartition_sink_topics = from->repartition_sink_topics;
        s->state_changelog_topics = convert_topics(a, from->state_changelog_topics);
        s->repartition_source_topics = convert_topics(a, from->repartition_source_topics);
        s->copartition_groups =
            streams_group_topology_value_copartition_groups_new(a, from->copartition_groups.len);
        for (int32_t k = 0; k < s->copartition_groups.len; k++) {
            copartition_group *c = &s->copartition_groups.at[k];

            c->source_topics = from->copartition_groups.at[k].source_topics;
            c->source_topic_regex = from->copartition_groups.at[k].source_topic_regex;
            c->repartition_source_topics = from->copartition_groups.at[k].repartition_source_topics;
        }
    }
}

/* ---- topic names ---- */

struct rejected_names {
    bool (*rejects)(struct bytes name);
    struct bytes at[QUOTED_NAMES_MAX];
    int32_t len;
};

static bool is_reserved(struct bytes name)
{
    return bytes_equal(name, OFFSETS_TOPIC) || bytes_equal(name, TRANSACTIONS_TOPIC) ||
           bytes_equal(name, SHARE_STATE_TOPIC);
}

static bool is_invalid(struct bytes name)
{
    return !topic_name_is_valid(name);
}

static void check_name(struct rejected_names *r, struct bytes name)
{
    if (r->len == QUOTED_NAMES_MAX || !r->rejects(name)) {
        return;
    }
    for (int32_t i = 0; i < r->len; i++) {
        if (bytes_equal(r->at[i], name)) {
            return;
        }
    }
    r->at[r->len++] = name;
}

/* The rejected names, separated by commas, or null if there are none. */
static struct bytes list_rejected(struct arena *a, const struct streams_group_topology_value *v,
                                  bool (*rejects)(struct bytes name))
{
    struct rejected_names r = {.rejects = rejects};
    struct bytes list = BYTES_NULL;

    for (int32_t i = 0; i < v->subtopologies.len; i++) {
        const subtopology *s = &v->subtopologies.at[i];

        for (int32_t k = 0; k < s->source_topics.len; k++) {
            check_name(&r, s->source_topics.at[k]);
        }
        for (int32_t k = 0; k < s->repartition_sink_topics.len; k++) {
            check_name(&r, s->repartition_sink_topics.at[k]);
        }
        for (int32_t k = 0; k < s->repartition_source_topics.len; k++) {
            check_name(&r, s->repartition_source_topics.at[k].name);
        }
        for (int32_t k = 0; k < s->state_changelog_topics.len; k++) {
            check_name(&r, s->state_changelog_topics.at[k].name);
        }
    }
    for (int32_t i = 0; i < r.len && !a->exhausted; i++) {
        list = i == 0 ? arena_format(a, "%.*s", QUOTED(r.at[i]))
                      : arena_format(a, "%.*s,%.*s", BYTES_ARG(list), QUOTED(r.at[i]));
    }
    return list;
}

/* ---- checks: each returns the reason for a rejection, or null ---- */

static struct bytes check_names(struct arena *a, const struct streams_group_topology_value *v)
{
    struct bytes list = list_rejected(a, v, is_reserved);

    if (list.at != NULL) {
        return arena_format(
            a, "Use of Kafka internal topics %.*s in a Kafka Streams topology is prohibited.",
            BYTES_ARG(list));
    }
    list = list_rejected(a, v, is_invalid);
    if (list.at != NULL) {
        return arena_format(a, "Topic names %.*s are not valid topic names.", BYTES_ARG(list));
    }
    return BYTES_NULL;
}

static struct bytes check_supported(struct arena *a, const struct streams_group_topology_value *v)
{
    size_t bytes = streams_group_topology_value_size(v, 0);

    if (bytes > STREAMS_TOPOLOGY_BYTES_MAX) {
        return arena_format(a, "The topology has %zu bytes, but the limit is %d.", bytes,
                            STREAMS_TOPOLOGY_BYTES_MAX);
    }
    for (int32_t i = 0; i < v->subtopologies.len; i++) {
        if (v->subtopologies.at[i].subtopology_id.len > STREAMS_SUBTOPOLOGY_ID_BYTES_MAX) {
            return arena_format(a, "A subtopology id may have at most %d bytes.",
                                STREAMS_SUBTOPOLOGY_ID_BYTES_MAX);
        }
        if (v->subtopologies.at[i].source_topic_regex.len > 0) {
            return BYTES("Regular expressions for source topics are not supported yet.");
        }
    }
    return BYTES_NULL;
}

static bool indexes_are_below(struct int16_array indexes, int32_t limit)
{
    for (int32_t i = 0; i < indexes.len; i++) {
        if (indexes.at[i] < 0 || indexes.at[i] >= limit) {
            return false;
        }
    }
    return true;
}

static struct bytes check_subtopology(struct arena *a, const subtopology *s)
{
    for (int32_t k = 0; k < s->state_changelog_topics.len; k++) {
        const topic_info *t = &s->state_changelog_topics.at[k];

        if (t->partitions != 0) {
            return arena_format(
                a,
                "Changelog topic %.*s must have an undefined partition count, but it is set to %d.",
                BYTES_ARG(t->name), t->partitions);
        }
    }
    for (int32_t k = 0; k < s->repartition_source_topics.len; k++) {
        const topic_info *t = &s->repartition_source_topics.at[k];

        if (t->partitions < 0) {
            return arena_format(a, "Repartition topic %.*s has the negative partition count %d.",
                                BYTES_ARG(t->name), t->partitions);
        }
    }
    if (subtopology_input_count(s) == 0) {
        return arena_format(a, "No source topics found for subtopology %.*s",
                            QUOTED(s->subtopology_id));
    }
    for (int32_t k = 0; k < s->copartition_groups.len; k++) {
        const copartition_group *c = &s->copartition_groups.at[k];

        if (!indexes_are_below(c->source_topics, s->source_topics.len) ||
            !indexes_are_below(c->source_topic_regex, 0) ||
            !indexes_are_below(c->repartition_source_topics, s->repartition_source_topics.len)) {
            return arena_format(a,
                                "A co-partition group of subtopology %.*s refers to a topic that "
                                "the subtopology does not read.",
                                QUOTED(s->subtopology_id));
        }
    }
    return BYTES_NULL;
}

/* The subtopologies must be sorted. */
static struct bytes check_structure(struct arena *a, const struct streams_group_topology_value *v)
{
    struct bytes reason = BYTES_NULL;

    if (v->epoch < 0) {
        return BYTES("Topology epoch must be non-negative.");
    }
    for (int32_t i = 0; reason.at == NULL && i < v->subtopologies.len; i++) {
        const subtopology *s = &v->subtopologies.at[i];

        if (i > 0 && bytes_equal(s->subtopology_id, v->subtopologies.at[i - 1].subtopology_id)) {
            return arena_format(a, "Two subtopologies have the id %.*s.",
                                QUOTED(s->subtopology_id));
        }
        reason = check_subtopology(a, s);
    }
    return reason;
}

/* Sets *reason if some repartition topic would have no partition count even if all source topics existed. */
static enum err check_counts(struct arena *a, const struct streams_topology *t,
                             struct bytes *reason)
{
    int32_t *counts = ARENA_ARRAY(a, int32_t, t->topics.len);

    if (counts == NULL) {
        return ERR_NOMEM;
    }
    for (int32_t i = 0; i < t->topics.len; i++) {
        counts[i] = streams_topic_is_external(t, i) ? 1 : 0;
    }
    TRY(streams_repartition_counts(t, a, counts));
    for (int32_t i = 0; i < t->topics.len; i++) {
        if (counts[i] == 0 && (t->topic_roles[i] & STREAMS_TOPIC_REPARTITION) != 0) {
            *reason = arena_format(a,
                                   "Failed to compute number of partitions for all repartition "
                                   "topics, because no source topic leads to %.*s.",
                                   BYTES_ARG(t->topics.at[i]));
            break;
        }
    }
    return OK;
}

static enum kafka_error validate(struct arena *a, struct streams_group_topology_value *v,
                                 struct bytes *message)
{
    struct streams_topology *t = NULL;
    size_t memory = 0;

    *message = check_names(a, v);
    if (message->at != NULL) {
        return KAFKA_STREAMS_INVALID_TOPOLOGY;
    }
    *message = check_supported(a, v);
    if (message->at != NULL) {
        return KAFKA_INVALID_REQUEST;
    }
    streams_sort_subtopologies(v);
    *message = check_structure(a, v);
    if (message->at != NULL) {
        return KAFKA_STREAMS_INVALID_TOPOLOGY;
    }
    enum err e = a->exhausted ? ERR_NOMEM : streams_topology_new(&memory, v, &t);
    if (e == OK) {
        e = check_counts(a, t, message);
    }
    streams_topology_free(t);
    if (e != OK) {
        return KAFKA_UNKNOWN_SERVER_ERROR;
    }
    return message->at == NULL ? KAFKA_NONE : KAFKA_STREAMS_INVALID_TOPOLOGY;
}

enum kafka_error
streams_topology_from_request(struct arena *a,
                              const struct streams_group_heartbeat_request_topology *in,
                              struct streams_group_topology_value *out, struct bytes *message)
{
    enum kafka_error error = KAFKA_INVALID_REQUEST;

    if (in->subtopologies.len > STREAMS_SUBTOPOLOGIES_MAX) {
        *message = arena_format(a, "The topology has %d subtopologies, but the limit is %d.",
                                in->subtopologies.len, STREAMS_SUBTOPOLOGIES_MAX);
    } else {
        convert(a, in, out);
        error = validate(a, out, message);
    }
    if (a->exhausted || error == KAFKA_UNKNOWN_SERVER_ERROR) {
        *message = BYTES("The broker has too little memory to validate the topology.");
        return KAFKA_UNKNOWN_SERVER_ERROR;
    }
    return error;
}

bool streams_topology_matches(struct arena *a, const struct streams_topology *t,
                              const struct streams_group_heartbeat_request_topology *in)
{
    struct streams_group_topology_value value;

    if (in->epoch != t->value.epoch || in->subtopologies.len != t->value.subtopologies.len) {
        return false;
    }
    convert(a, in, &value);
    streams_sort_subtopologies(&value);
    return !a->exhausted && streams_topology_equal(t, &value);
}
