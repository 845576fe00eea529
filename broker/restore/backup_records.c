/* broker/restore/backup_records.c: converts an image into a backup, and compares a backup's records with an image.
 *
 * The records are those of a metadata snapshot, so a restored schema is the same in every field.
 */
#include "broker/restore/backup_records.h"

#include "broker/image/config_view.h"
#include "broker/image/image_records.h"
#include "broker/image/schema_deleted.h"
#include "broker/image/schema_ids.h"
#include "broker/image/schema_missing.h"
#include "broker/image/schema_reservation.h"
#include "broker/metadata/metadata_encode.h"
#include "broker/metadata/metadata_state.h"
#include "broker/restore/version_clash.h"
#include "broker/security/acl_index.h"

enum { HEADER_BYTES = 8, RECORD_ARENA_BYTES = 16 << 20 };

static const struct {
    const struct message_info *type;
    enum backup_kind kind;
} types[] = {
    {&access_control_entry_record_message, BACKUP_ACLS},
    {&client_quota_record_message, BACKUP_QUOTAS},
    {&config_record_message, BACKUP_GROUP_SETTINGS},
    {&schema_record_message, BACKUP_SCHEMAS},
    {&subject_version_record_message, BACKUP_SCHEMAS},
    {&schema_setting_record_message, BACKUP_SCHEMAS},
    {&schema_context_record_message, BACKUP_SCHEMAS},
};

/* A restored cluster must not continue in the old cluster's range of schema ids. */
static bool is_hidden_context(const struct message_info *type, const void *record)
{
    return type == &schema_context_record_message &&
           schema_context_is_hidden(((const struct schema_context_record *)record)->name);
}

/* A restore makes its own reservation, which covers those of the old cluster. */
static bool is_reservation(const struct message_info *type, const void *record)
{
    const struct schema_setting_record *x = record;

    return type == &schema_setting_record_message &&
           (bytes_starts_with(x->scope, BYTES(SCHEMA_RESERVED_PREFIX)) ||
            bytes_starts_with(x->scope, BYTES(SCHEMA_RELEASED_PREFIX)));
}

/* ---- writing ---- */

bool backup_records_differ(const struct image *a, const struct image *b)
{
    if (image_schemas(a) != image_schemas(b) ||
        image_records_of(a, RECORDS_ACL) != image_records_of(b, RECORDS_ACL) ||
        image_records_of(a, RECORDS_QUOTA) != image_records_of(b, RECORDS_QUOTA) ||
        image_resource_count(a) != image_resource_count(b)) {
        return true;
    }
    for (int32_t i = 0; i < image_resource_count(a); i++) {
        if (image_resource_at(a, i) != image_resource_at(b, i)) {
            return true;
        }
    }
    return false;
}

struct backup_output {
    struct snapshot_output output;
    struct buf *bytes;
};

static void add_record(struct snapshot_output *out, const struct message_info *type,
                       const void *record)
{
    struct buf *b = CONTAINER_OF(out, struct backup_output, output)->bytes;

    if (out->err != OK || is_hidden_context(type, record) || is_reservation(type, record) ||
        (type == &config_record_message &&
         ((const struct config_record *)record)->resource_type != RESOURCE_GROUP)) {
        return;
    }
    size_t len = message_size(type, type->last, record);

    out->err = out->arena.exhausted ? fail(ERR_NOMEM, "out of memory for a schema")
                                    : buf_reserve(b, HEADER_BYTES + len);
    if (out->err == OK) {
        struct wire_writer w = {b->at + b->len, b->at + b->len + HEADER_BYTES + len};

        wire_put_u16(&w, (uint16_t)type->key);
        wire_put_u16(&w, (uint16_t)type->last);
        wire_put_u32(&w, (uint32_t)len);
        message_write(&w, type, type->last, record);
        b->len += HEADER_BYTES + len;
    }
    arena_reset(&out->arena);
}

enum err backup_records_write(const struct image *image, struct buf *out)
{
    const struct metadata_snapshot of = {.image = image};
    struct backup_output b = {.output = {.of = &of, .add = add_record}, .bytes = out};

    arena_init(&b.output.arena, RECORD_ARENA_BYTES);
    metadata_state_acls(&b.output);
    metadata_state_quotas(&b.output);
    metadata_state_configs(&b.output);
    metadata_state_schemas(&b.output);
    arena_deinit(&b.output.arena);
    return b.output.err;
}

/* ---- reading ---- */

static bool is_valid_acl(const struct access_control_entry_record *acl)
{
    return acl->resource_type >= ACL_TOPIC && acl->resource_type < ACL_RESOURCE_END &&
           (acl->pattern_type == ACL_LITERAL || acl->pattern_type == ACL_PREFIXED) &&
           acl->operation >= ACL_ALL && acl->operation < ACL_OPERATION_END &&
           (acl->permission_type == ACL_ALLOW || acl->permission_type == ACL_DENY) &&
           acl->resource_name.len > 0;
}

/* A record that cannot be applied must never reach the metadata log, because no node could read past it. */
static bool is_valid(const struct saved_record *r)
{
    if (r->kind == BACKUP_ACLS) {
        return is_valid_acl(r->record);
    }
    if (r->kind == BACKUP_GROUP_SETTINGS) {
        return ((const struct config_record *)r->record)->resource_type == RESOURCE_GROUP;
    }
    if (r->type == &schema_record_message) {
        const struct schema_record *x = r->record;

        return x->schema_type >= 0 && x->schema_type < SCHEMA_TYPE_COUNT;
    }
    if (r->type == &schema_setting_record_message) {
        const struct schema_setting_record *x = r->record;

        return x->setting_kind >= 0 && x->setting_kind < SCHEMA_SETTING_KIND_COUNT;
    }
    return true;
}

enum err backup_record_next(struct bytes *rest, struct arena *arena, struct saved_record *out)
{
    struct wire_reader r = wire_reader_of(*rest);
    int16_t key = wire_i16(&r), version = wire_i16(&r);
    struct bytes body = wire_bytes(&r, wire_u32(&r));

    *out = (struct saved_record){.encoded = bytes_slice(*rest, 0, HEADER_BYTES + body.len)};
    for (size_t i = 0; r.err == OK && i < COUNT_OF(types); i++) {
        if (types[i].type->key == key) {
            out->type = types[i].type;
            out->kind = types[i].kind;
        }
    }
    if (out->type == NULL) {
        return fail(ERR_CORRUPT, "the backup has a record of the unknown type %d", key);
    }
    out->record = arena_alloc(arena, out->type->body->bytes);
    r = wire_reader_of(body);
    if (out->record == NULL || message_read(&r, arena, out->type, version, out->record) != OK) {
        return fail(arena->exhausted ? ERR_NOMEM : ERR_CORRUPT, "a %s of the backup cannot be read",
                    out->type->name);
    }
    if (!is_valid(out)) {
        return fail(ERR_CORRUPT, "a %s of the backup is invalid", out->type->name);
    }
    *rest = bytes_slice(*rest, out->encoded.len, rest->len);
    return OK;
}

/* ---- restoring ---- */

static enum backup_verdict verdict_of(bool exists, bool is_same)
{
    return !exists ? BACKUP_MISSING : is_same ? BACKUP_PRESENT : BACKUP_CONFLICT;
}

static enum backup_verdict compare_schemas(const struct schema_store *s,
                                           const struct saved_record *r)
{
    if (r->type == &schema_record_message) {
        const struct schema_record *x = r->record;
        struct stored_schema own;
        bool exists = schema_store_schema(s, x->context, x->id, &own);

        return verdict_of(exists, exists && uuid_equal(own.guid, x->guid));
    }
    if (r->type == &subject_version_record_message) {
        const struct subject_version_record *x = r->record;
        struct stored_version own;
        bool exists = schema_store_version(s, x->subject, x->version, &own);

        exists = exists && (own.id == x->id || !version_clash_is_solvable(s, own));
        return verdict_of(exists, exists && own.id == x->id);
    }
    if (r->type == &schema_setting_record_message) {
        const struct schema_setting_record *x = r->record;

        return verdict_of(
            schema_store_setting(s, (enum schema_setting_kind)x->setting_kind, x->scope).at != NULL,
            true);
    }
    const struct schema_context_record *x = r->record;

    return verdict_of(is_hidden_context(r->type, x) ||
                          schema_store_highest_id(s, x->name) >= x->highest_id,
                      true);
}

enum backup_verdict backup_record_compare(const struct image *image, const struct saved_record *r)
{
    if (r->kind == BACKUP_ACLS) {
        const struct acl_index *index = acl_index_of(image);

        return verdict_of(index != NULL && acl_index_contains(index, r->record), true);
    }
    if (r->kind == BACKUP_QUOTAS) {
        return verdict_of(image_record_find(image, RECORDS_QUOTA, r->record) != NULL, true);
    }
    if (r->kind == BACKUP_GROUP_SETTINGS) {
        const struct config_record *x = r->record;
        struct own_configs own;

        own.at = image_group_configs(image, x->resource_name, &own.len);
        return verdict_of(own_config(own, x->name).at != NULL, true);
    }
    return compare_schemas(image_schemas(image), r);
}

enum err backup_record_check_id(const struct image *image, struct bytes cluster,
                                const struct saved_record *r)
{
    struct stored_version version = {.subject = BYTES("")};

    if (r->type == &schema_record_message) {
        const struct schema_record *x = r->record;

        TRY(schema_deleted_check(
            image_schemas(image),
            &(struct stored_schema){.context = x->context, .id = x->id, .guid = x->guid}));
        version.id = bytes_equal(x->context, SCHEMA_DEFAULT_CONTEXT) ? x->id : 0;
    } else if (r->type == &subject_version_record_message) {
        const struct subject_version_record *x = r->record;

        version = (struct stored_version){.subject = x->subject, .id = x->id};
    }
    if (version.id <= 0) {
        return OK;
    }
    TRY(schema_reservation_check(image, image_schemas(image),
                                 (struct schema_supplier){.snapshot = cluster}, version));
    return schema_missing_check_id(image, image_schemas(image), NULL, version);
}
