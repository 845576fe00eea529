/* tests/sim/backup_model.c: reads the bucket directly, without a broker.
 *
 * A record's serial number determines its key and value.
 */
#include "tests/sim/backup_model.h"

#include "base/crc32c.h"
#include "base/crypto_seal.h"
#include "broker/backup/reader.h"
#include "broker/checkpoint/definitions.h"
#include "broker/image/backup_state.h"
#include "protocol/record.h"
#include "schema/alter_backup.h"
#include "schema/delete_records.h"

/* Only odd keys are ever deleted, so a tombstone whose response was lost cannot explain a missing even key. */
enum { KEYS = 14, RECORDS_MAX = 3, TIMEOUT_MS = 5000, CHECK_BYTES = 256 << 20 };

static bool is_tombstone(int32_t serial)
{
    return serial % 2 == 1 && serial % 3 == 0;
}

static struct bytes value_of(struct arena *arena, int32_t serial)
{
    return arena_format(arena, "entry %d.", serial);
}

static int32_t below(const struct backup_model *m, int32_t limit)
{
    return (int32_t)sim_random_below(m->stage->random, (uint64_t)limit);
}

void backup_model_create_topics(struct backup_model *m, int32_t replicas)
{
    script_create(m->client,
                  &(struct script_topic){JOURNAL_TOPIC, 1, {SCRIPT_SPREAD}, replicas, {NULL}});
    script_create(m->client, &(struct script_topic){TABLE_TOPIC,
                                                    1,
                                                    {SCRIPT_SPREAD},
                                                    replicas,
                                                    {"cleanup.policy", "compact", "segment.ms",
                                                     "1500", "delete.retention.ms", "1",
                                                     "min.cleanable.dirty.ratio", "0.01"}});
}

bool backup_model_alter(struct backup_model *m, const char *action, int64_t keep_ms)
{
    struct alter_backup_request rq = {
        .action = bytes_of(action), .keep_ms = keep_ms, .topic = BYTES("")};
    struct alter_backup_response rs;

    return script_try(m->client, below(m, m->stage->count), API_ALTER_BACKUP, &rq, &rs) &&
           rs.error_code == KAFKA_NONE;
}

static void write_batch(struct backup_model *m, const char *topic, struct backed_log *log)
{
    struct arena *arena = script_client_arena(m->client);
    struct batch_builder_record batch[RECORDS_MAX] = {0};
    int32_t count = 1 + below(m, RECORDS_MAX), first = m->serial + 1;

    for (int32_t i = 0; i < count; i++) {
        batch[i].key = arena_format(arena, "%c", 'a' + ++m->serial % KEYS);
        batch[i].value =
            log == &m->table && is_tombstone(m->serial) ? BYTES_NULL : value_of(arena, m->serial);
    }
    struct script_ack ack = script_try_produce(m->client, topic, 0, batch, count);

    for (int32_t i = 0; ack.error == KAFKA_NONE && i < count; i++) {
        ASSERT(ack.offset + count <= BACKUP_OFFSETS_MAX);
        log->serials[ack.offset + i] = first + i;
        log->acked_end = ack.offset + count;
    }
}

void backup_model_write(struct backup_model *m)
{
    write_batch(m, JOURNAL_TOPIC, &m->journal);
    write_batch(m, TABLE_TOPIC, &m->table);
}

bool backup_model_trim(struct backup_model *m, int64_t offset)
{
    struct delete_records_request_partition part = {.offset = offset};
    struct delete_records_request_topic topic = {.name = BYTES(JOURNAL_TOPIC),
                                                 .partitions = {&part, 1}};
    struct delete_records_request rq = {.topics = {&topic, 1}, .timeout_ms = TIMEOUT_MS};
    struct delete_records_response rs;

    return script_try(m->client, script_serving(m->client, JOURNAL_TOPIC, 0), API_DELETE_RECORDS,
                      &rq, &rs) &&
           rs.topics.at[0].partitions.at[0].error_code == KAFKA_NONE;
}

struct bytes backup_model_find(const struct backup_model *m, int64_t offset)
{
    const struct bucket *b = m->stage->bucket;
    struct bytes value = value_of(script_client_arena(m->client), m->journal.serials[offset]);

    for (uint32_t i = bucket_object_count(b); i > 0; i--) {
        struct bytes content = bucket_read(b, bucket_key_at(b, i - 1));

        if (memmem(content.at, content.len, value.at, value.len) != NULL) {
            return bucket_key_at(b, i - 1);
        }
    }
    return BYTES_NULL;
}

/* ---- the bucket ---- */

struct inspection {
    const struct backup_model *model;
    const struct bucket *bucket;
    struct arena arena;
    struct backup_catalog catalog;
};

static void load_catalog(struct inspection *x)
{
    struct backup_object head;

    for (uint32_t i = bucket_object_count(x->bucket); i > 0 && x->catalog.head.id == 0; i--) {
        struct bytes key = bucket_key_at(x->bucket, i - 1),
                     rest = bytes_slice(key, strlen(BACKUPS_FOLDER), key.len);
        struct bytes name = bytes_take_until(&rest, '/');

        if (bytes_starts_with(key, BYTES(BACKUPS_FOLDER)) &&
            bytes_starts_with(rest, BYTES(BACKUP_HEADS))) {
            ASSERT(backup_key_parse(key, &head) == BACKUP_KEY_OBJECT &&
                   bytes_to_cstr(name, x->catalog.name, sizeof(x->catalog.name)) == OK);
            SCENARIO_CHECK(
                backup_head_apply(&x->catalog, head, bucket_read(x->bucket, key), &x->arena) == OK,
                "%.*s: %s", BYTES_ARG(key), err_reason());
        }
    }
    for (int32_t i = 0; i < x->catalog.pages.len; i++) {
        struct bytes key = backup_page_entry(&x->catalog, i, i % BACKUP_PAGE_COPIES, &x->arena).key;

        SCENARIO_CHECK(backup_page_apply(&x->catalog, x->catalog.pages.at[i].id,
                                         bucket_read(x->bucket, key), &x->arena) == OK,
                       "%.*s: %s", BYTES_ARG(key), err_reason());
    }
}

static struct bytes download(const struct inspection *x, const struct backup_piece *p)
{
    struct bytes object = p->bytes == 0 ? BYTES("") : bucket_read(x->bucket, p->key);

    SCENARIO_CHECK(object.at != NULL, "a checkpoint needs %.*s, which is missing",
                   BYTES_ARG(p->key));
    return bytes_slice(object, (size_t)p->position, (size_t)p->bytes);
}

static void load_checkpoint(struct inspection *x, int64_t id, struct cluster_checkpoint *cp)
{
    for (int32_t i = 0; i < x->catalog.chains.len; i++) {
        const struct backup_chain *chain = x->catalog.chains.at[i];

        for (int32_t k = 0; chain->key.kind != CHAIN_RECORDS && k < chain->pieces.len; k++) {
            if (chain->pieces.at[k].since > id || chain->pieces.at[k].until <= id) {
                continue;
            }
            struct backup_piece piece =
                backup_piece_of(&x->catalog, &chain->pieces.at[k], &x->arena);
            struct bytes data = download(x, &piece);

            SCENARIO_CHECK(crc32c(0, data) == piece.crc, "a section has a wrong checksum");
            SCENARIO_CHECK(chain->key.kind != CHAIN_SECTION + SECTION_SECRETS ||
                               crypto_unseal(x->model->key, data, &x->arena, &data) == OK,
                           "the secrets are not encrypted with the key");
            enum err e =
                chain->key.kind == CHAIN_HEADER
                    ? checkpoint_decode(NULL, data, NULL, cp)
                    : checkpoint_put(NULL, cp, (enum section_kind)(chain->key.kind - CHAIN_SECTION),
                                     chain->key.partition, data);

            SCENARIO_CHECK(e == OK, "a section is damaged: %s", err_reason());
        }
    }
    SCENARIO_CHECK(cp->taken_ms != 0 && checkpoint_missing(cp) == NULL, "a section is missing");
}

/* Verifies the pieces. Unless `records` is NULL, stores each record there by its offset. */
static void read_partition(struct inspection *x, struct backup_range range, struct record *records)
{
    struct backup_pieces pieces;
    struct record_reader reader;
    struct bytes batches;
    struct record r;
    struct batch b;

    ASSERT(backup_pieces(&x->catalog, range, &x->arena, &pieces) == OK);
    SCENARIO_CHECK(pieces.missing_offsets == 0, "a checkpoint lacks %" PRId64 " offsets",
                   pieces.missing_offsets);
    for (int32_t i = 0; i < pieces.len; i++) {
        SCENARIO_CHECK(backup_piece_batches(&pieces.at[i], download(x, &pieces.at[i]), &batches) ==
                           OK,
                       "%.*s: %s", BYTES_ARG(pieces.at[i].key), err_reason());
        while (records != NULL && batch_next(&batches, &b) == OK) {
            record_reader_init(&reader, batch_records(b.bytes), b.header.record_count);
            while (record_next(&reader, &r) == OK) {
                int64_t offset = b.header.base_offset + r.offset_delta;

                SCENARIO_CHECK(offset < range.end && records[offset].key.at == NULL,
                               "offset %" PRId64 " is beyond the end, or repeated", offset);
                records[offset] = r;
            }
        }
    }
}

static void check_journal(struct inspection *x, struct backup_range range,
                          const struct record *records)
{
    for (int64_t at = range.start; at < range.end; at++) {
        int32_t serial = x->model->journal.serials[at];

        SCENARIO_CHECK(
            records[at].key.at != NULL &&
                (serial == 0 || bytes_equal(records[at].value, value_of(&x->arena, serial))),
            "a checkpoint lacks the journal's record at offset %" PRId64, at);
    }
}

static void check_table(struct inspection *x, struct backup_range range,
                        const struct record *records)
{
    int32_t lacking[KEYS] = {
        0}; /* the key's last serial number, if the checkpoint lacks that record */
    bool has_value[KEYS] = {0};

    for (int64_t at = 0; at < range.end; at++) {
        int32_t serial = x->model->table.serials[at];

        if (records[at].key.at != NULL) {
            SCENARIO_CHECK(serial == 0 || is_tombstone(serial) ||
                               bytes_equal(records[at].value, value_of(&x->arena, serial)),
                           "the table has another record at %" PRId64, at);
            lacking[records[at].key.at[0] - 'a'] = 0;
            has_value[records[at].key.at[0] - 'a'] = records[at].value.at != NULL;
        } else if (serial != 0) {
            lacking[serial % KEYS] = serial;
        }
    }
    for (int key = 0; key < KEYS; key++) {
        SCENARIO_CHECK(lacking[key] == 0 || (key % 2 == 1 && !has_value[key]),
                       "the table up to offset %" PRId64 " lacks the last change of key %d",
                       range.end, key);
    }
}

/* Returns true if the checkpoint has all acknowledged records. */
static bool check_checkpoint(struct inspection *x, const struct backup_head_checkpoint *k)
{
    struct cluster_checkpoint cp = {0};
    struct checkpoint_topics topics;
    int current = 0;

    if (k->is_damaged || k->is_purged) {
        SCENARIO_CHECK(k->id < x->model->since_id || !k->is_purged, "a checkpoint was purged");
        return false;
    }
    load_checkpoint(x, k->id, &cp);
    ASSERT(checkpoint_read_topics(&cp, &x->arena, &topics) == OK);
    for (int32_t i = 0; i < topics.len; i++) {
        const struct checkpoint_topic *t = &topics.at[i];
        bool is_journal = bytes_equal(t->saved->name, BYTES(JOURNAL_TOPIC));
        bool is_modeled = k->id >= x->model->since_id &&
                          (is_journal || bytes_equal(t->saved->name, BYTES(TABLE_TOPIC)));

        for (int32_t p = 0; p < t->saved->partition_count; p++) {
            struct backup_range range = {k->id, t->saved->topic_id, p,
                                         t->partitions[p].start_offset,
                                         t->partitions[p].end_offset};
            struct record *records =
                is_modeled ? ARENA_ARRAY(&x->arena, struct record, range.end + 1) : NULL;

            read_partition(x, range, records);
            if (records != NULL) {
                (is_journal ? check_journal : check_table)(x, range, records);
                current += range.end >=
                           (is_journal ? x->model->journal.acked_end : x->model->table.acked_end);
            }
        }
    }
    cluster_checkpoint_deinit(&cp);
    return current == 2;
}

struct backup_summary backup_model_check(const struct backup_model *m)
{
    struct inspection x = {.model = m, .bucket = m->stage->bucket};
    struct backup_summary s = {0};

    arena_init(&x.arena, CHECK_BYTES);
    load_catalog(&x);
    s.checkpoints = x.catalog.checkpoints.len;
    if (s.checkpoints > 0) {
        const struct backup_head_checkpoint *all = x.catalog.checkpoints.at;

        (void)check_checkpoint(&x, &all[0]);
        (void)check_checkpoint(&x, &all[below(m, s.checkpoints)]);
        s.is_current = check_checkpoint(&x, &all[s.checkpoints - 1]);
        s.oldest_id = all[0].id;
        s.newest_id = all[s.checkpoints - 1].id;
    }
    for (int32_t i = 0;
         i < x.catalog.chains.len && x.catalog.chains.at[i]->key.kind == CHAIN_RECORDS; i++) {
        for (int32_t k = 0; k < x.catalog.chains.at[i]->pieces.len; k++) {
            s.pieces++;
            s.shared_pieces += x.catalog.chains.at[i]->pieces.at[k].shared_key.len > 0;
        }
    }
    backup_catalog_clear(&x.catalog);
    arena_deinit(&x.arena);
    return s;
}

/* ---- definitions ---- */

static int32_t count_definitions(struct inspection *x, const struct cluster_checkpoint *cp,
                                 enum section_kind kind, const struct message_info *type)
{
    const struct checkpoint_section *s = checkpoint_find(cp, kind, 0);
    struct definition d;
    int32_t count = 0;

    for (struct bytes rest = s == NULL ? BYTES_NULL : s->data; rest.len > 0;) {
        SCENARIO_CHECK(definition_next(&rest, &x->arena, &d) == OK, "%s", err_reason());
        count += d.type == type;
    }
    return count;
}

/* The counts do not depend on the code that writes the sections. The comparison of whole sections finds old values. */
static const char *stale_kind(struct inspection *x, const struct cluster_checkpoint *cp,
                              bool lacks_secrets, const struct image *image)
{
    static const struct {
        enum image_record_set set;
        enum section_kind section;
        const struct message_info *type;
        const char *name;
    } sets[] = {
        {RECORDS_LINK, SECTION_SECRETS, &link_record_message, "links"},
        {RECORDS_SCRAM, SECTION_SECRETS, &user_scram_credential_record_message, "users"},
        {RECORDS_TOKEN, SECTION_SECRETS, &delegation_token_record_message, "tokens"},
        {RECORDS_ACCESS_KEY, SECTION_SECRETS, &access_key_record_message, "access keys"},
        {RECORDS_ACL, SECTION_ACCESS, &access_control_entry_record_message, "ACLs"},
        {RECORDS_QUOTA, SECTION_ACCESS, &client_quota_record_message, "quotas"},
        {RECORDS_SQS_QUEUE, SECTION_CATALOG, &sqs_queue_record_message, "SQS queues"},
        {RECORDS_SNS_TOPIC, SECTION_CATALOG, &sns_topic_record_message, "SNS topics"},
        {RECORDS_FORWARDING, SECTION_CATALOG, &forwarding_record_message, "forwardings"},
    };
    static const char *const sections[] = {[SECTION_SETTINGS] = "settings",
                                           [SECTION_ACCESS] = "ACLs or quotas",
                                           [SECTION_SCHEMAS] = "schemas",
                                           [SECTION_CATALOG] = "SQS or SNS definitions",
                                           [SECTION_SECRETS] = "secrets"};
    const enum section_kind last = lacks_secrets ? SECTION_CATALOG : SECTION_SECRETS;
    struct bytes current;

    SCENARIO_CHECK(!lacks_secrets || x->model->key.len == 0, "secrets are left out despite a key");
    for (size_t i = 0; i < COUNT_OF(sets); i++) {
        if (sets[i].section <= last && count_definitions(x, cp, sets[i].section, sets[i].type) !=
                                           image_record_count(image, sets[i].set)) {
            return sets[i].name;
        }
    }
    for (enum section_kind kind = SECTION_SETTINGS; kind <= last; kind++) {
        const struct checkpoint_section *s = checkpoint_find(cp, kind, 0);

        ASSERT(definitions_of_image(image, kind, &x->arena, &current) == OK);
        if (s == NULL ? current.len > 0 : !bytes_equal(s->data, current)) {
            return sections[kind];
        }
    }
    return NULL;
}

const char *backup_model_stale_definitions(const struct backup_model *m, const struct image *image)
{
    struct inspection x = {.model = m, .bucket = m->stage->bucket};
    struct cluster_checkpoint cp = {0};
    const char *kind = "definitions";

    arena_init(&x.arena, CHECK_BYTES);
    load_catalog(&x);
    if (x.catalog.checkpoints.len > 0) {
        const struct backup_head_checkpoint *newest =
            &x.catalog.checkpoints.at[x.catalog.checkpoints.len - 1];

        load_checkpoint(&x, newest->id, &cp);
        kind = stale_kind(&x, &cp, newest->lacks_secrets, image);
    }
    cluster_checkpoint_deinit(&cp);
    backup_catalog_clear(&x.catalog);
    arena_deinit(&x.arena);
    return kind;
}
