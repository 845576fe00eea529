/* tests/fuzz/remote_list_fuzz.c: the keys and manifests in the object store, and the values in __remote_log_state.
 *
 * INPUT    It is parsed as a key, as a manifest with a correct checksum, and as a state that is followed by a page. Each four bytes
 *          also describe an object of a listing.
 * PASSES   A list that is loaded or rebuilt is in order, and within its range.
 */
#include "base/crc32c.h"
#include "broker/tiering/remote_rebuild.h"
#include "protocol/wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { BYTES_MAX = 1 << 20, FOUND_MAX = 64, OBJECT_BYTES = 4 };

static void parse_manifest(struct bytes in)
{
    struct remote_manifest m;
    struct arena arena;
    struct buf sealed;
    uint8_t crc[sizeof(uint32_t)];

    arena_init(&arena, BYTES_MAX);
    buf_init(&sealed, BYTES_MAX);
    wire_store_u32(crc, crc32c(0, in));
    if (buf_add(&sealed, in) == OK && buf_add(&sealed, (struct bytes){crc, sizeof(crc)}) == OK &&
        remote_manifest_parse(buf_view(&sealed), &arena, &m) == OK) {
        ASSERT(m.range.start <= m.range.end && m.partition < m.partition_count);
    }
    buf_deinit(&sealed);
    arena_deinit(&arena);
}

static void check_and_free(struct remote_list *l, const struct remote_range *range)
{
    ASSERT(remote_list_missing(l, range) >= 0);
    for (size_t i = 0; i < l->count; i++) {
        ASSERT(remote_list_has(l, &l->at[i]) && l->at[i].end > range->start &&
               l->at[i].end <= range->end);
    }
    remote_list_deinit(l);
}

static void load(struct bytes in)
{
    struct remote_pages pages = {0};
    struct remote_list l = {0};
    struct remote_state s;

    buf_init(&pages.bytes, BYTES_MAX);
    if (remote_state_read(in, &s) == OK &&
        remote_pages_add(&pages, remote_page_key(s.sequence),
                         bytes_slice(in, REMOTE_STATE_BYTES, in.len)) == OK &&
        remote_list_load(&l, &pages, &s) == OK) {
        check_and_free(&l, &s.range);
    }
    remote_list_deinit(&l);
    buf_deinit(&pages.bytes);
}

static void rebuild(struct bytes in)
{
    struct remote_entry found[FOUND_MAX];
    struct remote_list l = {0};
    size_t count = MIN(in.len / OBJECT_BYTES, (size_t)FOUND_MAX);

    for (size_t i = 0; i < count; i++) {
        const uint8_t *at = in.at + i * OBJECT_BYTES;
        int64_t end = at[0] + 1 + at[1] % 16;

        found[i] = (struct remote_entry){.summary = {.base_offset = at[0], .end_offset = end},
                                         .end = end,
                                         .append_ms = at[1],
                                         .history = at[2] >> 7,
                                         .id = at[2] % 16,
                                         .previous_id = at[3] % 16};
    }
    if (count > 0) {
        struct remote_range range = remote_rebuild_guess(found, count);

        ASSERT(remote_rebuild(found, count, &range, &l) == OK);
        check_and_free(&l, &range);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes in = size == 0 ? BYTES("") : (struct bytes){data, size};
    struct remote_name name = remote_name_parse(in);

    ASSERT(name.kind != REMOTE_NAME_ENTRY || name.entry.summary.base_offset < name.entry.end);
    struct bytes owner = in;

    ASSERT(remote_owner_take_term(&owner) > 0 ? owner.len == REMOTE_OWNER_BYTES
                                              : owner.len == in.len);
    parse_manifest(in);
    load(in);
    rebuild(in);
    return 0;
}
