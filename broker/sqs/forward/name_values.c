/* broker/sqs/forward/name_values.c: lookups and changes by linear search, because the lists are short.
 *
 * A change keeps the position of its entry, so clients see tags in the order in which they set them.
 */
#include "broker/sqs/forward/name_values.h"

static int32_t index_of(struct name_values list, struct bytes name)
{
    int32_t at = 0;

    while (at < list.len && !bytes_equal(list.at[at].name, name)) {
        at++;
    }
    return at;
}

struct bytes name_values_find(struct name_values list, struct bytes name)
{
    int32_t at = index_of(list, name);

    return at < list.len ? list.at[at].value : BYTES_NULL;
}

struct bytes name_values_get(struct name_values list, const char *name)
{
    return name_values_find(list, bytes_of(name));
}

bool name_values_is_true(struct name_values list, const char *name)
{
    return bytes_equal_ignoring_case(name_values_get(list, name), BYTES("true"));
}

struct name_values name_values_merge(struct arena *arena, struct name_values list,
                                     struct name_values changes)
{
    struct name_values all = {ARENA_ARRAY(arena, struct name_value, list.len + changes.len), 0};
    int32_t kept = 0;

    for (int32_t i = 0; i < list.len + changes.len && all.at != NULL; i++) {
        const struct name_value *next = i < list.len ? &list.at[i] : &changes.at[i - list.len];
        int32_t at = i < list.len ? i : index_of(all, next->name);

        all.at[at] = (struct name_value){.name = next->name, .value = next->value};
        all.len += at == all.len;
    }
    for (int32_t i = 0; i < all.len; i++) {
        if (all.at[i].value.at != NULL) {
            all.at[kept++] = all.at[i];
        }
    }
    return (struct name_values){all.at, kept};
}

struct name_values name_values_with(struct arena *arena, struct name_values list, struct bytes name,
                                    struct bytes value)
{
    struct name_value change = {.name = name, .value = value};

    return name_values_merge(arena, list, (struct name_values){&change, 1});
}
