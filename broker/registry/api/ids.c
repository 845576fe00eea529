/* broker/registry/api/ids.c: assigns schema ids, and serves the routes under /weir.
 *
 * Ids count up from a context's highest, as in Confluent, until the cluster may have records from another cluster. From then on they come
 * from the cluster's range (broker/image/schema_ids.h).
 */
#include "broker/registry/api/ids.h"

#include "broker/image/schema_deleted.h"
#include "broker/image/schema_ids.h"
#include "broker/image/schema_missing.h"
#include "broker/image/schema_reservation.h"
#include "broker/registry/api/rights.h"
#include "broker/registry/api/routes.h"
#include "broker/registry/api/subject.h"

enum { TOMBSTONES_MAX = 4096 }; /* about 0.5 MB, which no deletion frees */

static bool put_mark(struct rest_call *x, struct schema_deleted_mark mark)
{
    const struct bytes value = rest_keep(x, bytes_of(mark.value));

    return value.at == NULL
               ? rest_out_of_memory(x)
               : rest_change_setting(x, SCHEMA_SETTING_CONFIG, bytes_of(mark.scope), value);
}

/* Call it before the context skips ids, so that those do not count as deleted. */
static bool store_deleted_bound(struct rest_call *x, struct bytes context)
{
    return put_mark(x, schema_deleted_bound(x->store, context, 0));
}

bool rest_retire_ids(struct rest_call *x)
{
    const struct schema_range marks =
        schema_missing_entries(x->store, BYTES(SCHEMA_DELETED_PREFIX));
    const int32_t change_count = x->response->change_count;
    int32_t room = TOMBSTONES_MAX - (marks.end - marks.first);
    struct stored_schema s;
    struct bytes bounded = BYTES_NULL; /* the last context whose bound was raised */
    bool has_retired = false;

    for (int32_t i = 0; i < change_count; i++) {
        const struct schema_change change = x->response->changes[i];

        /* No other registry assigns an id of a range. */
        if (change.kind != SCHEMA_REMOVE || schema_id_is_from_range(change.schema.id) ||
            !schema_store_schema(x->store, change.schema.context, change.schema.id, &s)) {
            continue;
        }
        has_retired = true;
        if (room-- > 0) {
            if (!put_mark(x, schema_deleted_tombstone(&s))) {
                return false;
            }
        } else if (!bytes_equal(s.context, bounded)) {
            bounded = s.context;
            if (!put_mark(x, schema_deleted_bound(x->store, bounded,
                                                  schema_store_highest_id(x->store, bounded)))) {
                return false;
            }
        }
    }
    return !has_retired ||
           rest_change_setting(x, SCHEMA_SETTING_CONFIG, BYTES(SCHEMA_DELETED_RELEASE), BYTES_NULL);
}

static bool assign_from_range(struct rest_call *x, struct bytes context, int32_t *out)
{
    *out = schema_ids_next(x->store, x->request->random);
    if (*out == 0) {
        return rest_refuse(x, REST_NOT_PERMITTED,
                           "This cluster has used all ranges of schema ids. Register the schema in "
                           "IMPORT mode, with an id that no record has");
    }
    const struct stored_context reserved = {.name = rest_keep(x, context),
                                            .highest_id = schema_ids_range_end(*out)};

    return store_deleted_bound(x, context) && rest_change(x, schema_ids_assign(*out)) &&
           (schema_store_highest_id(x->store, context) >= reserved.highest_id ||
            rest_change(x, (struct schema_change){SCHEMA_CONTEXT_PUT, .context = reserved}));
}

bool rest_assign_id(struct rest_call *x, struct bytes context, int32_t *out)
{
    const int32_t highest = schema_store_highest_id(x->store, context);

    if (x->request->shares_records || schema_ids_need_range(x->store, context)) {
        return assign_from_range(x, context, out);
    }
    if (highest == INT32_MAX) {
        return rest_refuse(x, REST_NOT_PERMITTED,
                           "The context '%.*s' has used all ids. Use another context",
                           BYTES_ARG(context));
    }
    *out = highest + 1;
    return true;
}

/* NULL unless a link sent the request. */
static const struct link_record *writing_link(const struct rest_call *x)
{
    struct uuid id;

    return x->request->is_copied &&
                   uuid_parse(rest_target_parameter(&x->target, "weirLink"), &id) == OK
               ? image_link_by_id(x->request->image, id)
               : NULL;
}

bool rest_accept_id(struct rest_call *x, const struct stored_schema *schema)
{
    const int32_t id = schema->id;
    const struct stored_version version = {.subject = x->subject, .id = id};
    const struct schema_supplier from = {.link = writing_link(x)};
    struct schema_change change;

    if (!rest_target_flag(&x->target, "weirSupplyMissing") &&
        (schema_missing_check_id(x->request->image, x->store, from.link, version) != OK ||
         schema_reservation_check(x->request->image, x->store, from, version) != OK ||
         schema_deleted_check(x->store, schema) != OK)) {
        return rest_refuse(
            x, REST_NOT_PERMITTED, "The id is reserved, because %s%s", err_reason(),
            x->request->is_copied ? "" : " (or import with --force or weirSupplyMissing=true)");
    }
    if (!store_deleted_bound(x, schema->context)) {
        return false;
    }
    /* An id from the rest of this cluster's range shows that another registry uses the range too. */
    return !schema_ids_is_upcoming(x->store, id) || !schema_ids_leave_range(x->store, &change) ||
           rest_change(x, change);
}

bool rest_check_missing_entry(struct rest_call *x)
{
    const struct schema_missing entry = schema_missing_parse(x->subject);

    return !rest_target_flag(&x->target, "weirUnlessTaken") ||
           !schema_missing_is_taken(x->store, entry) ||
           rest_refuse(x, REST_NOT_PERMITTED,
                       "Id %d has a schema, so it cannot be listed as missing", entry.id);
}

bool rest_get_missing(struct rest_call *x)
{
    const struct schema_range all = schema_missing_entries(x->store, BYTES(SCHEMA_MISSING_PREFIX));
    struct stored_schema s;
    struct rest_page page;

    if (!rest_page_begin(x, &page)) {
        return false;
    }
    for (int32_t at = all.first; at < all.end && rest_page_is_open(x, &page); at++) {
        const struct schema_missing entry = schema_missing_at(x->store, at);

        if (schema_missing_is_at_risk(x->request->image, entry) &&
            !schema_store_schema(x->store, SCHEMA_DEFAULT_CONTEXT, entry.id, &s) &&
            rest_may(x, REGISTRY_MAY_DESCRIBE, entry.subject) && rest_page_takes(x, &page)) {
            json_out_open(&x->out, NULL, '{');
            json_out_string_member(&x->out, "subject", entry.subject);
            json_out_int_member(&x->out, "id", entry.id);
            json_out_close(&x->out, '}');
        }
    }
    return rest_page_end(x);
}

bool rest_get_reserved(struct rest_call *x)
{
    struct schema_name_room room;
    const struct bytes holder =
        schema_reservation_find(&room, x->request->image, x->store, (struct schema_supplier){0});

    json_out_text(&x->out, holder.at != NULL ? "{\"reserved\":true}" : "{}");
    return true;
}

/* Lists each context's blocks of ids that have a schema. A link uses the list to tell schema ids from binary data. */
bool rest_get_id_blocks(struct rest_call *x)
{
    struct rest_page page;
    int32_t previous = -1;

    if (!rest_require(x, REGISTRY_MAY_DESCRIBE_CONFIGS, BYTES("")) ||
        !rest_needs(x, REGISTRY_ON_CONTROLLER) || !rest_page_begin(x, &page)) {
        return false;
    }
    for (int32_t at = 0; at < schema_store_schema_count(x->store) && rest_page_is_open(x, &page);
         at++) {
        const int32_t block = schema_store_schema_at(x->store, at).id / SCHEMA_BLOCK_IDS;

        if (block != previous && rest_page_takes(x, &page)) {
            json_out_int_member(&x->out, NULL, block);
        }
        previous = block;
    }
    return rest_page_end(x);
}

/* Success tells the caller that every node knows the parameter weirImport. */
bool rest_get_import(struct rest_call *x)
{
    json_out_text(&x->out, "{\"weirImport\":true}");
    return x->request->imports_without_mode ||
           rest_refuse(x, REST_NO_ROUTE, "This route needs feature level 5");
}

/* Moves new ids to the cluster's range, so that clients cannot take the ids of an import. The body may raise a context's highest id. */
bool rest_begin_import(struct rest_call *x)
{
    struct schema_change range,
        reserved = {.kind = SCHEMA_CONTEXT_PUT, .context = {.highest_id = 0}};
    const struct json_node *body = NULL;
    struct bytes scope = BYTES_NULL;

    if (!rest_require(x, REGISTRY_MAY_ALTER_CONFIGS, BYTES("")) ||
        !rest_needs(x, REGISTRY_ON_CONTROLLER) || !rest_get_import(x) ||
        !rest_read_body(x, &body) || !rest_read_string(x, body, "context", &scope) ||
        !rest_read_int(x, body, "highestId", &reserved.context.highest_id)) {
        return false;
    }
    scope = rest_qualify(x, x->path_context, scope);
    reserved.context.name = rest_keep(x, schema_subject_context(scope));
    if (reserved.context.highest_id > schema_store_highest_id(x->store, reserved.context.name) &&
        (!rest_check_scope(x, scope) || !rest_has_room(x, scope.len) ||
         !store_deleted_bound(x, reserved.context.name) || !rest_change(x, reserved))) {
        return false;
    }
    if (schema_ids_require_range(x->store, &range) && !rest_change(x, range)) {
        return false;
    }
    x->response->summary =
        x->response->change_count > 0 ? BYTES("reserve ids for an import") : BYTES_NULL;
    return true;
}
