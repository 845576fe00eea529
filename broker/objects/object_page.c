/* broker/objects/object_page.c: valid keys, and the pages of a listing.
 *
 * A bucket may hold objects that others wrote. A page leaves out those that no request could name.
 */
#include "broker/objects/object_backend.h"

#include "base/sort.h"

#include <stdlib.h>

enum { PAGE_BYTES_MAX = 4 << 20 };

static bool is_key_character(uint8_t c)
{
    bool letter = (c | 0x20) >= 'a' && (c | 0x20) <= 'z';
    return letter || (c >= '0' && c <= '9') || (c != 0 && strchr("._-+=", c) != NULL);
}

static bool is_valid(struct bytes key, size_t slack)
{
    size_t start = 0;

    for (size_t i = 0; i <= key.len; i++) {
        if (i < key.len && key.at[i] != '/') {
            if (!is_key_character(key.at[i])) {
                return false;
            }
            continue;
        }
        struct bytes part = bytes_slice(key, start, i - start);
        if (part.len == 0 || part.len > OBJECT_KEY_PART_BYTES_MAX + slack ||
            bytes_equal(part, BYTES(".")) || bytes_equal(part, BYTES(".."))) {
            return false;
        }
        start = i + 1;
    }
    return key.len <= OBJECT_KEY_BYTES_MAX + slack;
}

bool object_key_is_valid(struct bytes key)
{
    return is_valid(key, 0);
}

bool object_key_is_listable(struct bytes key)
{
    return is_valid(key, OBJECT_PARTIAL_SUFFIX_BYTES);
}

bool object_folder_is_valid(struct bytes folder)
{
    return folder.len == 0 || (folder.at[folder.len - 1] == '/' &&
                               is_valid(bytes_slice(folder, 0, folder.len - 1), 0));
}

void object_page_init(struct object_page *p, const struct object_request *r)
{
    uint32_t wanted = r->verb == OBJECT_LIST ? r->list.entry_max : 0;

    *p = (struct object_page){.max = wanted == 0 ? OBJECT_LIST_ENTRIES_MAX
                                                 : MIN(wanted, (uint32_t)OBJECT_LIST_ENTRIES_MAX)};
    arena_init(&p->arena, PAGE_BYTES_MAX);
}

void object_page_deinit(struct object_page *p)
{
    arena_deinit(&p->arena);
}

enum err object_page_add(struct object_page *p, const struct object_request *r,
                         struct object_entry entry)
{
    bool is_wanted = object_key_is_listable(entry.key) ||
                     (r->list.is_shallow && object_folder_is_valid(entry.key));

    if (!is_wanted || entry.key.len <= r->key.len || !bytes_starts_with(entry.key, r->key) ||
        bytes_compare(entry.key, r->list.after) <= 0) {
        return OK;
    }
    if (p->count == p->max) {
        return ERR_LIMIT;
    }
    if (p->entries == NULL) {
        p->entries = ARENA_ARRAY(&p->arena, struct object_entry, p->max);
    }
    entry.key = arena_copy(&p->arena, entry.key);
    if (p->entries == NULL || entry.key.at == NULL) {
        return fail(ERR_NOMEM, "out of memory for a listing");
    }
    p->entries[p->count++] = entry;
    return OK;
}

void object_page_publish(struct object_page *p, struct object_request *r)
{
    if (p->count > 1) {
        qsort(p->entries, p->count, sizeof(*p->entries), sort_compare_bytes);
    }
    r->list.entries = p->entries;
    r->list.entry_count = p->count;
    r->list.next = p->next;
}
