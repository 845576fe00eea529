/* broker/registry/api/subject.c: qualified names, and look-ups of versions.
 *
 * Names are checked only when something is stored. Reading an invalid name finds nothing.
 */
#include "broker/registry/api/subject.h"

#include "broker/image/schema_ids.h"

#include "base/text.h"

struct bytes rest_subject_prefix(struct bytes subject)
{
    if (!bytes_starts_with(subject, BYTES(":."))) {
        return BYTES("");
    }
    ptrdiff_t end = bytes_find(bytes_slice(subject, 1, subject.len), ':');

    return end < 0 ? subject : bytes_slice(subject, 0, (size_t)end + 2);
}

struct bytes rest_subject_name(struct bytes subject)
{
    return bytes_slice(subject, rest_subject_prefix(subject).len, subject.len);
}

/* Unlike arena_format(), this keeps NUL bytes. The result is empty if the arena is exhausted. */
static struct bytes join(struct rest_call *x, struct bytes a, struct bytes b)
{
    if (a.len == 0 || b.len == 0) {
        return a.len > 0 ? a : b.len > 0 ? b : BYTES("");
    }
    uint8_t *at = arena_alloc(x->scratch, a.len + b.len);

    if (at == NULL) {
        return BYTES("");
    }
    memcpy(at, a.at, a.len);
    memcpy(at + a.len, b.at, b.len);
    return (struct bytes){at, a.len + b.len};
}

struct bytes rest_context_prefix(struct rest_call *x, struct bytes context)
{
    if (bytes_equal(context, SCHEMA_DEFAULT_CONTEXT)) {
        return BYTES("");
    }
    return join(x, join(x, BYTES(":"), context), BYTES(":"));
}

struct bytes rest_qualify(struct rest_call *x, struct bytes prefix, struct bytes name)
{
    if (!bytes_starts_with(name, BYTES(":.")) && !bytes_starts_with(name, BYTES(":*:"))) {
        return join(x, prefix, name);
    }
    while (bytes_starts_with(name, BYTES(":.:"))) {
        name = rest_subject_name(name);
    }
    if (bytes_starts_with(name, BYTES(":.")) &&
        bytes_find(bytes_slice(name, 1, name.len), ':') < 0) {
        return rest_context_prefix(x, bytes_slice(name, 1, name.len));
    }
    return name;
}

static bool has_control_character(struct bytes text)
{
    enum { DELETE = 0x7f, C1_FIRST_BYTE = 0xc2, C1_END = 0xa0 };

    for (size_t i = 0; i < text.len; i++) {
        if (text.at[i] < ' ' || text.at[i] == DELETE ||
            (i > 0 && text.at[i - 1] == C1_FIRST_BYTE && text.at[i] < C1_END)) {
            return true;
        }
    }
    return false;
}

static bool invalid(struct rest_call *x, struct bytes subject, const char *why)
{
    return rest_reject(x, REST_INVALID_SUBJECT, "The specified subject '%.*s' is not valid: %s",
                       BYTES_ARG(subject), why);
}

bool rest_check_scope(struct rest_call *x, struct bytes scope)
{
    struct bytes name = rest_subject_name(scope);

    if (scope.len > REST_SUBJECT_BYTES_MAX) {
        return rest_reject(x, REST_INVALID_SUBJECT, "The subject has %zu bytes; the limit is %d",
                           scope.len, REST_SUBJECT_BYTES_MAX);
    }
    if (!text_is_utf8(scope) || has_control_character(scope)) {
        return invalid(x, scope, "it must be UTF-8 without control characters");
    }
    if (bytes_equal(name, BYTES("__GLOBAL")) || bytes_equal(name, BYTES("__EMPTY")) ||
        bytes_starts_with(scope, BYTES(":*:"))) {
        return invalid(x, scope, "the name is reserved");
    }
    return true;
}

bool rest_check_subject(struct rest_call *x, struct bytes subject)
{
    if (rest_subject_name(subject).len == 0) {
        return invalid(x, subject, "it names only a context");
    }
    if (bytes_starts_with(subject, REST_GLOBAL_SCOPE)) {
        return invalid(x, subject, "this context holds only settings");
    }
    return rest_check_scope(x, subject);
}

struct bytes rest_next_namesake(struct rest_call *x, struct bytes subject, int32_t *cursor)
{
    if (subject.len == 0 || rest_subject_prefix(subject).len > 0) {
        return BYTES_NULL;
    }
    while (*cursor < schema_store_context_count(x->store) && rest_spend(x, 2)) {
        struct bytes context = schema_store_context_at(x->store, (*cursor)++).name;
        struct bytes other = join(x, rest_context_prefix(x, context), subject);

        if (other.len > subject.len && !schema_context_is_hidden(context) &&
            rest_has_subject(x, other, true)) {
            return other;
        }
    }
    return BYTES_NULL;
}

bool rest_read_version(struct rest_call *x, int32_t *out)
{
    struct bytes text = bytes_trim(x->argument);
    int64_t number = REST_LATEST;

    if (!bytes_equal_ignoring_case(text, BYTES("latest")) && bytes_to_i64(text, &number) != OK) {
        number = 0;
    }
    if (number != REST_LATEST && (number <= 0 || number > INT32_MAX)) {
        return rest_reject(x, REST_INVALID_VERSION,
                           "The specified version '%.*s' is not a valid version id. Allowed values "
                           "are between [1, 2^31-1] and the string \"latest\"",
                           BYTES_ARG(x->argument));
    }
    *out = (int32_t)number;
    return true;
}

bool rest_find_version(struct rest_call *x, struct bytes subject, int32_t version,
                       bool with_deleted, struct stored_version *out)
{
    if (version != REST_LATEST) {
        return schema_store_version(x->store, subject, version, out) &&
               (with_deleted || !out->is_deleted);
    }
    struct schema_range all = schema_store_versions(x->store, subject);

    for (int32_t at = all.end - 1; at >= all.first && rest_spend(x, 1); at--) {
        *out = schema_store_version_at(x->store, at);
        if (!out->is_deleted) {
            return true;
        }
    }
    return false;
}

bool rest_has_subject(struct rest_call *x, struct bytes subject, bool with_deleted)
{
    struct stored_version latest;

    if (with_deleted) {
        struct schema_range all = schema_store_versions(x->store, subject);

        return all.first < all.end;
    }
    return rest_find_version(x, subject, REST_LATEST, false, &latest);
}

struct stored_schema rest_schema_of(const struct rest_call *x, struct stored_version v)
{
    struct stored_schema s = {0};

    /* A schema is removed only together with its last version. */
    ASSERT(schema_store_schema(x->store, schema_subject_context(v.subject), v.id, &s));
    return s;
}

bool rest_no_subject(struct rest_call *x)
{
    return rest_refuse(x, REST_NO_SUBJECT, "Subject '%.*s' not found.", BYTES_ARG(x->subject));
}

bool rest_no_version(struct rest_call *x, int32_t version, bool with_deleted)
{
    return rest_has_subject(x, x->subject, with_deleted)
               ? rest_refuse(x, REST_NO_VERSION, "Version %d not found.", version)
               : rest_no_subject(x);
}

bool rest_no_match(struct rest_call *x, bool with_deleted)
{
    return rest_has_subject(x, x->subject, with_deleted)
               ? rest_refuse(x, REST_NO_SCHEMA, "Schema not found")
               : rest_no_subject(x);
}
