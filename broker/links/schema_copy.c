/* broker/links/schema_copy.c: the requests that copy one schema.
 *
 * ROOT   The version, of some subject on the source, that has the wanted id.
 * STACK  The root and the references that are being followed, depth first. A version is written after all its references. A reference is
 *        read even if this cluster has a version of that number, because that may be another schema.
 */
#include "broker/links/schema_copy.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/image/features.h"
#include "broker/image/schema_ids.h"
#include "broker/image/schema_missing.h"
#include "broker/image/schema_reservation.h"
#include "broker/links/link_steps.h"
#include "broker/links/missing_schemas.h"
#include "broker/links/registry_job.h"
#include "broker/security/owner.h"
#include "protocol/registry/client/registry_call.h"
#include "schema/apis.h"
#include "schema/registry_request.h"
#include "schema/registry_write.h"

#include <stdio.h>

enum {
    CHANNEL = 12, /* no fetcher uses this connection, so no waiting fetch delays it */
    READS_MAX = 4 * SCHEMA_REFERENCED_MAX,
    WRITE_US = 5 * US_PER_S,
    TOO_MANY_REQUESTS = 429,
    ID_IS_TAKEN = 42205, /* the registry's error code */
    PROBE_VERSION = 4,   /* the first request version whose response lists Weir's feature */
};

/* The reply that the copy waits for, in order. */
enum copy_state {
    COPY_STARTING,
    COPY_CHECKING_GUID, /* the GUID's ids alone would not tell an unknown GUID from one that the link may not read */
    COPY_READING_GUID_IDS,
    COPY_READING_ID,
    COPY_READING_USES,    /* the subjects and versions that have the id */
    COPY_READING_VERSION, /* this state and the next two repeat for each version on the stack */
    COPY_WRITING_VERSION,
    COPY_DELETING_VERSION, /* a soft delete, as on the source */
    COPY_UPDATING_LIST,    /* updating the list of missing schemas */
};

/* A version that waits for its references. */
struct pending_version {
    struct pending_version *referrer; /* the version below this one on the stack */
    struct pending_version *older;    /* the version that was read before it */
    struct registry_version v;
    int32_t links_done;
};

struct schema_copy {
    struct schema_copy_options options;
    struct task task;
    enum copy_state state;
    struct pending_version *top, *root, *newest;
    struct bytes query; /* selects the context of `id` */
    int32_t id;
    int reads;
    bool has_written;
    enum schema_copy_result result;
    char reason[OUTBOUND_REASON_BYTES];
    struct registry_call reply;

    struct registry_job *get; /* may be NULL */
    struct outbound_call read;
    struct registry_request_request read_request;
    struct registry_request_response read_response;
    struct registry_write_response write_response;
};

struct outbound_call schema_source_probe(struct api_versions_request *in,
                                         struct api_versions_response *out)
{
    api_versions_request_init(in);
    in->client_software_name = LINK_CLIENT_ID;
    in->client_software_version = BYTES("1");
    return (struct outbound_call){.api = API_API_VERSIONS,
                                  .version_min = PROBE_VERSION,
                                  .version_max = PROBE_VERSION,
                                  .in = in,
                                  .out = out};
}

bool schema_source_is_weir(const struct api_versions_response *response)
{
    for (int32_t i = 0; i < response->supported_features.len; i++) {
        if (bytes_equal(response->supported_features.at[i].name, WEIR_FEATURE_LEVEL)) {
            return true;
        }
    }
    return false;
}

bool schema_copy_resolves(const struct core *c, const struct wire_field *field)
{
    struct stored_schema schema;

    if (field->has_guid) {
        const struct schema_range all =
            schema_store_with_guid(image_schemas(c->image), field->guid);

        return all.first < all.end;
    }
    return schema_store_schema(image_schemas(c->image), SCHEMA_DEFAULT_CONTEXT, field->id, &schema);
}

/* ---- the end ---- */

static void report(struct schema_copy *c)
{
    log_debug("a link has tried to copy a schema", "subject=%.*s id=%d copied=%d",
              BYTES_ARG(c->options.subject), c->id, c->result == SCHEMA_COPIED);
    c->options.done(c->options.owner, c->task.arena->exhausted ? SCHEMA_UNANSWERED : c->result,
                    c->task.arena->exhausted ? "the broker has too little memory" : c->reason);
    schema_copy_cancel(c);
}

/* `caller` is NULL for this node itself. */
static void start_write(struct schema_copy *c, const struct caller *caller,
                        struct registry_write_request in, task_step *next)
{
    in.copied = true;
    c->task.caller = caller;
    task_call(&c->task,
              (struct task_call){.to = task_node(image_controller_id(c->task.core->image)),
                                 .api = API_REGISTRY_WRITE,
                                 .in = &in,
                                 .out = &c->write_response,
                                 .timeout_us = WRITE_US},
              next);
    c->task.caller = NULL;
}

static void list_updated(struct task *t)
{
    struct schema_copy *c = CONTAINER_OF(t, struct schema_copy, task);

    ASSERT(c->state == COPY_UPDATING_LIST);
    if (c->result == SCHEMA_REFUSED &&
        (t->err != OK || c->write_response.error_code != KAFKA_NONE ||
         c->write_response.status != REGISTRY_OK)) {
        struct registry_call reply = {.status = c->write_response.status,
                                      .text = t->err == OK ? c->write_response.body : BYTES("")};

        (void)registry_take_reply(t->arena, &reply);
        c->result = SCHEMA_UNANSWERED;
        (void)snprintf(c->reason, sizeof(c->reason), "%s",
                       reply.error_code == ID_IS_TAKEN
                           ? "its id has a schema here, which cannot be compared"
                           : "this cluster's registry is full, or its controller does not respond");
    }
    report(c);
}

/* Updates the list of missing schemas, and reports. The node writes the list, because the owner's rights may be what is missing. */
static void finish(struct schema_copy *c, enum schema_copy_result result, const char *reason)
{
    const struct schema_copy_options *o = &c->options;
    const struct schema_store *store = image_schemas(o->core->image);
    const bool is_listed = missing_schema_is_listed(store, o->subject, &o->field);
    const bool is_missing = result == SCHEMA_CONFLICT ||
                            (result == SCHEMA_REFUSED && !schema_copy_resolves(o->core, &o->field));
    const bool changes = is_listed ? result == SCHEMA_COPIED || result == SCHEMA_UNKNOWN
                                   : is_missing && missing_schemas_of_subject(store, o->subject) <
                                                       MISSING_SCHEMAS_PER_SUBJECT_MAX;
    char scope[MISSING_SCHEMA_SCOPE_BYTES];
    const struct registry_write_request in = {
        .method = is_listed ? BYTES("DELETE") : BYTES("PUT"),
        .target = registry_target(c->task.arena, "/config/",
                                  missing_schema_scope(scope, o->subject, &o->field),
                                  result == SCHEMA_REFUSED ? "?weirUnlessTaken=true" : ""),
        .body = is_listed ? BYTES("") : SCHEMA_MARK_CONFIG};

    if (result == SCHEMA_REFUSED && is_missing && !is_listed && !changes &&
        missing_schema_may_collide(&o->field)) {
        result = SCHEMA_UNANSWERED; /* an id that is not listed could be given to another schema */
        reason = "too many of the topic's schemas are missing here";
    }
    c->result = result;
    (void)snprintf(c->reason, sizeof(c->reason), "%s", reason);
    if (changes && !c->task.arena->exhausted) {
        c->state = COPY_UPDATING_LIST;
        start_write(c, NULL, in, list_updated);
    } else {
        report(c);
    }
}

static void reserve_ids(struct schema_copy *c, const struct link_record *link)
{
    struct schema_name_room holder, scope;
    const struct registry_write_request in = {
        .method = BYTES("PUT"),
        .target = registry_target(c->task.arena, "/config/",
                                  schema_reservation_scope(&scope, SCHEMA_RESERVED_PREFIX,
                                                           schema_holder_of_link(&holder, link)),
                                  ""),
        .body = SCHEMA_MARK_CONFIG};

    c->result = SCHEMA_REFUSED;
    c->state = COPY_UPDATING_LIST;
    start_write(c, NULL, in, list_updated);
}

/* Ends a copy that cannot be made. The result depends on the schema that a consumer would get for the id here. */
static void refuse(struct schema_copy *c, const char *reason)
{
    const struct schema_store *store = image_schemas(c->options.core->image);
    const struct registry_version *v = c->root == NULL ? NULL : &c->root->v;
    struct stored_schema here;

    if (v == NULL || c->options.field.has_guid ||
        (!schema_store_schema(store, schema_subject_context(v->subject), v->id, &here) &&
         !schema_store_schema(store, SCHEMA_DEFAULT_CONTEXT, v->id, &here))) {
        finish(c, SCHEMA_REFUSED, reason);
    } else {
        const bool is_same = v->link_count == 0 && bytes_equal(here.text, v->text);

        finish(c, is_same ? SCHEMA_COPIED : SCHEMA_CONFLICT, reason);
    }
}

/* ---- requests ---- */

static void handle_reply(struct schema_copy *c);

static void take_reply(struct schema_copy *c, int status, struct bytes body, const char *whose)
{
    char reason[OUTBOUND_REASON_BYTES];

    c->reply = (struct registry_call){.status = status, .text = body};
    (void)registry_take_reply(c->task.arena, &c->reply);
    if (status == REGISTRY_OK && registry_parse_reply(c->task.arena, &c->reply) == OK) {
        handle_reply(c);
        return;
    }
    (void)snprintf(reason, sizeof(reason), "%s registry responds with status %d: %.*s", whose,
                   status, BYTES_ARG(c->reply.message));
    if (status >= REGISTRY_SERVER_ERROR || status == TOO_MANY_REQUESTS) {
        finish(c, SCHEMA_UNANSWERED, reason);
    } else if (status == REGISTRY_NOT_FOUND && c->root == NULL) {
        finish(c, SCHEMA_UNKNOWN, reason);
    } else {
        refuse(c, reason);
    }
}

static void source_responded(struct outbound_call *call, enum err e)
{
    struct schema_copy *c = CONTAINER_OF(call, struct schema_copy, read);

    if (e != OK) {
        task_fail(&c->task, "%s", call->reason);
    }
    task_end_step(&c->task, e);
}

static void registry_responded(struct registry_job *get)
{
    struct schema_copy *c = get->owner;

    c->read_response = (struct registry_request_response){
        .status = (int16_t)get->status, .body = arena_copy(c->task.arena, get->reply)};
    task_fail(&c->task, "%s", get->failure);
    registry_job_free(get);
    c->get = NULL;
    task_end_step(&c->task, task_failure(&c->task) == NULL ? OK : ERR_IO);
}

static void cancel_read(struct task *t)
{
    struct schema_copy *c = CONTAINER_OF(t, struct schema_copy, task);

    registry_job_free(c->get);
    outbound_cancel(&c->read);
}

static void read_ended(struct task *t)
{
    struct schema_copy *c = CONTAINER_OF(t, struct schema_copy, task);

    ASSERT(c->state > COPY_STARTING && c->state <= COPY_READING_VERSION);
    if (t->err == OK) {
        take_reply(c, c->read_response.status, c->read_response.body, "the source's");
    } else {
        finish(c, SCHEMA_UNANSWERED, t->failure);
    }
}

/* Sends a GET to the registry that the link names, or else to the source's built-in one. */
static void read_source(struct schema_copy *c, struct bytes target, enum copy_state state)
{
    const struct link_record *link = image_link_by_id(c->task.core->image, c->options.link_id);

    c->state = state;
    c->reads++;
    if (!task_begin_step(&c->task, cancel_read, read_ended)) {
        return;
    }
    if (link != NULL && link->registry_url.len == 0) {
        c->read_request = (struct registry_request_request){
            .method = BYTES("GET"), .target = bytes_slice(target, 0, INT16_MAX), .body = BYTES("")};
        c->read = (struct outbound_call){.api = API_REGISTRY_REQUEST,
                                         .channel = CHANNEL,
                                         .in = &c->read_request,
                                         .out = &c->read_response,
                                         .arena = c->task.arena,
                                         .done = source_responded};
        outbound_start(c->options.source, c->options.broker, &c->read);
    } else if (link != NULL && registry_job_get(c->task.core, link, target, &c->get) == OK) {
        c->get->done = registry_responded;
        c->get->owner = c;
    } else {
        task_fail(&c->task, "%s", link == NULL ? "the link was deleted" : err_reason());
        task_end_step(&c->task, ERR_CLOSED);
    }
}

static void write_responded(struct task *t)
{
    struct schema_copy *c = CONTAINER_OF(t, struct schema_copy, task);
    const struct registry_write_response *r = &c->write_response;

    ASSERT(c->state == COPY_WRITING_VERSION || c->state == COPY_DELETING_VERSION);
    if (t->err != OK || r->error_code != KAFKA_NONE) {
        finish(c, SCHEMA_UNANSWERED, "this cluster's controller does not respond");
    } else if (c->state ==
               COPY_DELETING_VERSION) { /* the id resolves even if the soft delete failed */
        handle_reply(c);
    } else {
        take_reply(c, r->status, r->body, "this cluster's");
    }
}

static void write_here(struct schema_copy *c, struct registry_write_request in,
                       enum copy_state state)
{
    struct core *core = c->options.core;
    const struct link_record *link = image_link_by_id(core->image, c->options.link_id);
    struct caller owner;

    if (link == NULL || c->task.arena->exhausted || in.target.len > INT16_MAX) {
        finish(c, SCHEMA_REFUSED, "the link was deleted, or the subject is too long");
        return;
    }
    /* The ids of two sources would collide. */
    if (link->registry_url.len == 0 && !link_is_only_schema_source(core->image, link)) {
        refuse(c,
               "this cluster has links to several sources, and this one has no --source-registry");
        return;
    }
    if (registry_context_of(c->top->v.subject).len == 0 &&
        missing_schemas_check_id(core->image, link, c->top->v.id) != OK) {
        refuse(c, err_reason());
        return;
    }
    owner_of(core->config, link->owner, &owner);
    c->state = state;
    c->has_written = true;
    start_write(c, &owner, in, write_responded);
}

static void read_guid(struct schema_copy *c, const char *suffix, enum copy_state state)
{
    char guid[UUID_DASHED_BYTES + 1];

    (void)uuid_dashed_text(c->options.field.guid, guid);
    read_source(c, arena_format(c->task.arena, "/schemas/guids/%s%s", guid, suffix), state);
}

static void read_id(struct schema_copy *c, int32_t id, struct bytes subject)
{
    c->id = id;
    c->query = registry_escape(c->task.arena, subject);
    read_source(
        c, arena_format(c->task.arena, "/schemas/ids/%d?subject=%.*s", id, BYTES_ARG(c->query)),
        COPY_READING_ID);
}

static void read_version(struct schema_copy *c, struct bytes subject, int32_t version)
{
    read_source(c, registry_version_target(c->task.arena, subject, version, "?deleted=true"),
                COPY_READING_VERSION);
}

/* ---- finding the root ---- */

static void begin(struct task *t)
{
    struct schema_copy *c = CONTAINER_OF(t, struct schema_copy, task);
    const struct link_record *link = image_link_by_id(t->core->image, c->options.link_id);

    ASSERT(c->state == COPY_STARTING);
    if (link == NULL) {
        finish(c, SCHEMA_UNANSWERED, "the link was deleted");
    } else if (c->options.only_reserves) {
        reserve_ids(c, link);
    } else if (c->options.gives_up) {
        refuse(c, "a registry does not respond");
    } else if (c->options.field.has_guid) {
        read_guid(c, "", COPY_CHECKING_GUID);
    } else {
        read_id(c, c->options.field.id, c->options.subject);
    }
}

static void guid_found(struct schema_copy *c)
{
    read_guid(c, "/ids", COPY_READING_GUID_IDS);
}

static void guid_read(struct schema_copy *c)
{
    const struct json_node *list = c->reply.json;
    const struct json_node *first =
        list->kind == JSON_KIND_ARRAY && list->count > 0 ? list->items : NULL;
    const struct bytes context = json_tree_string(json_tree_get(first, "context"));
    int32_t id = 0;

    if (!registry_json_number(json_tree_get(first, "id"), 0, &id)) {
        refuse(c, "the source's registry names no id for it");
        return;
    }
    read_id(c, id,
            arena_format(c->task.arena, ":%.*s:%.*s", BYTES_ARG(context),
                         BYTES_ARG(c->options.subject)));
}

/* Only some registries name a subject and a version in this reply. */
static void id_read(struct schema_copy *c)
{
    const struct bytes subject = json_tree_string(json_tree_get(c->reply.json, "subject"));
    int32_t version = 0;

    if (subject.len > 0 &&
        registry_json_number(json_tree_get(c->reply.json, "version"), 1, &version)) {
        read_version(c, subject, version);
    } else {
        read_source(c,
                    arena_format(c->task.arena,
                                 "/schemas/ids/%d/versions?deleted=true&subject=%.*s", c->id,
                                 BYTES_ARG(c->query)),
                    COPY_READING_USES);
    }
}

/* Prefers the last version of the topic's own subject. */
static void uses_read(struct schema_copy *c)
{
    const struct json_node *list = c->reply.json, *chosen = NULL;
    int32_t version = 0;

    for (size_t i = 0; list->kind == JSON_KIND_ARRAY && i < (size_t)list->count; i++) {
        const struct bytes subject = json_tree_string(json_tree_get(&list->items[i], "subject"));

        chosen = i == 0 || bytes_equal(subject, c->options.subject) ? &list->items[i] : chosen;
    }
    if (registry_json_number(json_tree_get(chosen, "version"), 1, &version)) {
        read_version(c, json_tree_string(json_tree_get(chosen, "subject")), version);
    } else {
        refuse(c, "the source's registry names no subject that has it");
    }
}

/* ---- working through the stack ---- */

static bool has_same_references(const struct stored_schema *s, const struct registry_version *v)
{
    bool is_same = s->reference_count == v->link_count;

    for (int32_t i = 0; is_same && i < v->link_count; i++) {
        is_same = s->references[i].version == v->links[i].version &&
                  bytes_equal(s->references[i].subject, v->links[i].subject);
    }
    return is_same;
}

/* Does this cluster have exactly this version? If not, it is written, and the registry reports any conflict. */
static bool is_here(const struct schema_copy *c, const struct registry_version *v)
{
    const struct schema_store *store = image_schemas(c->options.core->image);
    struct stored_version version;
    struct stored_schema schema;

    return schema_store_version(store, v->subject, v->version, &version) && version.id == v->id &&
           schema_store_schema(store, schema_subject_context(v->subject), v->id, &schema) &&
           bytes_equal(schema.text, v->text) && has_same_references(&schema, v);
}

/* A consumer's look-up prefers the topic's subject in the default context to every other context. */
static bool is_shadowed(const struct schema_copy *c, const struct registry_version *v)
{
    const struct schema_store *store = image_schemas(c->options.core->image);
    const struct schema_range uses = schema_store_uses_in(store, c->options.subject, v->id);
    struct stored_schema schema;

    return !c->options.field.has_guid && registry_context_of(v->subject).len > 0 &&
           uses.first < uses.end &&
           schema_store_schema(store, SCHEMA_DEFAULT_CONTEXT, v->id, &schema) &&
           !bytes_equal(schema.text, v->text);
}

static bool was_read(const struct schema_copy *c, struct bytes subject, int32_t version)
{
    const struct pending_version *p = c->newest;

    while (p != NULL && (p->v.version != version || !bytes_equal(p->v.subject, subject))) {
        p = p->older;
    }
    return p != NULL;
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
        registry_target(c->task.arena, "/subjects/", v.subject,
                        may_renumber(c, &v) ? "/versions?renumber=true" : "/versions");

    v.subject = BYTES_NULL;
    v.is_deleted = false;
    write_here(c,
               (struct registry_write_request){
                   .method = BYTES("POST"),
                   .target = schema_missing_link_target(c->task.arena, target, c->options.link_id),
                   .body = registry_version_json(c->task.arena, &v)},
               COPY_WRITING_VERSION);
}

static void advance(struct schema_copy *c)
{
    for (; c->top != NULL; c->top = c->top->referrer) {
        struct pending_version *p = c->top;

        while (p->links_done < p->v.link_count) {
            const struct schema_link *link = &p->v.links[p->links_done++];
            const struct bytes subject =
                registry_qualify(c->task.arena, registry_context_of(p->v.subject), link->subject);

            if (!was_read(c, subject, link->version)) {
                read_version(c, subject, link->version);
                return;
            }
        }
        /* A write may have renumbered a reference, which this core's image does not show yet. */
        if (!is_here(c, &p->v) || (c->has_written && p->v.link_count > 0)) {
            write_version(c);
            return;
        }
    }
    finish(c, SCHEMA_COPIED, "");
}

static void version_read(struct schema_copy *c)
{
    struct pending_version *p = ARENA_NEW(c->task.arena, struct pending_version);

    if (p == NULL || registry_version_read(c->task.arena, c->reply.json, &p->v) != OK ||
        p->v.subject.len == 0 || p->v.version <= 0 || p->v.id < 0 || c->reads > READS_MAX) {
        refuse(c, "the source sent an invalid schema, or too many references");
        return;
    }
    if (c->root == NULL && is_shadowed(c, &p->v)) {
        finish(c, SCHEMA_CONFLICT, "the default context has another schema with that id here");
        return;
    }
    p->referrer = c->top;
    p->older = c->newest;
    c->top = c->newest = p;
    c->root = c->root == NULL ? p : c->root;
    advance(c);
}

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
    write_here(c,
               (struct registry_write_request){
                   .method = BYTES("DELETE"),
                   .target = registry_version_target(c->task.arena, v->subject, v->version, ""),
                   .body = BYTES("")},
               COPY_DELETING_VERSION);
}

static void handle_reply(struct schema_copy *c)
{
    static void (*const handlers[])(struct schema_copy *) = {
        [COPY_CHECKING_GUID] = guid_found,     [COPY_READING_GUID_IDS] = guid_read,
        [COPY_READING_ID] = id_read,           [COPY_READING_USES] = uses_read,
        [COPY_READING_VERSION] = version_read, [COPY_WRITING_VERSION] = version_written,
        [COPY_DELETING_VERSION] = version_done};

    ASSERT(c->state > COPY_STARTING && c->state < COPY_UPDATING_LIST);
    handlers[c->state](c);
}

struct schema_copy *schema_copy_start(const struct schema_copy_options *options)
{
    struct schema_copy *c = mem_zalloc(1, sizeof(*c));

    if (c != NULL) {
        task_init(&c->task, options->core, link_arena_bytes_max(options->core));
        c->options = *options;
        c->options.subject = arena_copy(c->task.arena, options->subject);
        task_sleep(&c->task, 0, begin);
    }
    return c;
}

void schema_copy_cancel(struct schema_copy *copy)
{
    if (copy != NULL) {
        task_deinit(&copy->task);
        mem_free(copy);
    }
}
