/* broker/coordinators/transactions/txns.c: the table of transactional ids: writing and loading their records, and expiry.
 *
 * FORMAT   key:   int16 0, TransactionLogKey
 *          value: int16 1, TransactionLogValue; null for a tombstone, which deletes the id
 *          This is Kafka's format. The header weir.age_ms holds the time of the id's last change (coordinator_stamp_header()).
 * OWNER    One core. broker/core/memory_reserve.h limits new transactional ids.
 */
#include "broker/coordinators/transactions/txns_internal.h"

#include "base/log.h"
#include "broker/coordinators/transactions/txn_aborts.h"

/* Delay before expiry continues if its tombstones did not fit into one batch. */
enum { EXPIRE_AGAIN_MS = 10 };
enum {
    KIND_TRANSACTION = 0,
    KIND_BYTES = 2,
    VALUE_VERSION = 1,
    VALUE_VERSION_MAX = 1,
    HEADERS_MAX = 7
};

/* This record header stores txn.last_epoch, because Kafka's record has no field for it. Without the header, a producer that retries
 * InitProducerId after a failover would be fenced. */
#define LAST_EPOCH_HEADER BYTES("weir.last.epoch")
/* Likewise for txn.abort_free_epoch, unless that is 0. */
#define ABORT_FREE_HEADER BYTES("weir.abort.free.epoch")
/* Likewise for txn.aborts, unless that is NULL. */
#define ABORTS_HEADER BYTES("weir.aborts")
/* Likewise for txns_host.rebuilds. */
#define REBUILDS_HEADER BYTES("weir.rebuilds")
/* Likewise for txns_copy_count(). */
#define COPIES_HEADER BYTES("weir.copies")
/* Stores txns_host.restored_ms, even if that is 0, because a missing header identifies a record of an older version. */
#define RESTORED_HEADER BYTES("weir.restored")

/* ---- open transactions ---- */

static bool is_idle(const struct txn *one)
{
    return one->value.transaction_status == TXN_EMPTY ||
           one->value.transaction_status == TXN_COMPLETE_COMMIT ||
           one->value.transaction_status == TXN_COMPLETE_ABORT;
}

/* Adds the transaction to t->open, or removes it. */
static void follow_open(struct txns *t, struct txn *one, bool open)
{
    if (open && !list_linked(&one->open)) {
        list_add_last(&t->open, &one->open);
        t->base.host.stats->txn_open++;
    } else if (!open && list_linked(&one->open)) {
        list_remove(&t->open, &one->open);
        t->base.host.stats->txn_open--;
    }
}

int64_t txns_oldest_open_ms(const struct txns *t)
{
    int64_t oldest = INT64_MAX;

    list_for_each (&t->open, link) {
        oldest =
            MIN(oldest,
                CONTAINER_OF(link, const struct txn, open)->value.transaction_start_timestamp_ms);
    }
    return oldest;
}

/* ---- ids ---- */

static uint64_t hash_of(const struct txns *t, struct bytes id)
{
    return bytes_hash(id, t->seed);
}

static bool has_id(const struct map_link *link, const void *id)
{
    return bytes_equal(CONTAINER_OF(link, const struct txn, link)->id, *(const struct bytes *)id);
}

struct txn *txn_find(const struct txns *t, struct bytes id)
{
    struct map_link *link = map_find(&t->by_id, hash_of(t, id), has_id, &id);

    return link == NULL ? NULL : CONTAINER_OF(link, struct txn, link);
}

size_t txns_count(const struct txns *t)
{
    return t->by_id.len;
}

int64_t txns_wall_ms(const struct txns *t)
{
    return t->base.host.wall_ms(t->base.host.context);
}

static int64_t txns_stamp_ms(const struct txns *t)
{
    return coordinator_expiry_now(&t->base).latest_ms;
}

static void *take_memory(struct txns *t, size_t bytes)
{
    return mem_counted_alloc(txns_memory(t), bytes);
}

static struct txn *txn_new(struct txns *t, struct bytes id)
{
    struct txn *one = take_memory(t, sizeof(*one));
    uint8_t *at = take_memory(t, id.len + 1);

    if (one == NULL || at == NULL) {
        mem_counted_free(one);
        mem_counted_free(at);
        return NULL;
    }
    memcpy(at, id.at, id.len);
    one->id = (struct bytes){at, id.len};
    one->last_epoch = TXN_NO_EPOCH;
    map_add(&t->by_id, hash_of(t, id), &one->link);
    return one;
}

static void txn_free(struct txns *t, struct txn *one)
{
    if (one->marks) {
        t->host.forget(t->host.base.context, &one->marking);
    }
    if (list_linked(&one->decided)) {
        list_remove(&t->decided, &one->decided);
    }
    follow_open(t, one, false);
    coordinator_timer_stop(&t->base, &one->timeout);
    coordinator_timer_stop(&t->base, &one->wait_timer);
    mem_counted_free(one->topics);
    mem_counted_free(one->aborts);
    mem_counted_free((void *)(uintptr_t)one->id.at);
    mem_counted_free(one);
}

static void txn_remove(struct txns *t, struct txn *one)
{
    coordinator_forget(&t->base, &one->subject);
    map_remove(&t->by_id, &one->link);
    txn_free(t, one);
}

/* ---- state ---- */

/* Copies the topics, with their names and partitions, into one allocation. *out is NULL if there are none. */
static enum err copy_topics(struct txns *t,
                            const struct transaction_log_value_transaction_partitions *from,
                            struct txn_topic **out)
{
    size_t bytes = 0, numbers = 0;

    *out = NULL;
    for (int32_t i = 0; i < from->len; i++) {
        bytes += sizeof(**out) + from->at[i].topic.len;
        numbers += (size_t)MAX(from->at[i].partition_ids.len, 0);
    }
    if (bytes == 0) {
        return OK;
    }
    struct txn_topic *topics = take_memory(t, bytes + numbers * sizeof(int32_t));
    if (topics == NULL) {
        return fail(ERR_NOMEM, "out of memory for partitions of a transaction");
    }
    int32_t *number = (int32_t *)(topics + from->len);
    uint8_t *name = (uint8_t *)(number + numbers);
    for (int32_t i = 0; i < from->len; i++) {
        struct bytes topic = from->at[i].topic;
        int32_t count = MAX(from->at[i].partition_ids.len, 0);

        memcpy(name, topic.at, topic.len);
        if (count > 0) {
            memcpy(number, from->at[i].partition_ids.at, (size_t)count * sizeof(*number));
        }
        topics[i] = (struct txn_topic){{name, topic.len}, number, count};
        name += topic.len;
        number += count;
    }
    *out = topics;
    return OK;
}

/* Makes `value` the state of the transactional id, creating the id if necessary. */
static enum err apply(struct txns *t, struct bytes id, const struct transaction_log_value *value,
                      struct txn **out)
{
    struct txn *one = txn_find(t, id);
    struct txn_topic *topics;

    TRY(copy_topics(t, &value->transaction_partitions, &topics));
    if (one == NULL) {
        one = txn_new(t, id);
    }
    if (one == NULL) {
        mem_counted_free(topics);
        return fail(ERR_NOMEM, "out of memory for a transactional id");
    }
    mem_counted_free(one->topics);
    one->topics = topics;
    one->topic_count = topics == NULL ? 0 : value->transaction_partitions.len;
    one->abort_free_epoch =
        value->producer_id == one->value.producer_id ? one->abort_free_epoch : 0;
    if (value->producer_id != one->value.producer_id ||
        value->producer_epoch != one->value.producer_epoch ||
        value->producer_epoch == TXN_EPOCH_MAX) {
        mem_counted_free(one->aborts);
        one->aborts = NULL;
    }
    one->value = *value;
    one->age = TXN_CURRENT;
    one->marked = one->covered = one->commit_deferred = false;
    one->value.unknown_tags = NULL;
    one->value.transaction_partitions = (struct transaction_log_value_transaction_partitions){0};
    follow_open(t, one, !is_idle(one));
    *out = one;
    return OK;
}

struct transaction_log_value txn_value(struct txns *t, const struct txn *one)
{
    struct transaction_log_value value;

    if (one == NULL) {
        transaction_log_value_init(&value);
        value.producer_id = -1;
        value.producer_epoch = TXN_NO_EPOCH;
        value.transaction_start_timestamp_ms = -1;
        return value;
    }
    value = one->value;
    value.transaction_partitions =
        transaction_log_value_transaction_partitions_new(&t->base.scratch, one->topic_count);
    for (int32_t i = 0; i < value.transaction_partitions.len; i++) {
        const struct txn_topic *from = &one->topics[i];

        value.transaction_partitions.at[i].topic = from->name;
        value.transaction_partitions.at[i].partition_ids =
            (struct int32_array){(int32_t *)(uintptr_t)from->partitions, from->count};
    }
    return value;
}

/* ---- writing records ---- */

/* Writes a tombstone if `value` is NULL. */
static bool write_record(struct txns *t, struct txn *one, struct bytes id,
                         const struct transaction_log_value *value)
{
    struct arena *a = &t->base.scratch;
    struct record_header headers[HEADERS_MAX] = {
        coordinator_stamp_header(&t->base, txns_stamp_ms(t)),
        {RESTORED_HEADER, arena_format(a, "%" PRId64, t->host.restored_ms(t->host.base.context))}};
    struct batch_builder_record record = {
        .timestamp_ms = txns_wall_ms(t),
        .key = coordinator_encode(a, &transaction_log_key_message, KIND_TRANSACTION, 0,
                                  &(struct transaction_log_key){.transactional_id = id}),
        .value = value == NULL ? BYTES_NULL
                               : coordinator_encode(a, &transaction_log_value_message,
                                                    VALUE_VERSION, VALUE_VERSION, value),
        .headers = headers,
        .header_count = 2,
    };
    struct buf aborts;

    buf_init(&aborts, TXN_ABORTS_ENCODED_BYTES_MAX);
    if (one != NULL && one->last_epoch != TXN_NO_EPOCH) {
        headers[record.header_count++] =
            (struct record_header){LAST_EPOCH_HEADER, arena_format(a, "%d", one->last_epoch)};
    }
    if (one != NULL && one->abort_free_epoch > 0) {
        headers[record.header_count++] =
            (struct record_header){ABORT_FREE_HEADER, arena_format(a, "%d", one->abort_free_epoch)};
    }
    if (one != NULL && one->aborts != NULL) {
        if (txn_aborts_encode(one->aborts, &aborts) != OK) {
            coordinator_break(&t->base); /* a commit must not be stored without the positions */
        }
        headers[record.header_count++] = (struct record_header){ABORTS_HEADER, buf_view(&aborts)};
    }
    if (t->host.rebuilds > 0) {
        headers[record.header_count++] =
            (struct record_header){REBUILDS_HEADER, arena_format(a, "%d", t->host.rebuilds)};
    }
    if (txns_copy_count(t) > 0) {
        headers[record.header_count++] =
            (struct record_header){COPIES_HEADER, arena_format(a, "%d", txns_copy_count(t))};
    }
    const bool is_written =
        coordinator_write(&t->base, one == NULL ? NULL : &one->subject, &record);

    buf_deinit(&aborts);
    return is_written;
}

struct txn *txns_put(struct txns *t, struct bytes id, struct transaction_log_value *value)
{
    struct txn *one;

    if (value->transaction_status == TXN_EMPTY) {
        value->transaction_partitions.len = -1; /* as Kafka writes it */
    }
    if (t->base.broken || t->base.scratch.exhausted || apply(t, id, value, &one) != OK) {
        coordinator_break(&t->base);
        return NULL;
    }
    /* Apply the record before writing it. Writing needs the id's coordinator_subject, which apply() creates if the id is new. */
    struct transaction_log_value now = txn_value(t, one);
    if (value->transaction_status == TXN_EMPTY) {
        now.transaction_partitions.len = -1;
    }
    if (!write_record(t, one, one->id, &now)) {
        return NULL;
    }
    one->idle_stamp_ms = txns_stamp_ms(t);
    t->base.host.stats->txn_committed += one->value.transaction_status == TXN_PREPARE_COMMIT;
    t->base.host.stats->txn_aborted += one->value.transaction_status == TXN_PREPARE_ABORT;
    txn_changed(t, one);
    return one;
}

/* ---- loading records ---- */

static int16_t number_of(struct bytes b)
{
    return (int16_t)wire_load_u16(b.at);
}

/* Returns null if the header is missing. */
static struct bytes header_value(const struct record *r, struct bytes key)
{
    struct bytes headers = r->headers;
    struct record_header h;

    while (record_header_next(&headers, &h)) {
        if (bytes_equal(h.key, key)) {
            return h.value;
        }
    }
    return BYTES_NULL;
}

/* Returns `fallback` if the header is missing, or not a number from 0 to `max`. */
static int64_t header_number(const struct record *r, struct bytes key, int64_t max,
                             int64_t fallback)
{
    const struct bytes value = header_value(r, key);
    int64_t number;

    return value.len > 0 && bytes_to_i64(value, &number) == OK && number >= 0 && number <= max
               ? number
               : fallback;
}

/* For the records of older versions, only the time shows which restores they follow. */
static struct txn_origin origin_of(const struct batch_header *batch, const struct record *r)
{
    return (struct txn_origin){
        .leader_epoch = batch->leader_epoch,
        .restored_ms = header_number(r, RESTORED_HEADER, INT64_MAX, MAX(batch->max_timestamp, 0)),
        .rebuilds = (int32_t)header_number(r, REBUILDS_HEADER, INT32_MAX, 0),
        .copy_count = (int32_t)header_number(r, COPIES_HEADER, INT32_MAX, 0)};
}

static enum err load_record(struct txns *t, const struct batch_header *batch,
                            const struct record *r)
{
    struct arena *a = &t->base.scratch;
    struct transaction_log_key key;
    struct transaction_log_value value;
    struct txn *one;

    if (r->key.len < KIND_BYTES || (r->value.at != NULL && r->value.len < KIND_BYTES)) {
        return fail(ERR_CORRUPT, "cannot decode a record (key %zu bytes, value %zu bytes)",
                    r->key.len, r->value.len);
    }
    if (number_of(r->key) != KIND_TRANSACTION) {
        return OK; /* skip record types of a newer Kafka */
    }
    TRY(transaction_log_key_read(a, bytes_slice(r->key, KIND_BYTES, SIZE_MAX), 0, &key));
    if (r->value.at == NULL) {
        one = txn_find(t, key.transactional_id);
        if (one != NULL) {
            txn_remove(t, one);
        }
        return OK;
    }
    if (number_of(r->value) > VALUE_VERSION_MAX) {
        return fail(ERR_CORRUPT, "a transaction record has unsupported version %d",
                    number_of(r->value));
    }
    TRY(transaction_log_value_read(a, bytes_slice(r->value, KIND_BYTES, SIZE_MAX),
                                   number_of(r->value), &value));
    if (value.transaction_status < TXN_EMPTY || value.transaction_status > TXN_COMPLETE_ABORT) {
        return fail(ERR_CORRUPT, "a transaction record has invalid state %d",
                    value.transaction_status);
    }
    if (value.producer_epoch == INT16_MIN) {
        value.producer_epoch = TXN_EPOCH_MAX; /* older versions let the last epoch overflow */
    }
    TRY(apply(t, key.transactional_id, &value, &one));
    one->age = txn_age_of(t, origin_of(batch, r));
    one->last_epoch = (int16_t)header_number(r, LAST_EPOCH_HEADER, TXN_EPOCH_MAX, TXN_NO_EPOCH);
    one->abort_free_epoch = (int32_t)header_number(r, ABORT_FREE_HEADER, TXN_EPOCH_MAX + 1, 0);
    mem_counted_free(one->aborts);
    TRY(txn_aborts_decode(txns_memory(t), header_value(r, ABORTS_HEADER), &one->aborts));
    one->idle_stamp_ms =
        coordinator_record_stamp(&t->base, r->headers, value.transaction_last_update_timestamp_ms);
    return OK;
}

enum err txns_load(struct txns *t, struct bytes batch)
{
    struct batch_header header;
    struct record_reader reader;
    struct record record;
    enum err e;

    ASSERT(t->base.state == COORDINATOR_LOADING);
    TRY(batch_header_read(batch, &header));
    if (batch_is_control(&header)) {
        return OK;
    }
    record_reader_init(&reader, batch_records(batch), header.record_count);
    while ((e = record_next(&reader, &record)) == OK) {
        e = load_record(t, &header, &record);
        arena_reset(&t->base.scratch);
        TRY(e == ERR_MALFORMED || e == ERR_LIMIT ? ERR_CORRUPT : e);
    }
    return e == ERR_NOT_FOUND
               ? OK
               : fail(ERR_CORRUPT, "malformed batch at offset %" PRId64, header.base_offset);
}

/* ---- expiry of idle ids ---- */

static void expiry_due(struct coordinator *c, struct coordinator_timer *timer)
{
    struct txns *t = txns_of(c);
    const struct config *config = c->host.config;
    struct expiry_time now = coordinator_expiry_now(c);
    int64_t before_ms = now.earliest_ms - config_i64(config, CONFIG_TRANSACTIONAL_ID_EXPIRATION_MS);

    map_for_each(&t->by_id, link)
    {
        struct txn *one = CONTAINER_OF(link, struct txn, link);

        if (coordinator_step_is_full(c, COORDINATOR_STEP_BYTES)) {
            coordinator_timer_start(c, timer, EXPIRE_AGAIN_MS, expiry_due);
            return;
        }
        one->idle_stamp_ms = expiry_stamp_checked(now, one->idle_stamp_ms);
        if (is_idle(one) && one->idle_stamp_ms <= before_ms &&
            write_record(t, NULL, one->id, NULL)) {
            txn_remove(t, one);
        }
    }
    coordinator_timer_start(
        c, timer,
        config_i64(config, CONFIG_TRANSACTION_REMOVE_EXPIRED_TRANSACTION_CLEANUP_INTERVAL_MS),
        expiry_due);
}

/* ---- calls ---- */

void txns_run(struct txns *t, struct coordinator_call *c, txn_operation *operation)
{
    if (coordinator_take(&t->base, c)) {
        operation(t, c);
        coordinator_end(&t->base);
    }
}

void txns_forget_calls(struct txns *t)
{
    coordinator_forget_calls(&t->base);
}

/* ---- the log ---- */

void txns_durable(struct txns *t, int64_t end_offset)
{
    coordinator_durable(&t->base, end_offset);
    while (t->base.state == COORDINATOR_ACTIVE && !list_empty(&t->decided)) {
        struct txn *one = CONTAINER_OF(list_first(&t->decided), struct txn, decided);

        if (one->subject.end_offset > end_offset) {
            return;
        }
        list_remove(&t->decided, &one->decided);
        one->marks = true;
        t->host.mark(t->host.base.context, &one->marking);
    }
}

void txns_append_lost(struct txns *t)
{
    coordinator_append_lost(&t->base);
}

void txns_loaded(struct txns *t, int64_t end_offset)
{
    coordinator_loaded(&t->base, end_offset);
    coordinator_begin(&t->base);
    map_for_each(&t->by_id, link)
    {
        struct txn *one = CONTAINER_OF(link, struct txn, link);

        if (one->age == TXN_CURRENT) {
            txn_changed(t, one);
        } else {
            txn_outdated_loaded(t, one);
        }
    }
    coordinator_timer_start(
        &t->base, &t->expiry,
        config_i64(t->base.host.config,
                   CONFIG_TRANSACTION_REMOVE_EXPIRED_TRANSACTION_CLEANUP_INTERVAL_MS),
        expiry_due);
    coordinator_end(&t->base);
    txns_durable(t, t->base.durable_offset);
}

/* ---- lifecycle ---- */

enum err txns_new(const struct txns_host *host, int32_t partition, struct txns **out)
{
    struct txns *t = mem_zalloc(1, sizeof(*t));

    if (t == NULL) {
        return fail(ERR_NOMEM, "out of memory for transaction coordinator of partition %d",
                    partition);
    }
    coordinator_init(&t->base, &host->base, "transactions", partition);
    t->host = *host;
    host->base.random(host->base.context, &t->seed, sizeof(t->seed));
    *out = t;
    return OK;
}

void txns_free(struct txns *t)
{
    if (t == NULL) {
        return;
    }
    coordinator_close(&t->base);
    coordinator_timer_stop(&t->base, &t->expiry);
    map_for_each(&t->by_id, link)
    {
        txn_free(t, CONTAINER_OF(link, struct txn, link));
    }
    map_deinit(&t->by_id);
    coordinator_deinit(&t->base);
    mem_free(t);
}
