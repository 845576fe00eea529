/* protocol/registry/protobuf/payload.c: decodes one level of a message, and names a value in errors.
 *
 * Decoding sorts the occurrences of fields, so its cost depends on the payload and not on the number of fields in the schema.
 */
#include "protocol/registry/protobuf/payload.h"

#include <stdarg.h>
#include <stdio.h>

enum { REASON_BYTES = 200, PATH_BYTES_MAX = 120, PART_BYTES_MAX = 60 };

enum err protobuf_fail_in(enum err code, const struct protobuf_path *path, const char *format, ...)
{
    char reason[REASON_BYTES], text[PATH_BYTES_MAX];
    size_t start = sizeof(text);
    va_list args;

    va_start(args, format);
    (void)vsnprintf(reason, sizeof(reason), format, args);
    va_end(args);
    for (; path != NULL; path = path->parent) { /* keeps the end of a long path */
        char part[PART_BYTES_MAX + sizeof(".[2147483647]")];
        struct bytes name = bytes_slice(path->name, 0, PART_BYTES_MAX);
        int len = path->index < 0
                      ? snprintf(part, sizeof(part), ".%.*s", BYTES_ARG(name))
                      : snprintf(part, sizeof(part), ".%.*s[%d]", BYTES_ARG(name), path->index);

        if ((size_t)len > start) {
            break;
        }
        start -= (size_t)len;
        memcpy(text + start, part, (size_t)len);
    }
    struct bytes shown =
        bytes_slice((struct bytes){(uint8_t *)text, sizeof(text)}, start + 1, SIZE_MAX);

    return fail(code, "`%s%.*s`: %s", path != NULL ? "..." : "", BYTES_ARG(shown), reason);
}

enum err protobuf_check_depth(const struct protobuf_path *path)
{
    if (path->depth > SCHEMA_DATA_NESTING_MAX) {
        return protobuf_fail_in(ERR_LIMIT, path, "nested more than %d levels deep",
                                SCHEMA_DATA_NESTING_MAX);
    }
    return OK;
}

const struct protobuf_type *protobuf_any_type(const struct protobuf_file *file, struct bytes url)
{
    size_t start = url.len;

    while (start > 0 && url.at[start - 1] != '/') {
        start--;
    }
    const struct protobuf_symbol *symbol =
        protobuf_symbol_of(file, bytes_slice(url, start, SIZE_MAX));

    return symbol != NULL && symbol->type != NULL && !symbol->type->is_enum ? symbol->type : NULL;
}

int protobuf_by_field(const void *a, const void *b)
{
    return protobuf_by_number(*(const struct protobuf_field *const *)a,
                              *(const struct protobuf_field *const *)b);
}

static int by_oneof(const void *a, const void *b)
{
    const struct protobuf_value *x = a, *y = b;

    return x->field->oneof->index - y->field->oneof->index;
}

/* For each oneof, adds the final run of values that belong to one member. Earlier members were overwritten. */
static void add_surviving(struct arena *scratch, struct protobuf_list members,
                          struct protobuf_list *values)
{
    members = protobuf_sorted(scratch, members, by_oneof);
    for (int32_t first = 0, end = 0; first < members.count; first = end) {
        end = protobuf_run_end(members, first, by_oneof);

        int32_t from = end - 1;

        while (from > first && protobuf_by_field(members.at[from - 1], members.at[from]) == 0) {
            from--;
        }
        for (; from < end; from++) {
            protobuf_list_add(scratch, values, members.at[from]);
        }
    }
}

struct protobuf_list protobuf_decode(struct arena *scratch, const struct protobuf_type *type,
                                     struct protobuf_list parts)
{
    struct protobuf_list values = {0}, members = {0};

    for (int32_t i = 0; i < parts.count; i++) {
        const struct protobuf_value *part = parts.at[i];
        struct varint_reader r = protobuf_reader_of(part->item.bytes);
        struct protobuf_item item;

        while (r.at < r.end && !scratch->exhausted && protobuf_read_item(&r, &item, 0) == OK) {
            const struct protobuf_field *field = protobuf_field_of(type, item.number);
            struct protobuf_value *value =
                field == NULL
                    ? NULL
                    : protobuf_list_new(scratch, field->oneof != NULL ? &members : &values,
                                        sizeof(*value));

            if (value != NULL) {
                *value = (struct protobuf_value){field, item};
            }
        }
    }
    add_surviving(scratch, members, &values);
    return protobuf_sorted(scratch, values, protobuf_by_field);
}

struct protobuf_list protobuf_whole(struct arena *scratch, struct bytes body)
{
    struct protobuf_list parts = {0};
    struct protobuf_value *part = protobuf_list_new(scratch, &parts, sizeof(*part));

    if (part != NULL) {
        part->item.bytes = body;
    }
    return parts;
}
