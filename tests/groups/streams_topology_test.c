/* tests/groups/streams_topology_test.c: validation of topologies, their partition counts and their statuses. */
#include "base/limits.h"
#include "base/mem.h"
#include "broker/coordinators/groups/streams/topic_creation.h"
#include "tests/harness/test.h"

typedef struct streams_group_heartbeat_request_topology request_topology;
typedef struct streams_group_heartbeat_request_subtopology request_subtopology;

enum { WORDS_MAX = 32 };

/* Removes and returns the text before the first `separator`. */
static struct bytes take(struct bytes *text, uint8_t separator)
{
    ptrdiff_t at = bytes_find(*text, separator);
    struct bytes word = bytes_slice(*text, 0, at < 0 ? text->len : (size_t)at);

    *text = bytes_slice(*text, word.len + 1, text->len);
    return word;
}

static int32_t number(struct bytes text)
{
    int64_t n = 0;

    if (text.len > 0) {
        CHECK_OK(bytes_to_i64(text, &n));
    }
    return (int32_t)n;
}

static void add_info(struct streams_group_heartbeat_request_topic_infos *to, struct bytes word)
{
    to->at[to->len].name = take(&word, '=');
    to->at[to->len++].partitions = number(word);
}

static void add_copartition_group(struct arena *a, request_subtopology *s, struct bytes word)
{
    struct streams_group_heartbeat_request_copartition_group *c =
        &s->copartition_groups.at[s->copartition_groups.len++];

    c->source_topics.at = ARENA_ARRAY(a, int16_t, word.len);
    c->repartition_source_topics.at = ARENA_ARRAY(a, int16_t, word.len);
    for (size_t i = 0; i < word.len; i++) {
        bool is_source = word.at[i] <= '9';
        struct int16_array *to = is_source ? &c->source_topics : &c->repartition_source_topics;

        to->at[to->len++] = (int16_t)(word.at[i] - (is_source ? '0' : 'a'));
    }
}

/* "ID WORD...": a plain word is a source topic, "<r" or "<r=4" a repartition source, ">r" a sink, "$c" a changelog and "~x" a
 * pattern. "&01a" co-partitions the first two sources and the first repartition source. */
static void parse_subtopology(struct arena *a, struct bytes text, request_subtopology *s)
{
    int32_t room = (int32_t)MIN(text.len, (size_t)WORDS_MAX);

    s->subtopology_id = take(&text, ' ');
    s->source_topics.at = string_array_new(a, room).at;
    s->source_topic_regex.at = string_array_new(a, room).at;
    s->repartition_sink_topics.at = string_array_new(a, room).at;
    s->repartition_source_topics.at = streams_group_heartbeat_request_topic_infos_new(a, room).at;
    s->state_changelog_topics.at = streams_group_heartbeat_request_topic_infos_new(a, room).at;
    s->copartition_groups.at = streams_group_heartbeat_request_copartition_groups_new(a, room).at;
    while (text.len > 0) {
        struct bytes word = take(&text, ' '), rest = bytes_slice(word, 1, word.len);

        if (word.at[0] == '<') {
            add_info(&s->repartition_source_topics, rest);
        } else if (word.at[0] == '$') {
            add_info(&s->state_changelog_topics, rest);
        } else if (word.at[0] == '>') {
            s->repartition_sink_topics.at[s->repartition_sink_topics.len++] = rest;
        } else if (word.at[0] == '~') {
            s->source_topic_regex.at[s->source_topic_regex.len++] = rest;
        } else if (word.at[0] == '&') {
            add_copartition_group(a, s, rest);
        } else {
            s->source_topics.at[s->source_topics.len++] = word;
        }
    }
}

/* Subtopologies are separated by semicolons. */
static request_topology parse(struct arena *a, const char *description)
{
    struct bytes text = bytes_of(description);
    request_topology t = {.subtopologies =
                              streams_group_heartbeat_request_subtopologies_new(a, WORDS_MAX)};

    for (t.subtopologies.len = 0; text.len > 0; t.subtopologies.len++) {
        parse_subtopology(a, bytes_trim(take(&text, ';')),
                          &t.subtopologies.at[t.subtopologies.len]);
    }
    return t;
}

/* The context lists the cluster's topics: "a=2 b=4". */
static int32_t partitions_in_text(const void *context, struct bytes topic)
{
    for (struct bytes text = bytes_of(context); text.len > 0;) {
        struct bytes word = take(&text, ' ');

        if (bytes_equal(take(&word, '='), topic)) {
            return number(word);
        }
    }
    return 0;
}

static struct streams_group_topology_value accept_topology(struct arena *a, request_topology in)
{
    struct streams_group_topology_value value;
    struct bytes message = BYTES_NULL;
    enum kafka_error error = streams_topology_from_request(a, &in, &value, &message);

    CHECK_SAYS(error == KAFKA_NONE, "%.*s", BYTES_ARG(message));
    return value;
}

static void check_request_rejected(struct arena *a, request_topology in, enum kafka_error error,
                                   const char *message_start)
{
    struct streams_group_topology_value value;
    struct bytes message = BYTES_NULL;

    CHECK_EQ(streams_topology_from_request(a, &in, &value, &message), error);
    CHECK_BYTES_EQ(bytes_slice(message, 0, strlen(message_start)), bytes_of(message_start));
}

static void check_invalid(struct arena *a, const char *topology, const char *message_start)
{
    check_request_rejected(a, parse(a, topology), KAFKA_STREAMS_INVALID_TOPOLOGY, message_start);
}

/* `expected` is the status detail, or else the task counts and internal topics: "2 4 r=4". */
static void check_value_layout(struct arena *a, struct streams_group_topology_value value,
                               const char *topics, enum streams_status status, const char *expected)
{
    struct streams_topology *t;
    struct streams_layout *l;
    struct bytes text = BYTES("");
    size_t memory = 0;

    CHECK_OK(streams_topology_new(&memory, &value, &t));
    CHECK_OK(streams_layout_new(t, (struct streams_topic_source){partitions_in_text, topics}, &l));
    for (int32_t i = 0; l->task_counts != NULL && i < value.subtopologies.len; i++) {
        text = arena_format(a, "%.*s %d", BYTES_ARG(text), l->task_counts[i]);
    }
    for (int32_t i = 0; i < l->internal_topic_count; i++) {
        struct bytes name = l->internal_topics[i].info->name;

        text = arena_format(a, "%.*s %.*s=%d", BYTES_ARG(text), BYTES_ARG(name),
                            streams_layout_partitions(l, name));
    }
    CHECK_BYTES_EQ(l->task_counts != NULL ? bytes_trim(text) : l->detail, bytes_of(expected));
    CHECK_EQ(l->status, status);
    CHECK_EQ(streams_layout_partitions(l, BYTES("unknown")), 0);
    CHECK(memory > 0);
    streams_layout_free(l);
    streams_topology_free(t);
    CHECK_EQ(memory, 0);
}

static void check_layout(struct arena *a, const char *topology, const char *topics,
                         enum streams_status status, const char *expected)
{
    check_value_layout(a, accept_topology(a, parse(a, topology)), topics, status, expected);
}

static void check_counts(struct arena *a, const char *topology, const char *topics,
                         const char *expected)
{
    check_layout(a, topology, topics, STREAMS_MISSING_INTERNAL_TOPICS, expected);
}

static void check_mismatch(struct arena *a, const char *topology, const char *topics,
                           const char *expected)
{
    check_layout(a, topology, topics, STREAMS_INCORRECTLY_PARTITIONED_TOPICS, expected);
}

TEST(inconsistent_topologies_are_rejected)
{
    check_invalid(arena, "0 __consumer_offsets >__transaction_state <__share_group_state",
                  "Use of Kafka internal topics __consumer_offsets,__transaction_state,"
                  "__share_group_state in a Kafka Streams topology is prohibited.");
    check_invalid(arena, "0 a* a* $d/ <c! >b?",
                  "Topic names a*,b?,c!,d/ are not valid topic names.");
    check_invalid(arena, "0 a $c=3",
                  "Changelog topic c must have an undefined partition count, but it is set to 3.");
    check_invalid(arena, "0 <r=-1", "Repartition topic r has the negative partition count -1.");
    check_invalid(arena, "0 $c", "No source topics found for subtopology 0");
    check_invalid(arena, "1 a; 0 b; 1 c", "Two subtopologies have the id 1.");
    check_invalid(arena, "0 a &01", "A co-partition group of subtopology 0");
    check_invalid(arena, "0 a &0a", "A co-partition group of subtopology 0");
    check_invalid(arena, "0 a <r", "Failed to compute number of partitions");
    check_invalid(arena, "0 <r >s; 1 <s >r", "Failed to compute number of partitions");
    check_request_rejected(arena, parse(arena, "0 ~a.*"), KAFKA_INVALID_REQUEST,
                           "Regular expressions for source topics are not supported yet.");
    request_topology t = parse(arena, "0 a");
    t.epoch = -1;
    check_request_rejected(arena, t, KAFKA_STREAMS_INVALID_TOPOLOGY, "Topology epoch must");
}

TEST(oversized_topologies_are_rejected)
{
    request_topology t = parse(arena, "0 a");

    t.subtopologies.at[0].subtopology_id = (struct bytes){arena_alloc(arena, INT16_MAX), INT16_MAX};
    check_request_rejected(arena, t, KAFKA_INVALID_REQUEST, "A subtopology id may have at most");
    request_subtopology large = t.subtopologies.at[0];
    t.subtopologies =
        streams_group_heartbeat_request_subtopologies_new(arena, STREAMS_SUBTOPOLOGIES_MAX + 1);
    check_request_rejected(arena, t, KAFKA_INVALID_REQUEST, "The topology has 10001 subtopologies");
    t.subtopologies.len = STREAMS_TOPOLOGY_BYTES_MAX / INT16_MAX + 1;
    for (int32_t i = 0; i < t.subtopologies.len; i++) {
        t.subtopologies.at[i] = large;
    }
    check_request_rejected(arena, t, KAFKA_INVALID_REQUEST, "The topology has 4");
    check_mismatch(arena, "0 <r=2000000000; 1 <s=2000000000", "",
                   "The topology has 4000000000 tasks, but the limit is 100000. Use topics with "
                   "fewer partitions.");
}

TEST(topologies_are_equal_in_any_order_of_subtopologies)
{
    static const char *const others[] = {
        "0 a >r",
        "0 a >r; 2 b <r $c &0a",
        "0 x >r; 1 b <r $c &0a",
        "0 a >r >s; 1 b <r $c &0a",
        "0 a >r; 1 b <r=2 $c &0a",
        "0 a >r; 1 b <r $d &0a",
        "0 a >r; 1 b <r $c &0",
        "0 a >r; 1 b <r $c",
    };
    struct streams_group_topology_value v =
        accept_topology(arena, parse(arena, "1 b <r $c &0a; 0 a >r"));
    struct streams_topology *t;
    size_t memory = 0;

    CHECK_OK(streams_topology_new(&memory, &v, &t));
    v = accept_topology(arena, parse(arena, "0 a >r; 1 b <r $c &0a"));
    CHECK(streams_topology_equal(t, &v));
    v.subtopologies.at[1].state_changelog_topics.at[0].replication_factor = 3;
    CHECK(!streams_topology_equal(t, &v));
    for (size_t i = 0; i < COUNT_OF(others); i++) {
        v = accept_topology(arena, parse(arena, others[i]));
        CHECK_SAYS(!streams_topology_equal(t, &v), "%s", others[i]);
    }
    CHECK_EQ(streams_topology_find(t, BYTES("1")), 1);
    CHECK_EQ(streams_topology_find(t, BYTES("2")), -1);
    for (const char *name = "arc"; *name != '\0'; name++) {
        int32_t at = streams_topology_topic(t, bytes_slice(bytes_of(name), 0, 1));

        CHECK(at >= 0 && (t->topic_roles[at] == STREAMS_TOPIC_CHANGELOG) == (*name == 'c'));
    }
    CHECK_EQ(streams_topology_topic(t, BYTES("x")), -1);
    streams_topology_free(t);
}

TEST(internal_topics_take_the_largest_count_upstream)
{
    check_layout(arena, "", "", STREAMS_READY, "");
    check_layout(arena, "0 a b $c", "a=2 b=5 c=5", STREAMS_READY, "5 c=5");
    check_counts(arena, "0 a >r; 1 b >r; 2 <r $c", "a=2 b=3", "2 3 3 c=3 r=3");
    check_counts(arena, "0 <s; 1 <r >s; 2 a >r", "a=7", "7 7 7 r=7 s=7");
    check_counts(arena, "0 a >r; 1 <r=2 >s; 2 <s", "a=9", "9 2 2 r=2 s=2");
    check_counts(arena, "0 a <s >r; 1 <r >s", "a=3", "3 3 r=3 s=3");
    /* A source topic that serves as a changelog is not an internal topic. */
    check_layout(arena, "0 a b $a", "a=2 b=3", STREAMS_READY, "3");
    check_mismatch(arena, "0 a $c", "a=4 c=2",
                   "Existing topic c has different number of partitions: expected 4, found 2");
}

TEST(co_partitioned_topics_get_equal_counts)
{
    check_counts(arena, "0 a >r; 1 b <r $c &0a", "a=8 b=2", "8 2 c=2 r=2");
    check_counts(arena, "0 a >r; 1 b >s; 2 <r <s &ab", "a=2 b=5", "2 5 5 r=5 s=5");
    check_counts(arena, "0 a >r >s; 1 <r <s=3 &ab", "a=8", "8 3 r=3 s=3");
    check_layout(arena, "0 a >r >s; 1 <r <s &ab", "a=8 r=4 s=4", STREAMS_READY, "8 4 r=4 s=4");
    check_mismatch(arena, "0 b a &01", "a=1 b=2",
                   "Following topics do not have the same number of partitions: [{a=1, b=2}]");
    check_mismatch(arena, "0 <r=1 <s=2 &ab", "",
                   "Following topics do not have the same number of partitions: [{r=1, s=2}]");
    check_mismatch(arena, "0 a <r=3 &0a", "a=2",
                   "Number of partitions [3] of repartition topic [r] doesn't match number of "
                   "partitions [2] of the source topic.");
    check_mismatch(arena, "0 a >r; 1 a b <r &0a &1a", "a=2 b=3",
                   "Following topics do not have the same number of partitions: [{a=2, r=3}]");
}

TEST(missing_source_topics_are_named)
{
    check_layout(arena, "0 b a; 1 c $x", "c=1", STREAMS_MISSING_SOURCE_TOPICS,
                 "Source topics a, b are missing.");
    check_layout(arena, "0 a b c d e", "", STREAMS_MISSING_SOURCE_TOPICS,
                 "Source topics a, b, c and 2 additional topics are missing.");
}

TEST(an_invalid_topology_in_the_log_is_not_fatal)
{
    struct streams_group_topology_value v = accept_topology(arena, parse(arena, "0 a &0"));

    v.subtopologies.at[0].copartition_groups.at[0].source_topics.at[0] = 7;
    check_value_layout(arena, v, "a=1", STREAMS_READY, "1");
    v.subtopologies.at[0].source_topics.len = 0;
    check_value_layout(
        arena, v, "a=1", STREAMS_INCORRECTLY_PARTITIONED_TOPICS,
        "The stored topology has a subtopology that no source topic leads to. Delete the group.");
}

TEST(missing_internal_topics_are_created_with_the_clients_settings)
{
    request_topology in = parse(arena, "0 a >r $c $d; 1 <r");
    struct streams_group_heartbeat_request_topic_info *c =
        &in.subtopologies.at[0].state_changelog_topics.at[0];
    struct streams_group_heartbeat_request_key_value setting = {.key = BYTES("k"),
                                                                .value = BYTES("v")};
    struct streams_topology *t;
    struct streams_layout *l;
    size_t memory = 0;

    c->replication_factor = 3;
    c->topic_configs = (struct streams_group_heartbeat_request_key_values){&setting, 1};
    struct streams_group_topology_value v = accept_topology(arena, in);
    CHECK_OK(streams_topology_new(&memory, &v, &t));
    CHECK_OK(
        streams_layout_new(t, (struct streams_topic_source){partitions_in_text, "a=2 d=2"}, &l));
    CHECK_BYTES_EQ(l->detail, BYTES("Internal topics are missing: c, r"));
    const struct create_topics_request *request = streams_missing_topics(arena, l);
    streams_layout_free(l);
    streams_topology_free(t);
    CHECK_EQ(request->topics.len, 2);
    CHECK_BYTES_EQ(request->topics.at[0].name, BYTES("c"));
    CHECK_EQ(request->topics.at[0].num_partitions, 2);
    CHECK_EQ(request->topics.at[0].replication_factor, 3);
    CHECK_BYTES_EQ(request->topics.at[0].configs.at[0].value, BYTES("v"));
    CHECK_EQ(request->topics.at[1].replication_factor, -1);
}

/* Each subtopology feeds the one before it, so repeated passes in order would take quadratic time. */
TEST(the_longest_chain_of_subtopologies_is_resolved)
{
    request_topology in = {.subtopologies = streams_group_heartbeat_request_subtopologies_new(
                               arena, STREAMS_SUBTOPOLOGIES_MAX)};
    struct streams_topology *t;
    struct streams_layout *l;
    size_t memory = 0;

    for (int32_t i = 0; i < in.subtopologies.len; i++) {
        struct bytes text = i + 1 < in.subtopologies.len
                                ? arena_format(arena, "%d <r%d >r%d", i, i, i - 1)
                                : arena_format(arena, "%d a >r%d", i, i - 1);

        parse_subtopology(arena, text, &in.subtopologies.at[i]);
    }
    struct streams_group_topology_value v = accept_topology(arena, in);
    CHECK_OK(streams_topology_new(&memory, &v, &t));
    CHECK_OK(streams_layout_new(t, (struct streams_topic_source){partitions_in_text, "a=3"}, &l));
    CHECK_EQ(streams_layout_partitions(l, BYTES("r0")), 3);
    CHECK_EQ(streams_missing_topics(arena, l)->topics.len, STREAMS_CREATED_TOPICS_MAX);
    streams_layout_free(l);
    CHECK_OK(streams_layout_new(t, (struct streams_topic_source){partitions_in_text, "a=10"}, &l));
    CHECK_EQ(streams_missing_topics(arena, l)->topics.len, TOPIC_PARTITIONS_MAX / 10);
    streams_layout_free(l);
    streams_topology_free(t);
}

TEST(a_topology_survives_every_failed_allocation)
{
    enum { ALLOCATIONS_MAX = 100 };
    request_topology in = parse(arena, "0 a >r; 1 b <r $c &0a");
    bool reached = true;

    for (uint64_t n = 1; reached; n++) {
        struct streams_group_topology_value v;
        struct streams_topology *t = NULL;
        struct streams_layout *l = NULL;
        struct bytes message;
        struct arena a;
        size_t memory = 0;

        CHECK(n < ALLOCATIONS_MAX);
        arena_init(&a, TEST_ARENA_BYTES_MAX);
        mem_fail_nth(n);
        bool ok = streams_topology_from_request(&a, &in, &v, &message) == KAFKA_NONE &&
                  streams_topology_new(&memory, &v, &t) == OK &&
                  streams_layout_new(
                      t, (struct streams_topic_source){partitions_in_text, "a=1 b=1"}, &l) == OK &&
                  streams_missing_topics(&a, l) != NULL;
        reached = mem_fail_nth(0) == 0;
        CHECK_EQ(ok, !reached);
        streams_layout_free(l);
        streams_topology_free(t);
        arena_deinit(&a);
        CHECK_EQ(memory, 0);
    }
}
