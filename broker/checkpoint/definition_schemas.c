/* broker/checkpoint/definition_schemas.c: selects, names and validates the records of the schema registry.
 *
 * A schema id never gets a second meaning, and a version is copied only with its schema.
 */
#include "broker/checkpoint/definition_rules.h"

#include "broker/config/config.h"
#include "broker/image/schema_deleted.h"
#include "broker/image/schema_ids.h"
#include "broker/image/schema_missing.h"
#include "broker/metadata/schema_records.h"

enum { REFUSED_SCHEMAS_MAX = 1000 };

bool definition_select_schema(struct definitions_merge *m, struct merge_entry *e)
{
    struct schema_record *r = e->definition.record, *key = removal_of(m, e, e->definition.type);

    key->context = r->context;
    key->id = r->id;
    e->name = arena_format(m->arena, "schema %d", r->id);
    return r->text.at != NULL;
}

static enum err check_schema_id(const struct definitions_merge *m, struct stored_version version)
{
    const struct schema_store *s = image_schemas(m->image);

    if (version.id <= 0 || bytes_equal(m->in->cluster_id, image_cluster_id(m->image))) {
        return OK;
    }
    TRY(schema_reservation_check(
        m->image, s,
        (struct schema_supplier){m->link, m->link == NULL ? m->in->holder : BYTES_NULL}, version));
    return schema_missing_check_id(m->image, s, m->link, version);
}

struct definition_ruling definition_check_schema(struct definitions_merge *m, const void *record)
{
    const struct schema_record *r = record;
    const struct bytes subject = bytes_equal(r->context, SCHEMA_DEFAULT_CONTEXT)
                                     ? BYTES("")
                                     : arena_format(m->arena, ":%.*s:", BYTES_ARG(r->context));

    if (r->schema_type < 0 || r->schema_type >= SCHEMA_TYPE_COUNT || r->id < 0) {
        return write_if(false);
    }
    if (m->link != NULL && !m->in->validate_only &&
        ((int64_t)r->text.len > config_i64(m->config, CONFIG_WEIR_REGISTRY_SCHEMA_MAX_BYTES) ||
         schema_store_bytes(metadata_pending_schemas(m->metadata)) + r->text.len >
             m->registry_bytes_max)) {
        return problem("it exceeds weir.registry.schema.max.bytes or weir.registry.max.bytes");
    }
    return schema_deleted_check(image_schemas(m->image),
                                &(struct stored_schema){
                                    .context = r->context, .id = r->id, .guid = r->guid}) == OK &&
                   check_schema_id(m, (struct stored_version){.subject = subject, .id = r->id}) ==
                       OK
               ? write_if(true)
               : problem(err_reason());
}

bool definition_select_version(struct definitions_merge *m, struct merge_entry *e)
{
    const struct subject_version_record r = *(struct subject_version_record *)e->definition.record;
    struct remove_subject_version_record *key =
        removal_of(m, e, &remove_subject_version_record_message);

    key->subject = r.subject;
    key->version = r.version;
    e->name = arena_format(m->arena, "version %d of subject %.*s", r.version, BYTES_ARG(r.subject));
    return true;
}

struct definition_ruling definition_check_version(struct definitions_merge *m, const void *record)
{
    const struct subject_version_record *r = record;
    struct stored_schema schema;
    bool has_schema = m->refused_schemas.len < REFUSED_SCHEMAS_MAX &&
                      (m->in->validate_only ||
                       schema_store_schema(metadata_pending_schemas(m->metadata),
                                           schema_subject_context(r->subject), r->id, &schema));

    for (int32_t i = 0; has_schema && i < m->refused_schemas.len; i++) {
        has_schema = m->refused_schemas.at[i] != r->id;
    }
    if (!has_schema) {
        return problem("its schema was not copied");
    }
    return check_schema_id(m, (struct stored_version){.subject = r->subject, .id = r->id}) == OK
               ? write_if(r->version > 0)
               : problem(err_reason());
}

static bool is_deleted_bound(struct bytes scope)
{
    return bytes_starts_with(scope, BYTES(SCHEMA_DELETED_PREFIX)) &&
           bytes_find(bytes_slice(scope, strlen(SCHEMA_DELETED_PREFIX), SIZE_MAX), '/') < 0;
}

/* Reservations belong to each cluster. A standby also has its own modes, and its own list of missing schemas. */
bool definition_select_registry_setting(struct definitions_merge *m, struct merge_entry *e)
{
    struct schema_setting_record *r = e->definition.record,
                                 *key = removal_of(m, e, e->definition.type);

    *key = *r;
    key->value = BYTES_NULL;
    e->name = arena_format(m->arena, "the registry's settings for %.*s",
                           BYTES_ARG(r->scope.len > 0 ? r->scope : BYTES("all subjects")));
    return r->value.at != NULL && !bytes_starts_with(r->scope, BYTES(SCHEMA_RESERVED_PREFIX)) &&
           !bytes_starts_with(r->scope, BYTES(SCHEMA_RELEASED_PREFIX)) &&
           (m->link == NULL ||
            (r->setting_kind != SCHEMA_SETTING_MODE && !is_deleted_bound(r->scope) &&
             !bytes_starts_with(r->scope, BYTES(SCHEMA_MISSING_PREFIX))));
}

struct definition_ruling definition_check_registry_setting(struct definitions_merge *m,
                                                           const void *record)
{
    const struct schema_setting_record *r = record;

    (void)m;
    return write_if(r->setting_kind >= 0 && r->setting_kind < SCHEMA_SETTING_KIND_COUNT);
}

/* A context is copied only to raise its highest id. */
bool definition_select_context(struct definitions_merge *m, struct merge_entry *e)
{
    struct schema_context_record *r = e->definition.record,
                                 *key = removal_of(m, e, e->definition.type);

    e->name = key->name = r->name;
    return !schema_context_is_hidden(r->name) &&
           r->highest_id > schema_store_highest_id(image_schemas(m->image), r->name);
}
