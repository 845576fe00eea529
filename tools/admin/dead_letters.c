/* tools/admin/dead_letters.c: the headers of a dead letter, and the pending part of a dead-letter topic.
 *
 * Several groups may share one dead-letter topic. Each has a position of its own, and skips the records of the others.
 */
#include "tools/admin/dead_letters.h"

#include "base/env_linux.h"
#include "protocol/queue_headers.h"
#include "schema/create_topics.h"
#include "tools/admin/cluster.h"
#include "tools/admin/configs.h"
#include "tools/admin/share_group.h"
#include "tools/admin/sqs_queue.h"
#include "tools/admin/topic_kind.h"

#include <string.h>

#define ERRORS_PREFIX "__dlq.errors."

enum {
    REASON_BYTES_MAX = 399,
    ADDED_BYTES_MAX = 64 << 10, /* room for a dead letter's headers, with the longest group name */
};

static struct bytes header_of(const struct consumed *record, const char *name)
{
    struct bytes rest = record->headers, value = BYTES_NULL;
    struct record_header h;

    while (record_header_next(&rest, &h)) {
        value = bytes_equal(h.key, bytes_of(name)) ? h.value : value;
    }
    return value;
}

static int64_t number_of(const struct consumed *record, const char *name)
{
    int64_t n;

    return bytes_to_i64(header_of(record, name), &n) == OK && n >= 0 ? n : -1;
}

bool dead_letter_parse(const struct consumed *record, struct dead_letter *out)
{
    int64_t partition = number_of(record, ERRORS_PREFIX "partition");

    *out = (struct dead_letter){.group = header_of(record, ERRORS_PREFIX "group"),
                                .topic = header_of(record, ERRORS_PREFIX "topic"),
                                .partition = partition <= INT32_MAX ? (int32_t)partition : -1,
                                .offset = number_of(record, ERRORS_PREFIX "offset"),
                                .delivery_count = number_of(record, ERRORS_PREFIX "delivery.count"),
                                .message = header_of(record, ERRORS_PREFIX "message"),
                                .history = header_of(record, QUEUE_HEADER_HISTORY)};
    if (uuid_parse(header_of(record, ERRORS_PREFIX "topic.id"), &out->topic_id) != OK) {
        out->topic_id = (struct uuid){0};
    }
    return out->group.len > 0 && out->topic.len > 0 && out->partition >= 0 && out->offset >= 0 &&
           out->offset < INT64_MAX;
}

bool dead_letter_keeps_header(struct bytes name)
{
    static const char *const dropped[] = {QUEUE_HEADER_HISTORY, QUEUE_HEADER_ONLY_GROUP,
                                          QUEUE_HEADER_ID,      QUEUE_HEADER_DUE,
                                          QUEUE_HEADER_DELAY,   QUEUE_HEADER_EXPIRES};

    for (size_t i = 0; i < COUNT_OF(dropped); i++) {
        if (bytes_equal(name, bytes_of(dropped[i]))) {
            return false;
        }
    }
    return !bytes_starts_with(name, BYTES(ERRORS_PREFIX));
}

int dead_letters_topic(struct cli *c, struct bytes group, struct bytes *out)
{
    struct configs_target target = {CONFIGS_GROUP, group, CLIENT_ANY_BROKER};
    struct describe_configs_response_config name = {0};
    enum err e = configs_find(c, &target, SHARE_DLQ_TOPIC, &name);

    *out = name.value;
    return cli_check(c, e, cli_cstr(c->arena, group));
}

int dead_letters_check_right(struct cli *c, struct bytes topic, enum acl_operation operation,
                             bool *out)
{
    struct metadata_request_topic wanted = {.name = topic};
    struct metadata_request rq = {.topics = {&wanted, 1},
                                  .include_topic_authorized_operations = true};
    struct metadata_response rs;

    CLI_TRY(cli_call(c, API_METADATA, &rq, &rs, "metadata"));
    CLI_TRY(cli_check(c, rs.topics.len == 1 ? OK : ERR_MALFORMED, "metadata"));
    *out = ((uint32_t)rs.topics.at[0].topic_authorized_operations & acl_bit(operation)) != 0;
    return CLI_OK;
}

enum dead_letters_policy dead_letters_check_policy(struct cli *c, struct bytes topic,
                                                   const char *prefix)
{
    struct configs_target target = {CONFIGS_TOPIC, topic, CLIENT_ANY_BROKER};
    struct describe_configs_response_config policy = {0};

    if (configs_find(c, &target, BYTES("cleanup.policy"), &policy) != OK ||
        policy.value.at == NULL) {
        return DEAD_LETTERS_POLICY_UNKNOWN;
    }
    if (strstr(cli_cstr(c->arena, policy.value), "compact") == NULL) {
        return DEAD_LETTERS_KEPT;
    }
    cli_note(c,
             "%s%.*s is compacted, so it loses all but the last dead letter of each key\n"
             "  change that with: weir topic alter %.*s -c cleanup.policy=delete",
             prefix, BYTES_ARG(topic), BYTES_ARG(topic));
    return DEAD_LETTERS_COMPACTED;
}

/* Returns the value that a setting would have if the topic were created now, or null. A validate-only CreateTopics is used
 * because it needs no cluster ACL. */
static struct bytes default_of(struct cli *c, struct bytes topic, struct bytes name)
{
    struct create_topics_request_topic wanted = {
        .name = topic, .num_partitions = 1, .replication_factor = 1};
    struct create_topics_request rq = {.topics = {&wanted, 1},
                                       .timeout_ms =
                                           (int32_t)MIN(client_timeout_ms(c->client), INT32_MAX),
                                       .validate_only = true};
    struct create_topics_response rs;
    struct client_call call = {
        .broker = CLIENT_ANY_BROKER, .api = API_CREATE_TOPICS, .request = &rq, .response = &rs};

    if (client_do(c->client, &call, c->arena) != OK || rs.topics.len != 1) {
        return BYTES_NULL;
    }
    for (int32_t i = 0; i < rs.topics.at[0].configs.len; i++) {
        if (bytes_equal(rs.topics.at[0].configs.at[i].name, name)) {
            return rs.topics.at[0].configs.at[i].value;
        }
    }
    return BYTES_NULL;
}

struct bytes dead_letters_room_for(struct cli *c, struct bytes queue)
{
    const struct bytes name = BYTES("max.message.bytes");
    struct configs_target target = {CONFIGS_TOPIC, queue, CLIENT_ANY_BROKER};
    struct describe_configs_response_config limit = {0};
    struct bytes text =
        configs_find(c, &target, name, &limit) == OK ? limit.value : default_of(c, queue, name);

    return dead_letters_room(c->arena, text);
}

struct bytes dead_letters_room(struct arena *arena, struct bytes text)
{
    int64_t bytes = 0;

    if (text.len == 0 || bytes_to_i64(text, &bytes) != OK || bytes < 0) {
        return BYTES_NULL;
    }
    return arena_format(arena, "%" PRId64,
                        MIN(bytes, INT32_MAX - ADDED_BYTES_MAX) + ADDED_BYTES_MAX);
}

/* Returns the group's unfinished records in a partition, or `otherwise` if that number is not known. */
static int64_t lag_of(const struct describe_share_group_offsets_response_topics *topics,
                      struct bytes topic, int32_t partition, int64_t otherwise)
{
    for (int32_t i = 0; i < topics->len; i++) {
        const struct describe_share_group_offsets_response_topic *t = &topics->at[i];

        for (int32_t k = 0; bytes_equal(t->topic_name, topic) && k < t->partitions.len; k++) {
            if (t->partitions.at[k].partition_index == partition && t->partitions.at[k].lag >= 0) {
                return t->partitions.at[k].lag;
            }
        }
    }
    return otherwise;
}

static enum err find_positions(struct cli *c, struct dead_letters *d)
{
    struct cluster_offset *starts = cluster_offsets_of(c->arena, &d->topic, CLUSTER_OFFSET_START);
    struct cluster_offset *ends = cluster_offsets_of(c->arena, &d->topic, CLUSTER_OFFSET_END);
    struct describe_share_group_offsets_response_topics redriven;
    int32_t count = d->topic.partitions.len;

    d->partitions = ARENA_ARRAY(c->arena, struct consumer_partition, count);
    if (starts == NULL || ends == NULL || d->partitions == NULL) {
        return fail(ERR_NOMEM, "out of memory for %d partitions", count);
    }
    TRY(share_group_describe(c, d->redrive_group, -1, &redriven));
    TRY(cluster_offsets(c->client, c->arena, starts, count, CLUSTER_READ_ALL));
    TRY(cluster_offsets(c->client, c->arena, ends, count, CLUSTER_READ_ALL));
    for (int32_t i = 0; i < count; i++) {
        int64_t at = -1;
        enum kafka_error error = share_group_start(&redriven, d->topic.name, i, &at);
        error = error != KAFKA_NONE             ? error
                : starts[i].error != KAFKA_NONE ? starts[i].error
                                                : ends[i].error;
        if (error != KAFKA_NONE) {
            return client_refused(c->client, "cannot read the offsets", error, BYTES_NULL);
        }
        at = MIN(MAX(at, starts[i].offset), ends[i].offset);
        d->partitions[i] = (struct consumer_partition){.index = i,
                                                       .leader = ends[i].leader,
                                                       .start = starts[i].offset,
                                                       .end = ends[i].offset,
                                                       .at = at,
                                                       .to = ends[i].offset};
        d->pending += d->sqs_queue.len == 0
                          ? ends[i].offset - at
                          : lag_of(&redriven, d->topic.name, i, ends[i].offset - at);
    }
    return OK;
}

static int find_sqs_queues(struct cli *c, struct dead_letters *d, struct bytes topic)
{
    struct bytes group = arena_format(c->arena, SQS_QUEUE_GROUP_PREFIX "%.*s", BYTES_ARG(topic));
    struct describe_sqs_queue_response source, target = {0};

    CLI_TRY(sqs_queue_of_group(c, d->group, &source));
    CLI_TRY(source.name.len > 0 ? sqs_queue_of_group(c, group, &target) : CLI_OK);
    if (target.name.len > 0) {
        d->sqs_queue = source.name;
        d->redrive_group = group;
    }
    return CLI_OK;
}

int dead_letters_open(struct cli *c, struct bytes group, struct dead_letters *out)
{
    struct bytes name;

    *out = (struct dead_letters){.group = group,
                                 .redrive_group = arena_format(
                                     c->arena, DEAD_LETTERS_GROUP_PREFIX "%.*s", BYTES_ARG(group))};
    CLI_TRY(dead_letters_topic(c, group, &name));
    if (name.len == 0) {
        const struct topic_kind *k =
            topic_kinds_by_name(c, (struct string_array){&group, 1}, false);

        if (k != NULL && k->facts.is_sqs) {
            return cli_fail(
                c, CLI_NOT_FOUND,
                "%.*s is an SQS queue; give the name of its group, " SQS_QUEUE_GROUP_PREFIX "%.*s",
                BYTES_ARG(group), BYTES_ARG(group));
        }
        return cli_fail(
            c, CLI_NOT_FOUND,
            "group %.*s has no dead-letter topic\n"
            "  'weir dlq list' shows the groups that have one, and 'weir share create' adds one",
            BYTES_ARG(group));
    }
    CLI_TRY(cluster_topic(c, c->arena, name, &out->topic));
    CLI_TRY(find_sqs_queues(c, out, name));
    enum err e = find_positions(c, out);
    return cli_check(c, e, cli_cstr(c->arena, name));
}

static int64_t sum_of_positions(const struct dead_letters *d)
{
    int64_t sum = 0;

    for (int32_t i = 0; i < d->topic.partitions.len; i++) {
        sum += d->partitions[i].at;
    }
    return sum;
}

void dead_letters_warn_deleted(const struct cli *c, const struct dead_letters *d)
{
    int64_t deleted = -d->pending;

    for (int32_t i = 0; i < d->topic.partitions.len; i++) {
        deleted += d->partitions[i].end - d->partitions[i].at;
    }
    if (deleted > 0) {
        cli_note(c,
                 "warning: this includes up to %" PRId64
                 " messages that were deleted from %.*s before older ones",
                 deleted, BYTES_ARG(d->topic.name));
    }
}

bool dead_letters_must_stop(const struct cli *c)
{
    const struct client_relay *relay = c->embedding == NULL ? NULL : c->embedding->relay;

    return env_linux_stop_asked() || (relay != NULL && relay->may_finish && relay->must_stop);
}

static int read_all(struct cli *c, const struct dead_letters *d, struct consumer *reader,
                    const struct dead_letter_visitor *v, int64_t *records)
{
    int exit = CLI_OK;

    for (int64_t count = 0;
         exit == CLI_OK && count != v->count_max && !dead_letters_must_stop(c);) {
        struct consumed record;
        struct dead_letter letter;
        enum err e = topic_reader_next(reader, &record);

        *records += e == OK;
        if (e == ERR_NOT_FOUND) {
            break;
        }
        if (e == ERR_USAGE) {
            return cli_fail_kafka(c, d->topic.name, topic_reader_refused(reader)->error,
                                  BYTES_NULL);
        }
        if (e == ERR_AGAIN) {
            exit = v->pause == NULL ? CLI_OK : v->pause(v->context);
        } else if (e != OK) {
            return cli_fail_err(c, e, cli_cstr(c->arena, d->topic.name));
        } else if (!dead_letter_parse(&record, &letter)) {
            if (d->sqs_queue.len == 0) { /* an SQS queue may also have ordinary messages */
                cli_note(c, "%.*s[%d] @ %" PRId64 " is not a dead letter; skipped",
                         BYTES_ARG(d->topic.name), record.partition, record.offset);
            }
        } else if (bytes_equal(letter.group, d->group)) {
            count++;
            exit = v->visit(v->context, &record, &letter);
        }
    }
    return exit;
}

int dead_letters_read(struct cli *c, struct dead_letters *d, const struct dead_letter_visitor *v)
{
    struct consumer_options options = {c->client,     d->topic.name,           d->topic.topic_id,
                                       d->partitions, d->topic.partitions.len, false};
    struct consumer *reader;
    enum err e = topic_reader_new(&options, &reader);

    if (e != OK) {
        return cli_fail_err(c, e, "dead letters");
    }
    int64_t before = sum_of_positions(d), records = 0;
    int exit = read_all(c, d, reader, v, &records);

    d->missing = MAX(sum_of_positions(d) - before - records, 0);
    topic_reader_free(reader);
    return exit;
}

void dead_letters_report(const struct cli *c, const struct dead_letters *d,
                         const struct consumed *record, struct bytes why)
{
    struct dead_letter letter;

    (void)dead_letter_parse(record, &letter);
    cli_note(c,
             "%.*s[%d] @ %" PRId64 " cannot be redriven (dead letter %.*s[%d] @ %" PRId64 "): %.*s",
             BYTES_ARG(bytes_slice(letter.topic, 0, TOPIC_NAME_BYTES_MAX)), letter.partition,
             letter.offset, BYTES_ARG(d->topic.name), record->partition, record->offset,
             BYTES_ARG(bytes_slice(why, 0, REASON_BYTES_MAX)));
}

int dead_letters_commit(struct cli *c, const struct dead_letters *d)
{
    struct group_plan plan = {.group = d->redrive_group};

    ASSERT(d->sqs_queue.len == 0);
    for (int32_t i = 0; i < d->topic.partitions.len; i++) {
        struct group_move m = {
            .topic = d->topic.name, .partition = i, .old = -1, .to = d->partitions[i].at};
        if (group_plan_add(c->arena, &plan, &m) != OK) {
            return cli_no_memory(c);
        }
    }
    return share_plan_apply(c, &plan);
}
