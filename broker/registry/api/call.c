/* broker/registry/api/call.c: errors, request bodies, pages and changes.
 *
 * An error replaces the whole response, so a route may add output and changes before it knows that it will succeed.
 */
#include "broker/registry/api/call.h"

#include "base/array.h"

#include <stdarg.h>
#include <stdio.h>

enum {
    EVENT_LOOP_STEPS_MAX = 512,
    BYTES_PER_STEP = 256,
    BODY_DEPTH_MAX = 64,
};

bool rest_needs(struct rest_call *x, enum registry_place place)
{
    if (!x->has_ended && x->request->place < place) {
        x->response->place = place;
        x->has_ended = true;
    }
    return !x->has_ended;
}

bool rest_spend(struct rest_call *x, int64_t steps)
{
    x->steps += steps;
    return rest_needs(x,
                      x->steps > EVENT_LOOP_STEPS_MAX ? REGISTRY_IN_JOB : REGISTRY_ON_EVENT_LOOP);
}

bool rest_spend_bytes(struct rest_call *x, size_t bytes)
{
    return rest_spend(x, (int64_t)(bytes / BYTES_PER_STEP));
}

PRINTF_LIKE(3, 0)
static void end_with(struct rest_call *x, enum rest_error code, const char *format, va_list args)
{
    struct buf message;
    va_list again;

    va_copy(again, args);
    buf_init(&message, REGISTRY_API_RESPONSE_BYTES_MAX);

    int len = vsnprintf(NULL, 0, format, args);

    if (len > 0 && buf_reserve(&message, (size_t)len + 1) == OK) {
        message.len = (size_t)vsnprintf((char *)message.at, (size_t)len + 1, format, again);
    }
    va_end(again);
    registry_api_refuse(x->response, (int32_t)code, buf_view(&message));
    buf_deinit(&message);
    x->has_ended = true;
}

bool rest_reject(struct rest_call *x, enum rest_error code, const char *format, ...)
{
    va_list args;

    if (!x->has_ended) {
        va_start(args, format);
        end_with(x, code, format, args);
        va_end(args);
    }
    return false;
}

bool rest_refuse(struct rest_call *x, enum rest_error code, const char *format, ...)
{
    va_list args;

    if (rest_needs(x, REGISTRY_ON_CONTROLLER)) {
        va_start(args, format);
        end_with(x, code, format, args);
        va_end(args);
    }
    return false;
}

bool rest_out_of_memory(struct rest_call *x)
{
    rest_reject(x, REST_INTERNAL,
                "The request needs more memory than is available. If a retry fails too, use "
                "smaller schemas or fewer references, or raise the memory limit of the nodes");
    x->response->lacks_memory = true;
    return false;
}

void rest_arena_init(const struct rest_call *x, struct arena *arena)
{
    arena_init(arena, x->scratch->bytes_max - MIN(x->scratch->bytes, x->scratch->bytes_max));
}

void rest_arena_deinit(const struct rest_call *x, struct arena *arena)
{
    x->scratch->exhausted |= arena->exhausted;
    arena_deinit(arena);
}

bool rest_check(struct rest_call *x, enum err e, enum rest_error code)
{
    if (e == OK) {
        return true;
    }
    if (e == ERR_NOMEM) {
        return rest_out_of_memory(x);
    }
    return rest_reject(x, e == ERR_LIMIT ? REST_TOO_LARGE : code, "Invalid request: %s",
                       err_reason());
}

bool rest_read_body(struct rest_call *x, const struct json_node **out)
{
    struct json_tree_options options = {.bytes_max = REGISTRY_API_BODY_BYTES_MAX,
                                        .depth_max = BODY_DEPTH_MAX,
                                        .borrows_text = true};

    if (!rest_needs(x, REGISTRY_IN_JOB)) {
        return false;
    }
    struct bytes body = bytes_trim(x->request->body);

    if (body.len == 0 || bytes_equal(body, BYTES("null"))) {
        return rest_reject(x, REST_NO_BODY, "The request needs a JSON object as its body");
    }
    if (!rest_check(x, json_tree_parse(x->scratch, x->request->body, &options, out),
                    REST_BAD_REQUEST)) {
        return false;
    }
    return (*out)->kind == JSON_KIND_OBJECT ||
           rest_reject(x, REST_BAD_REQUEST, "The body must be a JSON object, not %s",
                       json_tree_kind_name((*out)->kind));
}

bool rest_read_string(struct rest_call *x, const struct json_node *object, const char *name,
                      struct bytes *out)
{
    const struct json_node *n = json_tree_get(object, name);

    *out = BYTES_NULL;
    if (n == NULL || n->kind == JSON_KIND_NULL) {
        return true;
    }
    if (n->kind == JSON_KIND_ARRAY || n->kind == JSON_KIND_OBJECT) {
        return rest_reject(x, REST_BAD_REQUEST, "`%s` must not be %s", name,
                           json_tree_kind_name(n->kind));
    }
    *out = n->kind == JSON_KIND_BOOLEAN ? bytes_of(n->is_true ? "true" : "false") : n->text;
    return true;
}

static bool to_int(struct rest_call *x, struct bytes text, const char *name, int32_t *out)
{
    int64_t value;

    if (text.len == 0) {
        return true;
    }
    if (bytes_to_i64(text, &value) != OK || value < INT32_MIN || value > INT32_MAX) {
        return rest_reject(x, REST_BAD_REQUEST, "`%s` must be a 32-bit integer", name);
    }
    *out = (int32_t)value;
    return true;
}

bool rest_read_int(struct rest_call *x, const struct json_node *object, const char *name,
                   int32_t *out)
{
    struct bytes text;

    return rest_read_string(x, object, name, &text) && to_int(x, text, name, out);
}

bool rest_page_begin(struct rest_call *x, struct rest_page *page)
{
    int32_t offset = 0, limit = 0;

    if (!to_int(x, rest_target_parameter(&x->target, "offset"), "offset", &offset) ||
        !to_int(x, rest_target_parameter(&x->target, "limit"), "limit", &limit)) {
        return false;
    }
    *page = (struct rest_page){MAX(offset, 0), limit > 0 ? limit : INT64_MAX};
    json_out_open(&x->out, NULL, '[');
    return true;
}

bool rest_page_end(struct rest_call *x)
{
    json_out_close(&x->out, ']');
    return !x->has_ended;
}

bool rest_page_takes(struct rest_call *x, struct rest_page *page)
{
    if (x->has_ended || page->left == 0 || page->skip-- > 0) {
        return false;
    }
    page->left--;
    json_out_next(&x->out);
    return true;
}

bool rest_page_is_open(struct rest_call *x, const struct rest_page *page)
{
    return page->left > 0 && x->out.err == OK && rest_spend(x, 1);
}

bool rest_change(struct rest_call *x, struct schema_change change)
{
    struct registry_api_response *r = x->response;

    if (!rest_needs(x, REGISTRY_ON_CONTROLLER)) {
        return false;
    }
    return ARRAY_APPEND(&r->arena, r->changes, r->change_count, x->change_capacity, change) ||
           rest_out_of_memory(x);
}

struct bytes rest_keep(struct rest_call *x, struct bytes text)
{
    return arena_copy(&x->response->arena, text);
}

bool rest_has_room(struct rest_call *x, size_t bytes)
{
    int64_t max = x->request->stored_bytes_max;

    if (max <= 0 || schema_store_bytes(x->store) + bytes <= (uint64_t)max) {
        return true;
    }
    (void)rest_refuse(x, REST_TOO_LARGE,
                      "The registry is full: it may hold %" PRId64
                      " bytes. Delete unused "
                      "subjects permanently, or raise %s",
                      max,
                      x->request->memory_limits_store ? "the memory limit of the nodes"
                                                      : "weir.registry.max.bytes");
    x->response->is_store_full = true;
    return false;
}

bool rest_change_setting(struct rest_call *x, enum schema_setting_kind kind, struct bytes scope,
                         struct bytes value)
{
    if (bytes_equal(schema_store_setting(x->store, kind, scope), value)) {
        return rest_needs(x, REGISTRY_ON_CONTROLLER);
    }
    return rest_change(x, (struct schema_change){.kind = SCHEMA_SETTING_PUT,
                                                 .setting = {kind, rest_keep(x, scope), value}});
}
