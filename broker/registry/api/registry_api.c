/* broker/registry/api/registry_api.c: finds a request's route, runs it, and completes the response.
 *
 * The table is searched in order, so the routes that serializers call come first.
 */
#include "broker/registry/api/registry_api.h"

#include "base/version.h"
#include "broker/registry/api/config.h"
#include "broker/registry/api/rights.h"
#include "broker/registry/api/routes.h"
#include "broker/registry/api/subject.h"

enum {
    STATUS_OK = 200,
    STATUS_INTERNAL = 500,
    STATUS_END = 1000,
    BODY_KEPT_BYTES_MAX = 64 << 10, /* between calls */
    CHANGES_BYTES_MAX = 64 << 20,
};

static bool get_root(struct rest_call *x)
{
    json_out_text(&x->out, "{}");
    return true;
}

static bool get_types(struct rest_call *x)
{
    json_out_text(&x->out, "[\"JSON\",\"PROTOBUF\",\"AVRO\"]");
    return true;
}

/* Serializers ask for associations by default. If there are none, they derive the subject from the topic's name. */
static bool get_associations(struct rest_call *x)
{
    json_out_text(&x->out, "[]");
    return true;
}

/* Karapace's readiness probe. Without a controller the caller of this API answers with an error. */
static bool get_controller_state(struct rest_call *x)
{
    json_out_text(&x->out, "{\"master_available\":true}");
    return rest_needs(x, REGISTRY_ON_CONTROLLER);
}

static bool get_cluster_id(struct rest_call *x)
{
    json_out_text(&x->out, "{\"scope\":{\"path\":[],\"clusters\":{");
    json_out_string_member(&x->out, "kafka-cluster", x->request->cluster_id);
    json_out_next(&x->out);
    json_out_text(&x->out, "\"schema-registry-cluster\":\"schema-registry\"}},\"id\":\"\"}");
    return true;
}

static bool get_server_version(struct rest_call *x)
{
    struct bytes version = bytes_of(weir_version);
    ptrdiff_t plus = bytes_find(version, '+');

    json_out_open(&x->out, NULL, '{');
    json_out_string_member(&x->out, "version", version);
    json_out_string_member(&x->out, "commitId",
                           plus < 0 ? BYTES("unknown")
                                    : bytes_slice(version, (size_t)plus + 1, version.len));
    json_out_close(&x->out, '}');
    return true;
}

/* In a path, S is a subject whose alias is followed, N is a subject or a context as written, and * is any other argument. */
static const struct route {
    const char *method;
    const char *path[REST_SEGMENTS_MAX];
    bool (*run)(struct rest_call *x);
} routes[] = {
    {"GET", {"schemas", "ids", "*"}, rest_get_id},
    {"GET", {"schemas", "guids", "*"}, rest_get_guid},
    {"GET", {"subjects", "S", "versions", "*"}, rest_get_version},
    {"POST", {"subjects", "S", "versions"}, rest_register},
    {"POST", {"subjects", "S"}, rest_look_up},
    {"GET", {"schemas"}, rest_get_schemas},
    {"GET", {"schemas", "types"}, get_types},
    {"GET", {"schemas", "ids", "*", "schema"}, rest_get_id_text},
    {"GET", {"schemas", "ids", "*", "subjects"}, rest_get_id_subjects},
    {"GET", {"schemas", "ids", "*", "versions"}, rest_get_id_versions},
    {"GET", {"schemas", "guids", "*", "ids"}, rest_get_guid_ids},
    {"GET", {"subjects"}, rest_get_subjects},
    {"DELETE", {"subjects", "S"}, rest_delete_subject},
    {"GET", {"subjects", "S", "metadata"}, rest_get_by_metadata},
    {"GET", {"subjects", "S", "versions"}, rest_get_versions},
    {"DELETE", {"subjects", "S", "versions", "*"}, rest_delete_version},
    {"GET", {"subjects", "S", "versions", "*", "schema"}, rest_get_version_text},
    {"GET", {"subjects", "S", "versions", "*", "referencedby"}, rest_get_referrers},
    {"POST", {"compatibility", "subjects", "S", "versions"}, rest_test_compatibility},
    {"POST", {"compatibility", "subjects", "S", "versions", "*"}, rest_test_compatibility},
    {"GET", {"config"}, rest_get_config},
    {"PUT", {"config"}, rest_put_config},
    {"DELETE", {"config"}, rest_delete_config},
    {"GET", {"config", "N"}, rest_get_config},
    {"PUT", {"config", "N"}, rest_put_config},
    {"DELETE", {"config", "N"}, rest_delete_config},
    {"GET", {"mode"}, rest_get_mode},
    {"PUT", {"mode"}, rest_put_mode},
    {"DELETE", {"mode"}, rest_delete_mode},
    {"GET", {"mode", "N"}, rest_get_mode},
    {"PUT", {"mode", "N"}, rest_put_mode},
    {"DELETE", {"mode", "N"}, rest_delete_mode},
    {"GET", {"contexts"}, rest_get_contexts},
    {"DELETE", {"contexts", "*"}, rest_delete_context},
    {"GET", {"associations", "resources", "*"}, get_associations},
    {"GET", {"associations", "resources", "*", "*"}, get_associations},
    {"GET", {"associations", "subjects", "*"}, get_associations},
    {"GET", {"v1", "metadata", "id"}, get_cluster_id},
    {"GET", {"v1", "metadata", "version"}, get_server_version},
    {"GET", {"master_available"}, get_controller_state},
    {"GET", {"weir", "import"}, rest_get_import},
    {"POST", {"weir", "import"}, rest_begin_import},
    {"GET", {"weir", "id-blocks"}, rest_get_id_blocks},
    {"GET", {"weir", "missing"}, rest_get_missing},
    {"GET", {"weir", "reserved"}, rest_get_reserved},
    {"GET", {NULL}, get_root},
    {"POST", {NULL}, get_root},
};

static bool is_placeholder(const char *part)
{
    return part[1] == '\0';
}

static bool has_path(const struct route *r, const struct rest_target *t)
{
    for (int32_t i = 0; i < REST_SEGMENTS_MAX; i++) {
        if (r->path[i] == NULL || i == t->segment_count) {
            return r->path[i] == NULL && i == t->segment_count;
        }
        if (!is_placeholder(r->path[i]) && !bytes_equal(t->segments[i], bytes_of(r->path[i]))) {
            return false;
        }
    }
    return false;
}

/* Reads the context of /contexts/NAME, and removes those two segments if more follow. NAME may have its dot and colons. */
static bool read_path_context(struct rest_call *x)
{
    struct rest_target *t = &x->target;

    if (t->segment_count < 2 || !bytes_equal(t->segments[0], BYTES("contexts"))) {
        return true;
    }
    struct bytes name = t->segments[1];

    name = bytes_slice(name, bytes_starts_with(name, BYTES(":")), name.len);
    name.len -= name.len > 0 && name.at[name.len - 1] == ':';
    if (bytes_find(name, ':') >= 0 || bytes_find(name, '\0') >= 0) {
        return rest_reject(x, REST_BAD_REQUEST, "A context's name cannot contain a colon or NUL");
    }
    name = bytes_slice(name, bytes_starts_with(name, BYTES(".")), name.len);
    x->path_context =
        name.len == 0 ? BYTES("") : arena_format(x->scratch, ":.%.*s:", BYTES_ARG(name));
    x->subject = x->path_context;
    if (t->segment_count > 2) {
        t->segment_count -= 2;
        memmove(t->segments, t->segments + 2, (size_t)t->segment_count * sizeof(*t->segments));
    }
    return x->path_context.at != NULL || rest_out_of_memory(x);
}

/* weirImport=true bypasses the mode, so it needs the right to change the mode. */
static bool read_import_flag(struct rest_call *x)
{
    const bool is_asked =
        x->request->imports_without_mode && rest_target_flag(&x->target, "weirImport");

    x->is_copied = x->request->is_copied || is_asked;
    return !is_asked ||
           (rest_require(x, REGISTRY_MAY_ALTER_CONFIGS, BYTES("")) &&
            (schema_store_setting(x->store, SCHEMA_SETTING_MODE, x->subject).len == 0 ||
             rest_require(x, REGISTRY_MAY_ALTER_CONFIGS, x->subject)));
}

static bool run_route(struct rest_call *x, const struct route *r)
{
    for (int32_t i = 0; i < x->target.segment_count; i++) {
        if (!is_placeholder(r->path[i])) {
            continue;
        }
        if (r->path[i][0] == '*') {
            x->argument = x->target.segments[i];
            continue;
        }
        struct bytes named = rest_qualify(x, x->path_context, x->target.segments[i]);

        x->subject = named;
        if (r->path[i][0] == 'S' && !rest_follow_alias(x, &x->subject)) {
            return false;
        }
        x->alias = bytes_equal(named, x->subject) ? BYTES_NULL : named;
    }
    return x->scratch->exhausted ? rest_out_of_memory(x) : read_import_flag(x) && r->run(x);
}

static bool route(struct rest_call *x)
{
    bool has_other_method = false;

    if (x->request->target.len > REGISTRY_API_TARGET_BYTES_MAX) {
        return rest_reject(x, REST_TARGET_TOO_LONG, "The path and query are limited to %d bytes",
                           REGISTRY_API_TARGET_BYTES_MAX);
    }
    enum err e = rest_target_parse(x->scratch, x->request->target, &x->target);

    if (e == ERR_MALFORMED) {
        return rest_reject(x, REST_BAD_REQUEST,
                           "In the URL, %% must precede two hexadecimal digits");
    }
    if (e == ERR_NOMEM) {
        return rest_out_of_memory(x);
    }
    if (!read_path_context(x)) {
        return false;
    }
    for (size_t i = 0; e == OK && i < COUNT_OF(routes); i++) {
        if (has_path(&routes[i], &x->target)) {
            if (bytes_equal(x->request->method, bytes_of(routes[i].method))) {
                return run_route(x, &routes[i]);
            }
            has_other_method = true;
        }
    }
    return has_other_method ? rest_reject(x, REST_WRONG_METHOD, "HTTP 405 Method Not Allowed")
                            : rest_reject(x, REST_NO_ROUTE, "HTTP 404 Not Found");
}

void registry_api_response_init(struct registry_api_response *response)
{
    *response = (struct registry_api_response){0};
    buf_init(&response->body, REGISTRY_API_RESPONSE_BYTES_MAX);
    arena_init(&response->arena, CHANGES_BYTES_MAX);
}

void registry_api_response_deinit(struct registry_api_response *response)
{
    buf_deinit(&response->body);
    arena_deinit(&response->arena);
}

static void clear(struct registry_api_response *r, enum registry_place place, int32_t status)
{
    if (r->body.cap > BODY_KEPT_BYTES_MAX) {
        buf_deinit(&r->body);
    }
    buf_reset(&r->body);
    r->body.max = REGISTRY_API_RESPONSE_BYTES_MAX;
    arena_reset(&r->arena);
    *r = (struct registry_api_response){
        .place = place, .status = status, .body = r->body, .arena = r->arena};
}

void registry_api_refuse(struct registry_api_response *response, int32_t error_code,
                         struct bytes message)
{
    struct json_out o = json_out_jackson(&response->body);
    int32_t status = error_code;

    while (status >= STATUS_END) {
        status /= 10;
    }
    clear(response, response->place, status);
    response->error_code = error_code;
    json_out_open(&o, NULL, '{');
    json_out_int_member(&o, "error_code", error_code);
    json_out_key(&o, "message");
    json_out_string(&o, message);
    json_out_close(&o, '}');
    if (o.err != OK) {
        clear(response, response->place, STATUS_INTERNAL);
        response->error_code = REST_INTERNAL;
    }
}

void registry_api_run(const struct schema_store *store, const struct registry_api_request *request,
                      struct registry_api_response *response)
{
    const size_t work_bytes = request->work_bytes_max > 0
                                  ? MIN(request->work_bytes_max, (size_t)REST_SCRATCH_BYTES_MAX)
                                  : REST_SCRATCH_BYTES_MAX;
    const size_t body_bytes = MIN(work_bytes / 2, (size_t)REGISTRY_API_RESPONSE_BYTES_MAX);
    struct arena scratch;
    struct rest_call x = {.store = store,
                          .request = request,
                          .response = response,
                          .scratch = &scratch,
                          .out = json_out_jackson(&response->body),
                          .subject = BYTES("")};

    arena_init(&scratch, work_bytes);
    clear(response, request->place, STATUS_OK);
    response->body.max = body_bytes;
    ASSERT(route(&x) || x.has_ended);
    if (response->change_count > 0 && x.subject.len > 0) {
        response->subject = rest_keep(&x, x.subject);
    }
    /* Without memory a look-up can miss, so no other answer can be trusted. */
    if (scratch.exhausted || response->arena.exhausted || x.out.err == ERR_NOMEM) {
        x.has_ended = false;
        response->place = request->place;
        rest_out_of_memory(&x);
    } else if (x.out.err != OK) {
        rest_reject(&x, REST_TOO_LARGE,
                    "The response would exceed %zu bytes. Read it in pages, with offset and limit",
                    body_bytes);
        response->lacks_memory = true;
    } else if (response->place > request->place) {
        clear(response, response->place, 0);
    }
    arena_deinit(&scratch);
}
