/* protocol/registry/protobuf/tree.c: lists, look-ups and names for the tree of declarations.
 *
 * Look-ups search sorted lists. Clients choose the names, and there is no random seed here that could protect a hash table.
 */
#include "protocol/registry/protobuf/tree.h"

#include "base/array.h"
#include "base/mem.h"
#include "base/sort.h"

#include <stdarg.h>
#include <stdio.h>

enum { REASON_BYTES = 256 };

void protobuf_list_add(struct arena *arena, struct protobuf_list *list, void *item)
{
    if (item != NULL) {
        (void)ARRAY_APPEND(arena, list->at, list->count, list->capacity, item);
    }
}

void *protobuf_list_new(struct arena *arena, struct protobuf_list *list, size_t item_bytes)
{
    void *item = arena_alloc(arena, item_bytes);

    protobuf_list_add(arena, list, item);
    return arena->exhausted ? NULL : item;
}

/* qsort() is not stable, and the order of equal items shows in the printed text. */
static void merge_sort(void **at, int32_t count, void **spare, protobuf_order *order)
{
    int32_t half = count / 2;

    if (half == 0) {
        return;
    }
    merge_sort(at, half, spare, order);
    merge_sort(at + half, count - half, spare, order);
    memcpy(spare, at, (size_t)half * sizeof(*at));
    for (int32_t left = 0, right = half, to = 0; left < half; to++) {
        bool takes_right = right < count && order(at[right], spare[left]) < 0;

        at[to] = takes_right ? at[right++] : spare[left++];
    }
}

struct protobuf_list protobuf_sorted(struct arena *arena, struct protobuf_list list,
                                     protobuf_order *order)
{
    int32_t in_order = 1;

    while (in_order < list.count && order(list.at[in_order - 1], list.at[in_order]) <= 0) {
        in_order++;
    }
    if (in_order >= list.count) {
        return list;
    }
    size_t bytes = (size_t)list.count * sizeof(void *);
    void **at = arena_alloc(arena, bytes);
    void **spare = at == NULL ? NULL : mem_alloc(bytes);

    if (spare == NULL) {
        arena->exhausted = true;
        return (struct protobuf_list){0};
    }
    memcpy(at, list.at, bytes);
    merge_sort(at, list.count, spare, order);
    mem_free(spare);
    return (struct protobuf_list){at, list.count, list.count};
}

int32_t protobuf_run_end(struct protobuf_list sorted, int32_t first, protobuf_order *order)
{
    int32_t end = first + 1;

    while (end < sorted.count && order(sorted.at[first], sorted.at[end]) == 0) {
        end++;
    }
    return end;
}

struct protobuf_list protobuf_slice(struct protobuf_list list, int32_t first, int32_t end)
{
    return (struct protobuf_list){first < end ? list.at + first : NULL, end - first, end - first};
}

int protobuf_by_name(const void *a, const void *b)
{
    return bytes_compare(*(const struct bytes *)a, *(const struct bytes *)b);
}

int protobuf_by_number(const void *a, const void *b)
{
    const struct protobuf_field *x = a, *y = b;

    return COMPARE(x->number, y->number);
}

int protobuf_by_json_key(const void *a, const void *b)
{
    const struct protobuf_field *x = a, *y = b;

    return bytes_compare(x->json_key, y->json_key);
}

void *protobuf_search(struct protobuf_list sorted, const void *key, protobuf_order *order)
{
    const int32_t at = LOWER_BOUND(i, sorted.count, order(sorted.at[i], key) < 0);

    return at < sorted.count && order(sorted.at[at], key) == 0 ? sorted.at[at] : NULL;
}

static int number_order(const void *field, const void *number)
{
    return COMPARE(((const struct protobuf_field *)field)->number, *(const int32_t *)number);
}

const struct protobuf_field *protobuf_field_of(const struct protobuf_type *type, int32_t number)
{
    /* Most messages number their fields from 1 without gaps. An enum may have aliases, of which the first counts. */
    if (!type->is_enum && number >= 1 && number <= type->by_number.count) {
        const struct protobuf_field *field = type->by_number.at[number - 1];

        if (field->number == number) {
            return field;
        }
    }
    return protobuf_search(type->by_number, &number, number_order);
}

const struct protobuf_symbol *protobuf_symbol_of(const struct protobuf_file *file,
                                                 struct bytes full_name)
{
    const struct protobuf_symbol *found =
        protobuf_search(file->symbols, &full_name, protobuf_by_name);

    for (int32_t i = 0; found == NULL && i < file->dependencies.count; i++) {
        const struct protobuf_import *dependency = file->dependencies.at[i];

        if (bytes_starts_with(full_name, dependency->file->package)) {
            found = protobuf_search(dependency->file->symbols, &full_name, protobuf_by_name);
        }
    }
    return found;
}

const struct protobuf_option *protobuf_option_of(struct protobuf_list options, const char *name)
{
    for (int32_t i = options.count - 1; i >= 0; i--) {
        const struct protobuf_option *option = options.at[i];

        if (!option->is_extension && bytes_equal(option->name, bytes_of(name))) {
            return option;
        }
    }
    return NULL;
}

bool protobuf_option_is(struct protobuf_list options, const char *name, const char *value)
{
    const struct protobuf_option *option = protobuf_option_of(options, name);

    return option != NULL && bytes_equal(option->text, bytes_of(value));
}

const char *protobuf_scalar_name(enum protobuf_kind kind)
{
    static const char *const names[PROTOBUF_KIND_COUNT] = {
        [PROTOBUF_DOUBLE] = "double",     [PROTOBUF_FLOAT] = "float",
        [PROTOBUF_INT64] = "int64",       [PROTOBUF_UINT64] = "uint64",
        [PROTOBUF_INT32] = "int32",       [PROTOBUF_FIXED64] = "fixed64",
        [PROTOBUF_FIXED32] = "fixed32",   [PROTOBUF_BOOL] = "bool",
        [PROTOBUF_STRING] = "string",     [PROTOBUF_BYTES] = "bytes",
        [PROTOBUF_UINT32] = "uint32",     [PROTOBUF_SFIXED32] = "sfixed32",
        [PROTOBUF_SFIXED64] = "sfixed64", [PROTOBUF_SINT32] = "sint32",
        [PROTOBUF_SINT64] = "sint64"};

    return names[kind];
}

enum protobuf_kind protobuf_scalar_kind(struct bytes name)
{
    for (enum protobuf_kind kind = PROTOBUF_DOUBLE; kind < PROTOBUF_KIND_COUNT; kind++) {
        const char *scalar = protobuf_scalar_name(kind);

        if (scalar != NULL && bytes_equal(name, bytes_of(scalar))) {
            return kind;
        }
    }
    return PROTOBUF_UNRESOLVED;
}

const char *protobuf_label_name(enum protobuf_label label)
{
    static const char *const names[] = {"", "optional", "required", "repeated"};

    return names[label];
}

bool protobuf_is_key_kind(enum protobuf_kind kind)
{
    return protobuf_scalar_name(kind) != NULL && kind != PROTOBUF_DOUBLE &&
           kind != PROTOBUF_FLOAT && kind != PROTOBUF_BYTES;
}

bool protobuf_is_map(const struct protobuf_field *field)
{
    return field->label == PROTOBUF_REPEATED && field->type != NULL && field->type->is_map_entry;
}

struct bytes protobuf_camel_case(struct arena *arena, struct bytes name, bool capitalizes_first)
{
    if (!capitalizes_first && bytes_find(name, '_') < 0) {
        return name;
    }
    uint8_t *at = arena_alloc(arena, name.len);
    bool capitalizes = capitalizes_first;
    size_t len = 0;

    for (size_t i = 0; at != NULL && i < name.len; i++) {
        uint8_t c = name.at[i];

        if (c != '_') {
            at[len++] = capitalizes && c >= 'a' && c <= 'z' ? (uint8_t)(c - 'a' + 'A') : c;
        }
        capitalizes = c == '_';
    }
    return (struct bytes){at, len};
}

enum err protobuf_fail_at(enum err code, struct protobuf_place place, const char *format, ...)
{
    char reason[REASON_BYTES];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(reason, sizeof(reason), format, args);
    va_end(args);
    if (place.line == 0) {
        return fail(code, "%s", reason);
    }
    return fail(code, "line %d, column %d: %s", place.line, place.column, reason);
}

enum err protobuf_unless_exhausted(const struct arena *arena, enum err result)
{
    return arena->exhausted ? fail(ERR_NOMEM, "not enough memory for this schema or value")
                            : result;
}
