/* broker/registry/api/mode.c: reads, inherits and changes modes.
 *
 * A mode can be changed in any mode, and also when the store is full if that adds no entry.
 */
#include "broker/registry/api/mode.h"

#include "broker/registry/api/delete.h"
#include "broker/registry/api/rights.h"
#include "broker/registry/api/routes.h"
#include "broker/registry/api/subject.h"

enum { AFFECTED_MAX = REST_SUBJECT_VERSIONS_MAX }; /* versions or modes that one request removes */

static const char *const names[] = {[REST_READWRITE] = "READWRITE",
                                    [REST_READONLY] = "READONLY",
                                    [REST_READONLY_OVERRIDE] = "READONLY_OVERRIDE",
                                    [REST_IMPORT] = "IMPORT"};

static bool is_mode(struct bytes name, enum rest_mode *out)
{
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        if (bytes_equal_ignoring_case(name, bytes_of(names[i]))) {
            *out = (enum rest_mode)i;
            return true;
        }
    }
    return false;
}

/* True if the scope has a mode of its own. */
static bool has_own(const struct rest_call *x, struct bytes scope, enum rest_mode *out)
{
    return is_mode(schema_store_setting(x->store, SCHEMA_SETTING_MODE, scope), out);
}

/* Like has_own(), but the default context and the global scope always have a mode, which is READWRITE unless set. */
static bool has_mode(const struct rest_call *x, struct bytes scope, enum rest_mode *out)
{
    *out = REST_READWRITE;
    return has_own(x, scope, out) || scope.len == 0 || bytes_equal(scope, REST_GLOBAL_SCOPE);
}

enum rest_mode rest_mode_in_scope(const struct rest_call *x, struct bytes scope)
{
    const struct bytes scopes[] = {REST_GLOBAL_SCOPE, rest_subject_prefix(scope), scope};
    enum rest_mode mode = REST_READWRITE;

    if (x->is_copied) {
        return REST_IMPORT;
    }
    for (size_t i = 0; i < COUNT_OF(scopes) && mode != REST_READONLY_OVERRIDE; i++) {
        has_own(x, scopes[i], &mode);
    }
    return mode;
}

bool rest_require_writable(struct rest_call *x, struct bytes scope)
{
    enum rest_mode mode = rest_mode_in_scope(x, scope);

    if (mode != REST_READONLY && mode != REST_READONLY_OVERRIDE) {
        return rest_needs(x, REGISTRY_ON_CONTROLLER);
    }
    if (scope.len == 0) {
        return rest_refuse(x, REST_NOT_PERMITTED, "The registry is in read-only mode");
    }
    return rest_refuse(x, REST_NOT_PERMITTED, "Subject %.*s is in read-only mode",
                       BYTES_ARG(scope));
}

static bool answer(struct rest_call *x, struct bytes name)
{
    json_out_open(&x->out, NULL, '{');
    json_out_string_member(&x->out, "mode", name);
    json_out_close(&x->out, '}');
    return true;
}

bool rest_get_mode(struct rest_call *x)
{
    enum rest_mode mode = rest_mode_in_scope(x, x->subject);

    if (!rest_require(x, REGISTRY_MAY_DESCRIBE_CONFIGS, x->subject)) {
        return false;
    }
    if (!rest_target_flag(&x->target, "defaultToGlobal") && !has_mode(x, x->subject, &mode)) {
        return rest_refuse(x, REST_NO_MODE,
                           "Subject '%.*s' does not have subject-level mode configured",
                           BYTES_ARG(x->subject));
    }
    return answer(x, bytes_of(names[mode]));
}

/* The positions of the versions in a scope. The two outermost scopes cover all contexts. */
static struct schema_range versions_in(const struct rest_call *x, struct bytes scope)
{
    int32_t count = schema_store_version_count(x->store);
    struct schema_range all = schema_store_versions(x->store, scope);

    if (scope.len == 0 || bytes_equal(scope, REST_GLOBAL_SCOPE)) {
        return (struct schema_range){0, count};
    }
    while (rest_subject_name(scope).len == 0 && all.end < count &&
           bytes_starts_with(schema_store_version_at(x->store, all.end).subject, scope)) {
        all.end++;
    }
    return all;
}

/* An import starts from nothing: live versions forbid it, and soft-deleted ones are removed. */
static bool clear_for_import(struct rest_call *x)
{
    struct schema_range all = versions_in(x, x->subject);

    for (int32_t at = all.first; at < all.end; at++) {
        if (!schema_store_version_at(x->store, at).is_deleted) {
            return rest_refuse(x, REST_NOT_PERMITTED,
                               "Cannot import since found existing subjects. Set force=true to "
                               "import next to them");
        }
    }
    if (all.end - all.first > AFFECTED_MAX) {
        return rest_refuse(x, REST_NOT_PERMITTED,
                           "Cannot import: more than %d soft-deleted versions would be removed. "
                           "Delete their subjects permanently, or set force=true",
                           AFFECTED_MAX);
    }
    for (int32_t at = all.first; at < all.end; at++) {
        if (!rest_require(x, REGISTRY_MAY_DELETE, schema_store_version_at(x->store, at).subject)) {
            return false;
        }
    }
    return rest_remove_versions(x, all);
}

bool rest_put_mode(struct rest_call *x)
{
    enum rest_mode mode = REST_READWRITE;
    const struct json_node *body = NULL;
    struct bytes name;

    if (!rest_require(x, REGISTRY_MAY_ALTER_CONFIGS, x->subject) ||
        !rest_check_scope(x, x->subject) || !rest_read_body(x, &body) ||
        !rest_read_string(x, body, "mode", &name)) {
        return false;
    }
    if (name.at != NULL && !is_mode(name, &mode)) {
        return rest_reject(x, REST_INVALID_MODE,
                           "Invalid mode. Valid values are READWRITE, READONLY, READONLY_OVERRIDE "
                           "and IMPORT.");
    }
    struct bytes value = name.at != NULL ? bytes_of(names[mode]) : BYTES_NULL;
    bool is_added = schema_store_setting(x->store, SCHEMA_SETTING_MODE, x->subject).len == 0 &&
                    value.len > 0 && x->subject.len > 0;
    bool clears = mode == REST_IMPORT && rest_mode_in_scope(x, x->subject) != REST_IMPORT &&
                  !rest_target_flag(&x->target, "force");

    if (!rest_needs(x, REGISTRY_ON_CONTROLLER) || (clears && !clear_for_import(x)) ||
        (is_added && !rest_has_room(x, x->subject.len)) ||
        !rest_change_setting(x, SCHEMA_SETTING_MODE, x->subject, value)) {
        return false;
    }
    x->response->summary = name.at == NULL
                               ? BYTES("delete the mode")
                               : arena_format(&x->response->arena, "set the mode %s", names[mode]);
    return answer(x, name);
}

static bool delete_modes_in_context(struct rest_call *x)
{
    for (int32_t at = 0; at < schema_store_setting_count(x->store); at++) {
        struct stored_setting s = schema_store_setting_at(x->store, at);

        if (s.kind != SCHEMA_SETTING_MODE || rest_subject_name(s.scope).len == 0 ||
            !bytes_equal(rest_subject_prefix(s.scope), x->subject)) {
            continue;
        }
        if (x->response->change_count == AFFECTED_MAX) {
            return rest_refuse(x, REST_NOT_PERMITTED,
                               "More than %d subjects have a mode. Delete some of those first",
                               AFFECTED_MAX);
        }
        if (!rest_change_setting(x, SCHEMA_SETTING_MODE, s.scope, BYTES_NULL)) {
            return false;
        }
    }
    return true;
}

bool rest_delete_mode(struct rest_call *x)
{
    bool is_recursive = rest_target_flag(&x->target, "recursive");
    enum rest_mode mode;
    bool had_mode = has_mode(x, x->subject, &mode);

    if (!rest_require(x, REGISTRY_MAY_ALTER_CONFIGS, x->subject) ||
        !rest_needs(x, REGISTRY_ON_CONTROLLER)) {
        return false;
    }
    if (!had_mode && !is_recursive) {
        return rest_no_subject(x);
    }
    if ((is_recursive && !delete_modes_in_context(x)) ||
        !rest_change_setting(x, SCHEMA_SETTING_MODE, x->subject, BYTES_NULL)) {
        return false;
    }
    x->response->summary = BYTES("delete the mode");
    return answer(x, had_mode ? bytes_of(names[mode]) : BYTES_NULL);
}
