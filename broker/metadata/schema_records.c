/* broker/metadata/schema_records.c: the metadata records of the schema registry.
 *
 * FORMAT   See protocol/schema/metadata_records.json. Applying a record never depends on earlier ones, so it cannot contradict them.
 */
#include "broker/metadata/schema_records.h"

#include "broker/image/schema_ids.h"
#include "broker/metadata/metadata_internal.h"

static struct schema_record schema_to_record(const struct stored_schema *s, struct arena *arena)
{
    struct schema_record r = {
        .context = s->context,
        .id = s->id,
        .schema_type = (int8_t)s->type,
        .guid = s->guid,
        .text = s->text.at == NULL ? BYTES("") : s->text,
        .metadata = s->metadata,
        .rule_set = s->rule_set,
        .references = schema_record_references_new(arena, s->reference_count),
    };

    for (int32_t i = 0; i < r.references.len; i++) {
        const struct stored_reference *from = &s->references[i];
        r.references.at[i] = (struct schema_record_reference){.name = from->name,
                                                              .subject = from->subject,
                                                              .target = from->target,
                                                              .version = from->version};
    }
    return r;
}

const struct message_info *schema_change_to_record(const struct schema_change *change,
                                                   struct arena *arena, union schema_records *out)
{
    switch (change->kind) {
    case SCHEMA_PUT:
        out->schema = schema_to_record(&change->schema, arena);
        return &schema_record_message;
    case SCHEMA_REMOVE:
        message_init(&schema_record_message, &out->schema);
        out->schema.context = change->schema.context;
        out->schema.id = change->schema.id;
        return &schema_record_message;
    case SCHEMA_VERSION_PUT:
        out->version = (struct subject_version_record){.subject = change->version.subject,
                                                       .version = change->version.version,
                                                       .id = change->version.id,
                                                       .deleted = change->version.is_deleted};
        return &subject_version_record_message;
    case SCHEMA_VERSION_REMOVE:
        out->version_removal = (struct remove_subject_version_record){
            .subject = change->version.subject, .version = change->version.version};
        return &remove_subject_version_record_message;
    case SCHEMA_SETTING_PUT:
        out->setting = (struct schema_setting_record){
            .setting_kind = (int8_t)change->setting.kind,
            .scope = change->setting.scope.at == NULL ? BYTES("") : change->setting.scope,
            .value = change->setting.value};
        return &schema_setting_record_message;
    case SCHEMA_CONTEXT_PUT:
        break;
    }
    out->context = (struct schema_context_record){.name = change->context.name,
                                                  .highest_id = change->context.highest_id,
                                                  .deleted = change->context.is_deleted};
    return &schema_context_record_message;
}

void metadata_count_removed_versions(struct metadata *m)
{
    const struct schema_store *now =
        image_schemas(image_edit_image(metadata_writer_edit(&m->writer)));
    const int32_t removed =
        schema_versions_ever(image_schemas(metadata_draft(m))) - schema_versions_ever(now);

    if (removed > 0) {
        const struct schema_change change = schema_versions_count_removed(now, removed);

        metadata_put_schema_change(m, &change);
    }
}

void metadata_put_schema_change(struct metadata *m, const struct schema_change *change)
{
    union schema_records record;
    const struct message_info *type = schema_change_to_record(change, &m->writer.arena, &record);

    metadata_put_record(m, type, &record);
}

const struct schema_store *metadata_pending_schemas(struct metadata *m)
{
    const struct image *image = metadata_writer_error(&m->writer) == OK
                                    ? image_edit_image(metadata_writer_edit(&m->writer))
                                    : m->draft;

    return image_schemas(image);
}

int64_t metadata_next_offset(const struct metadata *m)
{
    return image_version(m->draft) + metadata_writer_record_count(&m->writer);
}

enum err schema_record_apply(struct image_edit *edit, const struct schema_record *r,
                             struct arena *scratch)
{
    int32_t count = MAX(r->references.len, 0);
    struct stored_reference *references = ARENA_ARRAY(scratch, struct stored_reference, count);

    if (r->schema_type < 0 || r->schema_type >= SCHEMA_TYPE_COUNT) {
        return fail(ERR_CORRUPT, "metadata: schema %d has the unknown type %d", r->id,
                    r->schema_type);
    }
    if (references == NULL) {
        return fail(ERR_NOMEM, "no memory for metadata");
    }
    for (int32_t i = 0; i < count; i++) {
        const struct schema_record_reference *from = &r->references.at[i];
        references[i] =
            (struct stored_reference){from->name, from->subject, from->target, from->version};
    }
    const struct stored_schema schema = {.context = r->context,
                                         .id = r->id,
                                         .type = (enum schema_type)r->schema_type,
                                         .guid = r->guid,
                                         .text = r->text,
                                         .metadata = r->metadata,
                                         .rule_set = r->rule_set,
                                         .references = references,
                                         .reference_count = count};
    image_edit_schemas(
        edit,
        &(struct schema_change){r->text.at == NULL ? SCHEMA_REMOVE : SCHEMA_PUT, .schema = schema});
    return OK;
}

enum err subject_version_apply(struct image_edit *edit, const struct subject_version_record *r)
{
    const struct stored_version version = {r->subject, r->version, r->id, r->deleted};

    image_edit_schemas(edit, &(struct schema_change){SCHEMA_VERSION_PUT, .version = version});
    return OK;
}

enum err subject_version_removal_apply(struct image_edit *edit,
                                       const struct remove_subject_version_record *r)
{
    const struct stored_version version = {.subject = r->subject, .version = r->version};

    image_edit_schemas(edit, &(struct schema_change){SCHEMA_VERSION_REMOVE, .version = version});
    return OK;
}

enum err schema_setting_apply(struct image_edit *edit, const struct schema_setting_record *r)
{
    if (r->setting_kind < 0 || r->setting_kind >= SCHEMA_SETTING_KIND_COUNT) {
        return fail(ERR_CORRUPT, "metadata: a registry setting has the unknown kind %d",
                    r->setting_kind);
    }
    const struct stored_setting setting = {(enum schema_setting_kind)r->setting_kind, r->scope,
                                           r->value};
    image_edit_schemas(edit, &(struct schema_change){SCHEMA_SETTING_PUT, .setting = setting});
    return OK;
}

enum err schema_context_apply(struct image_edit *edit, const struct schema_context_record *r)
{
    const struct stored_context context = {r->name, r->highest_id, r->deleted};

    image_edit_schemas(edit, &(struct schema_change){SCHEMA_CONTEXT_PUT, .context = context});
    return OK;
}
