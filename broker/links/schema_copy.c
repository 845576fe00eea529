/* broker/links/schema_copy.c: the requests that copy one schema.
 *
 * FLOW  GUID -> id -> subject and version -> each reference, depth first -> write
 *       A reference is read even if this cluster has a version of that number, because that may be another schema.
 */
#include "broker/links/schema_copy.h"

#include "base/mem.h"
#include "broker/calls/broker_call.h"
#include "broker/image/schema_ids.h"
#include "broker/links/link_steps.h"
#include "broker/links/schema_pass.h"
#include "broker/security/owner.h"
#include "protocol/registry/client/registry_call.h"
#include "protocol/wire.h"
#include "schema/apis.h"
#include "schema/registry_request.h"
#include "schema/registry_write.h"

#include <stdio.h>

enum {
    CHANNEL = 12, /* no fetcher's, because a fetch waits on the source */
    READS_MAX = 4 * SCHEMA_REFERENCED_MAX,
    WRITE_US = 5 * US_PER_S,
    TOO_MANY_REQUESTS = 429,
};

typedef void copy_next(struct schema_copy *c);

/* A version that waits for its references. */
struct pending_version {
    struct pending_version *referrer;
    struct registry_version v;
    int32_t links_done;
    bool is_stored; /* only its soft delete is left */
};

struct schema_copy {
    struct schema_copy_options options;
    struct arena arena;
    struct pending_version *top;
    int reads;
    copy_next *next;
    struct registry_call reply;

    struct outbound_call read;
    struct registry_request_request read_request;
    struct registry_request_response read_response;
    struct broker_call write;
    struct registry_write_response write_response;
};

void schema_copy_cancel(struct schema_copy *copy)
{
    if (copy != NULL) {
        outbound_cancel(&copy->read);
        broker_call_cancel(&copy->write);
        arena_deinit(&copy->arena);
        mem_free(copy);
    }
}

static void finish(struct schema_copy *c, enum schema_copy_result result, const char *reason)
{
    c->options.done(c->options.owner, c->arena.exhausted ? SCHEMA_UNANSWERED : result,
                    c->arena.exhausted ? "the broker has too little memory" : reason);
    schema_copy_cancel(c);
}

/* ---- requests ---- */

static void take_reply(struct schema_copy *c, int status, struct bytes body, const char *whose)
{
    char reason[OUTBOUND_REASON_BYTES];

    c->reply = (struct registry_call){.status = status, .text = body};
    (void)registry_take_reply(&c->arena, &c->reply);
    if (status == REGISTRY_OK && registry_parse_reply(&c->arena, &c->reply) == OK) {
        c->next(c);
        return;
    }
    (void)snprintf(reason, sizeof(reason), "%s registry responds with status %d: %.*s", whose,
                   status, BYTES_ARG(c->reply.message));
    if (status >= REGISTRY_SERVER_ERROR || status == TOO_MANY_REQUESTS) {
        finish(c, SCHEMA_UNANSWERED, reason);
    } else {
        finish(c, status == REGISTRY_NOT_FOUND ? SCHEMA_UNKNOWN : SCHEMA_REFUSED, reason);
    }
}

static void source_responded(struct outbound_call *call, enum err e)
{
    struct schema_copy *c = CONTAINER_OF(call, struct schema_copy, read);

    if (e == OK) {
        take_reply(c, c->read_response.status, c->read_response.body, "the source's");
    } else {
        finish(c, SCHEMA_UNANSWERED, call->reason);
    }
}

/* Without memory for the target, the response finds the arena exhausted. */
static void read_source(struct schema_copy *c, struct bytes target, copy_next *next)
{
    c->next = next;
    c->reads++;
    c->read_request = (struct registry_request_request){
        .method = BYTES("GET"),
        .target = target.at == NULL ? BYTES("/") : bytes_slice(target, 0, INT16_MAX),
        .body = BYTES("")};
    c->read = (struct outbound_call){.api = API_REGISTRY_REQUEST,
                                     .channel = CHANNEL,
                                     .in = &c->read_request,
                                     .out = &c->read_response,
                                     .arena = &c->arena,
                                     .done = source_responded};
    outbound_start(c->options.source, c->options.broker, &c->read);
}

static void write_responded(struct broker_call *call, enum err e)
{
    struct schema_copy *c = CONTAINER_OF(call, struct schema_copy, write);
    const struct registry_write_response *r = &c->write_response;

    if (e != OK || r->error_code != KAFKA_NONE) {
        finish(c, SCHEMA_UNANSWERED, "this cluster's controller does not respond");
    } else if (c->top->is_stored) { /* the id resolves even if the soft delete failed */
        c->next(c);
    } else {
        take_reply(c, r->status, r->body, "this cluster's");
    }
}

static void write_here(struct schema_copy *c, struct registry_write_request in, copy_next *next)
{
    struct core *core = c->options.core;
    const struct link_record *link = image_link_by_id(core->image, c->options.link_id);
    struct caller owner;

    if (link == NULL || c->arena.exhausted || in.target.len > INT16_MAX) {
        finish(c, SCHEMA_REFUSED, "the link was deleted, or the subject is too long");
        return;
    }
    owner_of(core->config, link->owner, &owner);
    in.copied = true;
    c->next = next;
    c->write = (struct broker_call){.caller = &owner,
                                    .api = API_REGISTRY_WRITE,
                                    .in = &in,
                                    .out = &c->write_response,
                                    .arena = &c->arena,
                                    .timeout_us = WRITE_US,
                                    .done = write_responded};
    broker_call_start(core, image_controller_id(core->image), &c->write);
}

/* ---- writing a version ---- */

static void advance(struct schema_copy *c);

static void version_done(struct schema_copy *c)
{
    c->top = c->top->referrer;
    advance(c);
}

static void version_written(struct schema_copy *c)
{
    const struct registry_version *v = &c->top->v;

    if (!v->is_deleted) {
        version_done(c);
        return;
    }
    c->top->is_stored = true;
    write_here(c,
               (struct registry_write_request){
                   .method = BYTES("DELETE"),
                   .target = registry_version_target(&c->arena, v->subject, v->version, ""),
                   .body = BYTES("")},
               version_done);
}

/* A link that names no registry leaves a subject alone that may be unrelated to the source's of the same name. */
static bool may_renumber(const struct schema_copy *c, const struct registry_version *v)
{
    const struct image *image = c->options.core->image;
    const struct link_record *link = image_link_by_id(image, c->options.link_id);
    struct stored_version here;

    return link != NULL && link_is_only_schema_source(image, link) &&
           (link->registry_url.len > 0 || bytes_equal(v->subject, c->options.subject) ||
            schema_id_is_from_range(v->id) ||
            (schema_store_version(image_schemas(image), v->subject, v->version, &here) &&
             schema_id_is_from_range(here.id)));
}

static void write_version(struct schema_copy *c)
{
    struct registry_version v = c->top->v;
    const struct bytes target =
        registry_target(&c->arena, "/subjects/", v.subject,
                        may_renumber(c, &v) ? "/versions?renumber=true" : "/versions");

    v.subject = BYTES_NULL;
    v.is_deleted = false;
    write_here(c,
               (struct registry_write_request){.method = BYTES("POST"),
                                               .target = target,
                                               .body = registry_version_json(&c->arena, &v)},
               version_written);
}

/* ---- reading ---- */

/* If the id means another schema here, the write says so. */
static bool is_here(const struct schema_copy *c, const struct registry_version *v)
{
    const struct schema_store *store = image_schemas(c->options.core->image);
    struct stored_version version;
    struct stored_schema schema;

    return schema_store_version(store, v->subject, v->version, &version) && version.id == v->id &&
           schema_store_schema(store, schema_subject_context(v->subject), v->id, &schema) &&
           bytes_equal(schema.text, v->text);
}

static void version_read(struct schema_copy *c)
{
    struct pending_version *p = ARENA_NEW(&c->arena, struct pending_version);

    if (p == NULL || registry_version_read(&c->arena, c->reply.json, &p->v) != OK ||
        p->v.subject.len == 0 || p->v.version <= 0 || p->v.id < 0 || c->reads > READS_MAX) {
        finish(c, SCHEMA_REFUSED, "the source sent an invalid schema, or too many references");
        return;
    }
    if (!is_here(c, &p->v)) {
        p->referrer = c->top;
        c->top = p;
    }
    advance(c);
}

static void read_version(struct schema_copy *c, struct bytes subject, int32_t version)
{
    read_source(c, registry_version_target(&c->arena, subject, version, "?deleted=true"),
                version_read);
}

static void advance(struct schema_copy *c)
{
    struct pending_version *p = c->top;

    if (p == NULL) {
        finish(c, SCHEMA_COPIED, "");
    } else if (p->links_done == p->v.link_count) {
        write_version(c);
    } else {
        const struct schema_link *link = &p->v.links[p->links_done++];

        read_version(c,
                     registry_qualify(&c->arena, registry_context_of(p->v.subject), link->subject),
                     link->version);
    }
}

static void id_read(struct schema_copy *c)
{
    int32_t version = 0;

    (void)registry_json_number(json_tree_get(c->reply.json, "version"), 1, &version);
    read_version(c, json_tree_string(json_tree_get(c->reply.json, "subject")), version);
}

static void read_id(struct schema_copy *c, int32_t id, struct bytes subject)
{
    const struct bytes escaped = registry_escape(&c->arena, subject);

    read_source(c, arena_format(&c->arena, "/schemas/ids/%d?subject=%.*s", id, BYTES_ARG(escaped)),
                id_read);
}

static void guid_read(struct schema_copy *c)
{
    const struct json_node *list = c->reply.json;
    const struct json_node *first =
        list->kind == JSON_KIND_ARRAY && list->count > 0 ? list->items : NULL;
    const struct bytes context = json_tree_string(json_tree_get(first, "context"));
    int32_t id = 0;

    if (!registry_json_number(json_tree_get(first, "id"), 0, &id)) {
        finish(c, SCHEMA_UNKNOWN, "");
        return;
    }
    read_id(
        c, id,
        arena_format(&c->arena, ":%.*s:%.*s", BYTES_ARG(context), BYTES_ARG(c->options.subject)));
}

struct schema_copy *schema_copy_start(const struct schema_copy_options *options)
{
    struct schema_copy *c = mem_zalloc(1, sizeof(*c));
    const uint8_t *guid = options->field.guid.at;

    if (c == NULL) {
        return NULL;
    }
    arena_init(&c->arena, link_arena_bytes_max(options->core));
    c->options = *options;
    c->options.subject = arena_copy(&c->arena, options->subject);
    if (options->field.has_guid) {
        read_source(c,
                    arena_format(&c->arena, "/schemas/guids/%016" PRIx64 "%016" PRIx64 "/ids",
                                 wire_load_u64(guid), wire_load_u64(guid + sizeof(uint64_t))),
                    guid_read);
    } else {
        read_id(c, options->field.id, options->subject);
    }
    return c;
}
