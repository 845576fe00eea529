/* broker/registry/api/schema_text.c: between stored schemas, parsed schemas and responses.
 *
 * Nothing is cached. Each call parses what it needs, within REST_SCHEMA_WORK_MAX.
 */
#include "broker/registry/api/schema_text.h"

#include "base/crypto.h"
#include "base/hex.h"
#include "broker/registry/api/data_contract.h"
#include "broker/registry/api/subject.h"
#include "protocol/registry/schema_resolve.h"

enum {
    PARSE_OVERHEAD_BYTES = 256, /* so that tiny schemas count too */
    MEMORY_BYTES_PER_STEP = 64, /* counts the built-in files that a Protobuf schema loads */
    PRINTED_BYTES_MAX = SCHEMA_REFERENCED_BYTES_MAX + SCHEMA_TEXT_BYTES_MAX,
    REFERENCE_BYTES = 64, /* the rough size of a reference in a response */
};

struct loader {
    struct rest_call *x;
    struct arena *arena;
};

static enum err load(struct loader *l, const struct stored_schema *s, struct schema_text *out)
{
    struct schema_link *links = ARENA_ARRAY(l->arena, struct schema_link, s->reference_count);

    if (links == NULL) {
        return ERR_NOMEM;
    }
    l->x->schema_work += (int64_t)s->text.len + PARSE_OVERHEAD_BYTES;
    if (l->x->schema_work > REST_SCHEMA_WORK_MAX) {
        return fail(ERR_LIMIT,
                    "the request would have to process too many, too large or too complex schemas");
    }
    for (int32_t i = 0; i < s->reference_count; i++) {
        const struct stored_reference *r = &s->references[i];

        links[i] = (struct schema_link){r->name, r->target, r->version};
    }
    *out = (struct schema_text){.format = schema_format_named(bytes_of(schema_type_name(s->type))),
                                .text = s->text,
                                .links = links,
                                .link_count = s->reference_count,
                                .context = SCHEMA_DEFAULT_CONTEXT}; /* the links are qualified */
    return OK;
}

static enum err find(void *state, struct bytes context, const struct schema_link *link,
                     struct schema_text *out)
{
    struct loader *l = state;
    struct stored_version v;

    (void)context;
    if (!schema_store_version(l->x->store, link->subject, link->version, &v)) {
        return ERR_NOT_FOUND;
    }
    struct stored_schema s = rest_schema_of(l->x, v);

    return load(l, &s, out);
}

enum err rest_parse(struct rest_call *x, struct arena *arena, const struct stored_schema *s,
                    bool is_new, const struct schema **out)
{
    struct loader l = {x, arena};
    struct schema_text root;

    ASSERT(x->request->place != REGISTRY_ON_EVENT_LOOP);
    TRY(load(&l, s, &root));
    root.is_stored = !is_new;

    size_t before = arena->bytes;
    enum err e = schema_resolve_counted(arena, &root, &(struct schema_finder){find, &l},
                                        &x->schema_work, out);

    x->schema_work += (int64_t)((arena->bytes - before) / MEMORY_BYTES_PER_STEP);
    return e;
}

enum err rest_print(struct arena *arena, const struct schema *parsed, enum schema_form form,
                    struct bytes *out)
{
    struct buf text;

    buf_init(&text, MIN((size_t)PRINTED_BYTES_MAX, arena->bytes_max));

    enum err e = parsed->format->print(parsed, form, arena, &text);

    e = e == ERR_LIMIT && text.max < PRINTED_BYTES_MAX ? ERR_NOMEM : e;
    *out = e == OK ? arena_copy(arena, buf_view(&text)) : BYTES_NULL;
    buf_deinit(&text);
    return e == OK && out->at == NULL ? ERR_NOMEM : e;
}

bool rest_apply_format(struct rest_call *x, struct stored_schema *s)
{
    struct bytes name = rest_target_parameter(&x->target, "format");
    bool resolves = s->type == SCHEMA_TYPE_AVRO && bytes_equal(name, BYTES("resolved"));
    bool serializes = s->type == SCHEMA_TYPE_PROTOBUF && bytes_equal(name, BYTES("serialized"));
    const struct schema *parsed = NULL;

    if (!resolves && !serializes) {
        return true;
    }
    if (!rest_needs(x, REGISTRY_IN_JOB)) {
        return false;
    }
    enum err e = rest_parse(x, x->scratch, s, false, &parsed);

    if (e == OK) {
        e = rest_print(x->scratch, parsed, resolves ? SCHEMA_FORM_RESOLVED : SCHEMA_FORM_SERIALIZED,
                       &s->text);
    }
    return rest_check(x, e, REST_INVALID_SCHEMA);
}

static enum err add_hashed_parts(struct arena *scratch, const struct stored_schema *s,
                                 struct buf *out)
{
    TRY(buf_add(out, s->text));
    for (int32_t i = 0; i < s->reference_count; i++) {
        TRY(buf_add(out, s->references[i].name));
        TRY(buf_add(out, s->references[i].subject));
        for (int shift = 24; shift >= 0; shift -= 8) {
            TRY(buf_add_u8(out, (uint8_t)(s->references[i].version >> shift)));
        }
    }
    TRY(data_contract_add_to_hash(scratch, DATA_CONTRACT_METADATA, s->metadata, out));
    return data_contract_add_to_hash(scratch, DATA_CONTRACT_RULES, s->rule_set, out);
}

bool rest_compute_guid(struct rest_call *x, struct stored_schema *s)
{
    struct buf parts;

    buf_init(&parts, REST_SCRATCH_BYTES_MAX);

    enum err e = add_hashed_parts(x->scratch, s, &parts);

    e = e == OK ? crypto_md5(buf_view(&parts), s->guid.at) : e;
    buf_deinit(&parts);
    return rest_check(x, e, REST_INTERNAL);
}

bool rest_parse_guid(struct bytes text, struct uuid *out)
{
    if (text.len != 2 * sizeof(out->at)) {
        return uuid_dashed_parse(text, out);
    }
    for (size_t i = 0; i < sizeof(out->at); i++) {
        const int64_t byte = hex_number(text, 2 * i, 2);

        if (byte < 0) {
            return false;
        }
        out->at[i] = (uint8_t)byte;
    }
    return true;
}

static void put_references(struct rest_call *x, const struct stored_schema *s)
{
    bool qualifies =
        bytes_equal(rest_target_parameter(&x->target, "referenceFormat"), BYTES("qualified"));

    json_out_open(&x->out, "references", '[');
    for (int32_t i = 0; i < s->reference_count; i++) {
        const struct stored_reference *r = &s->references[i];

        json_out_open(&x->out, NULL, '{');
        json_out_string_member(&x->out, "name", r->name);
        json_out_string_member(&x->out, "subject", qualifies ? r->target : r->subject);
        json_out_int_member(&x->out, "version", r->version);
        json_out_close(&x->out, '}');
    }
    json_out_close(&x->out, ']');
}

bool rest_put_schema(struct rest_call *x, const struct stored_schema *s)
{
    size_t bytes = s->text.len + s->metadata.len + s->rule_set.len;
    char guid[UUID_DASHED_BYTES + 1];

    for (int32_t i = 0; i < s->reference_count; i++) {
        bytes += REFERENCE_BYTES + s->references[i].name.len + s->references[i].target.len;
    }
    if (!rest_spend_bytes(x, bytes)) {
        return false;
    }
    json_out_string_member(&x->out, "guid", uuid_dashed_text(s->guid, guid));
    json_out_string_member(&x->out, "schemaType", bytes_of(schema_type_name(s->type)));
    if (s->reference_count > 0) {
        put_references(x, s);
    }
    json_out_raw_member(&x->out, "metadata", s->metadata);
    json_out_raw_member(&x->out, "ruleSet", s->rule_set);
    json_out_string_member(&x->out, "schema", s->text);
    return true;
}

bool rest_put_version(struct rest_call *x, struct stored_version v, const struct stored_schema *s)
{
    if (x->has_ended) {
        return false;
    }
    json_out_string_member(&x->out, "subject", v.subject);
    json_out_int_member(&x->out, "version", v.version);
    json_out_int_member(&x->out, "id", v.id);
    json_out_raw_member(&x->out, "deleted", v.is_deleted ? BYTES("true") : BYTES_NULL);
    return rest_put_schema(x, s);
}

bool rest_answer_version(struct rest_call *x, struct stored_version v, struct stored_schema s)
{
    json_out_open(&x->out, NULL, '{');
    if (!rest_apply_format(x, &s) || !rest_put_version(x, v, &s)) {
        return false;
    }
    json_out_close(&x->out, '}');
    return true;
}

bool rest_answer_text(struct rest_call *x, struct stored_schema s)
{
    if (!rest_apply_format(x, &s) || !rest_spend_bytes(x, s.text.len)) {
        return false;
    }
    json_out_raw(&x->out, s.text);
    return true;
}
