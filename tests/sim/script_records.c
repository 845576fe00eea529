/* tests/sim/script_records.c: builds the requests, and takes the batches of responses apart.
 *
 * Leaders are looked up inside the brokers, which saves a Metadata request for each call.
 */
#include "tests/sim/script_records.h"

#include "schema/fetch.h"
#include "schema/find_coordinator.h"
#include "schema/list_offsets.h"
#include "schema/offset_commit.h"
#include "schema/offset_fetch.h"
#include "schema/produce.h"
#include "schema/share_fetch.h"
#include "schema/share_group_heartbeat.h"
#include "tools/client/aborted.h"

enum {
    TIMEOUT_MS = 5000,
    BYTES_MAX = 1 << 20,
    READ_FAILURES_MAX = 100,
    RETRY_US = 100 * 1000,
    SHARE_RECORDS_MAX = 5,
    OFFSET_START = -2,
};

static struct bytes batch_of(struct script_client *c, const struct script_producer *as,
                             const struct batch_builder_record *records, int32_t count)
{
    struct batch_builder_options options = batch_builder_options_default();
    struct batch_builder b;
    struct buf out;

    options.attributes = as->transactional_id.at == NULL ? 0 : BATCH_TRANSACTIONAL;
    options.producer_id = as->id;
    options.producer_epoch = as->epoch;
    options.base_sequence = as->sequence;
    batch_builder_init(&b, BYTES_MAX);
    buf_init(&out, BYTES_MAX);
    for (int32_t i = 0; i < count; i++) {
        struct batch_builder_record record = records[i];

        record.timestamp_ms = as->timestamp_ms != 0 ? as->timestamp_ms : script_wall_ms(c);
        ASSERT(batch_builder_add(&b, &record) == OK);
    }
    ASSERT(batch_builder_finish(&b, &options, &out) == OK);
    struct bytes copy = arena_copy(script_client_arena(c), buf_view(&out));

    buf_deinit(&out);
    batch_builder_deinit(&b);
    return copy;
}

struct script_ack script_try_produce_as(struct script_client *c, const struct script_producer *as,
                                        const struct batch_builder_record *records, int32_t count)
{
    struct arena *arena = script_client_arena(c);
    struct produce_request rq;
    struct produce_response rs;

    produce_request_init(&rq);
    rq.transactional_id = as->transactional_id;
    rq.acks = -1;
    rq.timeout_ms = TIMEOUT_MS;
    rq.topic_data = produce_request_topics_new(arena, 1);
    struct produce_request_topic *to = &rq.topic_data.at[0];

    to->name = bytes_of(as->topic);
    to->partition_data = produce_request_partitions_new(arena, 1);
    to->partition_data.at[0].index = as->partition;
    to->partition_data.at[0].records = batch_of(c, as, records, count);
    if (!script_try(c, script_serving(c, as->topic, as->partition), API_PRODUCE, &rq, &rs)) {
        return (struct script_ack){KAFKA_NETWORK_EXCEPTION, -1};
    }
    const struct produce_response_partition *got = &rs.responses.at[0].partition_responses.at[0];

    return (struct script_ack){got->error_code, got->base_offset};
}

struct script_ack script_try_produce(struct script_client *c, const char *topic, int32_t partition,
                                     const struct batch_builder_record *records, int32_t count)
{
    const struct script_producer anonymous = {
        .id = -1, .epoch = -1, .topic = topic, .partition = partition, .sequence = -1};

    return script_try_produce_as(c, &anonymous, records, count);
}

/* ---- reading ---- */

struct bytes script_record_header(const struct script_record *r, const char *name)
{
    struct bytes rest = r->headers, value = BYTES_NULL;
    struct record_header h;

    while (record_header_next(&rest, &h)) {
        value = bytes_equal(h.key, bytes_of(name)) ? h.value : value;
    }
    return value;
}

/* `aborted` is NULL for read_uncommitted. */
static void take_records(struct script_reader *r, struct bytes records,
                         struct aborted_filter *aborted)
{
    struct batch b;

    while (batch_next(&records, &b) == OK) {
        const bool is_hidden = aborted != NULL && (aborted_filter_drops(aborted, &b.header) ||
                                                   (b.header.attributes & BATCH_CONTROL) != 0);
        struct record_reader reader;
        struct record one;

        SCENARIO_CHECK(batch_crc_ok(b.bytes), "a batch of %s has a wrong checksum", r->topic);
        record_reader_init(&reader, batch_records(b.bytes), b.header.record_count);
        while (!is_hidden && record_next(&reader, &one) == OK) {
            const struct script_record record = {b.header.base_offset + one.offset_delta,
                                                 b.header.base_timestamp + one.timestamp_delta,
                                                 one.key, one.value, one.headers};

            if (record.offset >= r->next) {
                r->take(r->context, &record);
            }
        }
        r->next = MAX(r->next, batch_next_offset(&b.header));
    }
}

static void move_to_start(struct script_client *c, int broker, struct script_reader *r)
{
    struct arena *arena = script_client_arena(c);
    struct list_offsets_request rq;
    struct list_offsets_response rs;

    list_offsets_request_init(&rq);
    rq.replica_id = -1;
    rq.topics = list_offsets_request_topics_new(arena, 1);
    rq.topics.at[0].name = bytes_of(r->topic);
    rq.topics.at[0].partitions = list_offsets_request_partitions_new(arena, 1);
    rq.topics.at[0].partitions.at[0].partition_index = r->partition;
    rq.topics.at[0].partitions.at[0].timestamp = OFFSET_START;
    if (script_try(c, broker, API_LIST_OFFSETS, &rq, &rs)) {
        r->next = MAX(r->next, rs.topics.at[0].partitions.at[0].offset);
    }
}

/* `stable` is NULL for read_uncommitted. */
static enum kafka_error fetch(struct script_client *c, int broker, struct script_reader *r,
                              int64_t *stable)
{
    struct arena *arena = script_client_arena(c);
    struct fetch_request rq;
    struct fetch_response rs;
    struct aborted_filter aborted;

    fetch_request_init(&rq);
    rq.isolation_level = stable == NULL ? 0 : 1;
    rq.topics = fetch_request_topics_new(arena, 1);
    rq.topics.at[0].topic_id = script_topic_id(c, r->topic);
    rq.topics.at[0].partitions = fetch_request_partitions_new(arena, 1);
    rq.topics.at[0].partitions.at[0].partition = r->partition;
    rq.topics.at[0].partitions.at[0].fetch_offset = r->next;
    rq.topics.at[0].partitions.at[0].partition_max_bytes = BYTES_MAX;
    if (!script_try(c, broker, API_FETCH, &rq, &rs) || rs.responses.len == 0) {
        return KAFKA_NETWORK_EXCEPTION;
    }
    const struct fetch_response_partition *got = &rs.responses.at[0].partitions.at[0];

    if (stable != NULL) {
        *stable = got->last_stable_offset;
        aborted_filter_init(&aborted, got->aborted_transactions);
    }
    take_records(r, got->records, stable == NULL ? NULL : &aborted);
    if (got->error_code == KAFKA_NONE) {
        r->start = got->log_start_offset;
        r->high_watermark = got->high_watermark;
    } else if (got->error_code == KAFKA_OFFSET_OUT_OF_RANGE) {
        move_to_start(c, broker, r);
    }
    return got->error_code;
}

enum kafka_error script_try_fetch(struct script_client *c, int broker, struct script_reader *r)
{
    return fetch(c, broker, r, NULL);
}

enum kafka_error script_try_fetch_committed(struct script_client *c, int broker,
                                            struct script_reader *r, int64_t *stable)
{
    return fetch(c, broker, r, stable);
}

void script_read_all(struct script_client *c, struct script_reader *r)
{
    for (int failures = 0;;) {
        int64_t before = r->next;
        enum kafka_error e = script_try_fetch(c, script_serving(c, r->topic, r->partition), r);

        if (e == KAFKA_NONE && r->next >= r->high_watermark) {
            return;
        }
        if (r->next == before) {
            SCENARIO_CHECK(failures++ < READ_FAILURES_MAX,
                           "%s[%d] cannot be read at offset %" PRId64 ": %s", r->topic,
                           r->partition, r->next, kafka_error_info(e)->name);
            script_sleep(c, RETRY_US);
        }
    }
}

/* ---- committed offsets ---- */

bool script_try_load_offset(struct script_client *c, int coordinator, struct bytes group_id,
                            struct script_reader *r)
{
    struct offset_fetch_request_group_topic topic = {.name = bytes_of(r->topic),
                                                     .topic_id = script_topic_id(c, r->topic),
                                                     .partition_indexes = {&r->partition, 1}};
    struct offset_fetch_request_group group = {
        .group_id = group_id, .member_epoch = -1, .topics = {&topic, 1}};
    struct offset_fetch_request rq;
    struct offset_fetch_response rs;

    offset_fetch_request_init(&rq);
    rq.groups = (struct offset_fetch_request_groups){&group, 1};
    if (!script_try(c, coordinator, API_OFFSET_FETCH, &rq, &rs) ||
        rs.groups.at[0].error_code != KAFKA_NONE) {
        return false;
    }
    const struct offset_fetch_response_group_partition *p =
        rs.groups.at[0].topics.at[0].partitions.at;

    r->next = MAX(p->committed_offset, INT64_C(0));
    return p->error_code == KAFKA_NONE;
}

bool script_try_commit_offset(struct script_client *c, int coordinator, struct bytes group_id,
                              const struct script_reader *r)
{
    struct offset_commit_request_partition partition = {
        .partition_index = r->partition, .committed_offset = r->next, .committed_leader_epoch = -1};
    struct offset_commit_request_topic topic = {.name = bytes_of(r->topic),
                                                .topic_id = script_topic_id(c, r->topic),
                                                .partitions = {&partition, 1}};
    struct offset_commit_request rq;
    struct offset_commit_response rs;

    offset_commit_request_init(&rq);
    rq.group_id = group_id;
    rq.topics = (struct offset_commit_request_topics){&topic, 1};
    return script_try(c, coordinator, API_OFFSET_COMMIT, &rq, &rs) &&
           rs.topics.at[0].partitions.at[0].error_code == KAFKA_NONE;
}

/* ---- share groups ---- */

enum kafka_error script_try_join(struct script_client *c, int broker_count, const char *group,
                                 const char *topic)
{
    struct bytes topic_name = bytes_of(topic), group_id = bytes_of(group);
    struct find_coordinator_request find;
    struct find_coordinator_response found;
    struct share_group_heartbeat_request rq;
    struct share_group_heartbeat_response rs;
    int coordinator = -1;

    find_coordinator_request_init(&find); /* creates __consumer_offsets */
    find.coordinator_keys = (struct string_array){&group_id, 1};
    for (int i = 0; i < broker_count && coordinator < 0; i++) {
        if (script_try(c, i, API_FIND_COORDINATOR, &find, &found) &&
            found.coordinators.at[0].error_code == KAFKA_NONE) {
            coordinator = found.coordinators.at[0].node_id;
        }
    }
    share_group_heartbeat_request_init(&rq);
    rq.group_id = group_id;
    rq.member_id = BYTES(SCRIPT_MEMBER_ID);
    rq.subscribed_topic_names = (struct string_array){&topic_name, 1};
    return script_try(c, coordinator, API_SHARE_GROUP_HEARTBEAT, &rq, &rs)
               ? rs.error_code
               : KAFKA_NETWORK_EXCEPTION;
}

enum kafka_error script_try_share_fetch(struct script_client *c, const char *group,
                                        struct script_reader *r)
{
    struct arena *arena = script_client_arena(c);
    struct share_fetch_request rq;
    struct share_fetch_response rs;

    share_fetch_request_init(&rq);
    rq.group_id = bytes_of(group);
    rq.member_id = BYTES(SCRIPT_MEMBER_ID);
    rq.max_wait_ms = RETRY_US / US_PER_MS;
    rq.min_bytes = 1;
    rq.batch_size = rq.max_records = SHARE_RECORDS_MAX;
    rq.topics = share_fetch_request_topics_new(arena, 1);
    rq.topics.at[0].topic_id = script_topic_id(c, r->topic);
    rq.topics.at[0].partitions = share_fetch_request_partitions_new(arena, 1);
    rq.topics.at[0].partitions.at[0].partition_index = r->partition;
    if (!script_try(c, script_serving(c, r->topic, r->partition), API_SHARE_FETCH, &rq, &rs)) {
        return KAFKA_NETWORK_EXCEPTION;
    }
    if (rs.responses.len == 0) {
        return rs.error_code;
    }
    r->next = 0;
    take_records(r, rs.responses.at[0].partitions.at[0].records, NULL);
    return rs.responses.at[0].partitions.at[0].error_code;
}

int script_try_coordinator(struct script_client *c, int broker, struct bytes group)
{
    const struct find_coordinator_request in = {.coordinator_keys = {&group, 1}};
    struct find_coordinator_response out;

    return script_try(c, broker, API_FIND_COORDINATOR, &in, &out) &&
                   out.coordinators.at[0].error_code == KAFKA_NONE
               ? out.coordinators.at[0].node_id
               : -1;
}
