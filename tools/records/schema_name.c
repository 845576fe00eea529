/* tools/records/schema_name.c: parses the names of schemas.
 *
 * A subject may contain colons and digits, so only a number or "latest" after the last colon is a version. ":latest" makes any
 * subject unambiguous.
 */
#include "tools/records/schema_name.h"

bool schema_name_is_set(const struct schema_name *name)
{
    return name->id != 0 || !uuid_is_zero(name->guid) || name->subject.at != NULL;
}

static bool is_digits(struct bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.at[i] < '0' || text.at[i] > '9') {
            return false;
        }
    }
    return text.len > 0;
}

static enum err take_number(struct bytes text, const char *what, int32_t *out)
{
    int64_t number = 0;

    if (bytes_to_i64(text, &number) != OK || number < 1 || number > INT32_MAX) {
        return fail(ERR_USAGE, "%s must be from 1 to %d", what, INT32_MAX);
    }
    *out = (int32_t)number;
    return OK;
}

enum err schema_name_parse(struct bytes text, struct schema_name *out)
{
    struct bytes context = BYTES_NULL, rest = text;
    ptrdiff_t context_len = bytes_find(bytes_slice(text, 1, text.len), ':');

    *out = (struct schema_name){0};
    if (bytes_starts_with(text, BYTES(":.")) && context_len > 0) {
        context = bytes_slice(text, 1, (size_t)context_len);
        rest = bytes_slice(text, context.len + 2, text.len);
    }
    if (rest.len == 0) {
        return fail(ERR_USAGE, "expected SUBJECT, SUBJECT:VERSION or a schema id");
    }
    if (is_digits(rest)) {
        out->context = context;
        return take_number(rest, "a schema id", &out->id);
    }
    const uint8_t *colon = memrchr(rest.at, ':', rest.len);
    struct bytes version = colon == NULL || colon == rest.at
                               ? BYTES_NULL
                               : bytes_slice(rest, (size_t)(colon - rest.at) + 1, rest.len);

    out->subject = text;
    out->version = SCHEMA_NAME_LATEST;
    if (is_digits(version) || bytes_equal(version, BYTES("latest"))) {
        out->subject.len -= version.len + 1;
    }
    return is_digits(version) ? take_number(version, "a version", &out->version) : OK;
}
