/* broker/tiering/remote_layout.c: formats and parses keys.
 *
 * Offsets and revisions have 20 digits, so a listing is in their order. A name is accepted only if formatting the parsed fields gives
 * the same name again. So the sweep never takes another program's file for one of ours.
 */
#include "broker/tiering/remote_layout.h"

#include "base/hex.h"
#include "protocol/wire.h"

#include <stdarg.h>
#include <stdio.h>

#define MANIFEST_PREFIX "manifest-"
#define PARTIAL_SUFFIX  ".partial"

enum { NAME_BYTES_MAX = 160, DECIMAL_DIGITS = 20, HEX_32 = 8, HEX_64 = 16 };

static void add(struct remote_key *k, const char *format, ...) PRINTF_LIKE(2, 3);

static void add(struct remote_key *k, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    int len = vsnprintf(k->at + k->len, sizeof(k->at) - k->len, format, args);
    va_end(args);
    ASSERT(len >= 0 && (size_t)len < sizeof(k->at) - k->len);
    k->len += (size_t)len;
}

void remote_topic_folder(const struct remote_folder_record *r, struct remote_key *out)
{
    struct bytes name = {r->topic_name.at, MIN(r->topic_name.len, (size_t)NAME_BYTES_MAX)};
    char id[UUID_TEXT_BYTES + 1];

    uuid_text(r->topic_id, id);
    out->len = 0;
    add(out, REMOTE_TOPICS_FOLDER "%.*s-%s-%08x/", BYTES_ARG(name), id, (uint32_t)r->folder_id);
}

void remote_partition_folder(const struct remote_folder_record *r, int32_t partition,
                             struct remote_key *out)
{
    remote_topic_folder(r, out);
    add(out, "%d/", partition);
}

void remote_key_add_offset(struct remote_key *k, int64_t offset)
{
    add(k, "%020" PRId64, offset);
}

void remote_key_add_entry(struct remote_key *k, const struct remote_entry *e)
{
    const struct remote_summary *s = &e->summary;

    add(k, "%020" PRId64 "-%020" PRId64 "-%08x-", s->base_offset, s->end_offset,
        (uint32_t)s->leader_epoch);
    add(k, "%08x%08x%08x%08x", e->history, e->id, e->previous_id, e->nonce);
    add(k, "%016" PRIx64 "%016" PRIx64, (uint64_t)e->append_ms, (uint64_t)s->max_timestamp);
    add(k, "%08x%08x%08x.data", s->data_bytes, s->index_bytes, s->index_crc);
}

void remote_key_add_manifest(struct remote_key *k, struct remote_manifest_name name)
{
    add(k, MANIFEST_PREFIX "%020" PRId64 "-%08x", name.revision, name.history);
}

void remote_owner_key(const struct remote_folder_record *r, struct remote_key *out)
{
    remote_topic_folder(r, out);
    add(out, "owner");
}

struct bytes remote_owner_text(int64_t owner_id, char room[REMOTE_OWNER_BYTES + 1])
{
    int len = snprintf(room, REMOTE_OWNER_BYTES + 1, "%016" PRIx64 "\n", (uint64_t)owner_id);

    ASSERT(len == REMOTE_OWNER_BYTES);
    return bytes_of(room);
}

struct bytes remote_owner_text_with_term(int64_t owner_id, int32_t term,
                                         char room[REMOTE_OWNER_FILE_BYTES_MAX + 1])
{
    (void)remote_owner_text(owner_id, room);
    if (term > 0) {
        (void)snprintf(room + REMOTE_OWNER_BYTES,
                       REMOTE_OWNER_FILE_BYTES_MAX + 1 - REMOTE_OWNER_BYTES, "%010" PRId32 "\n",
                       term);
    }
    return bytes_of(room);
}

/* ---- parsing ---- */

int32_t remote_owner_take_term(struct bytes *text)
{
    int64_t term;

    if (text->len != REMOTE_OWNER_FILE_BYTES_MAX || text->at[text->len - 1] != '\n' ||
        bytes_to_i64(bytes_slice(*text, REMOTE_OWNER_BYTES, text->len - REMOTE_OWNER_BYTES - 1),
                     &term) != OK ||
        term <= 0 || term > INT32_MAX) {
        return 0;
    }
    text->len = REMOTE_OWNER_BYTES;
    return (int32_t)term;
}

/* Skips a dash, and takes `digits` characters. Wrong characters give some number, which the caller's comparison rejects. */
static uint64_t take(struct bytes *rest, size_t digits)
{
    uint64_t base = digits == DECIMAL_DIGITS ? 10 : 16, value = 0;
    size_t at = rest->len > 0 && rest->at[0] == '-';

    for (; digits > 0 && at < rest->len; digits--, at++) {
        value = value * base + (uint8_t)hex_value(rest->at[at]);
    }
    *rest = bytes_slice(*rest, at, rest->len - at);
    return value;
}

static bool is_possible(const struct remote_entry *e)
{
    const struct remote_summary *s = &e->summary;

    return s->base_offset >= 0 && s->base_offset < e->end && e->end <= s->end_offset &&
           e->append_ms >= 0 && s->index_bytes > 0 &&
           remote_object_bytes(s) <= REMOTE_OBJECT_BYTES_MAX;
}

static bool parse_entry(struct bytes name, struct remote_entry *e)
{
    struct bytes rest = name;
    struct remote_key again = {0};

    e->summary.base_offset = (int64_t)take(&rest, DECIMAL_DIGITS);
    e->summary.end_offset = e->end = (int64_t)take(&rest, DECIMAL_DIGITS);
    e->summary.leader_epoch = (int32_t)take(&rest, HEX_32);
    e->history = (uint32_t)take(&rest, HEX_32);
    e->id = (uint32_t)take(&rest, HEX_32);
    e->previous_id = (uint32_t)take(&rest, HEX_32);
    e->nonce = (uint32_t)take(&rest, HEX_32);
    e->append_ms = (int64_t)take(&rest, HEX_64);
    e->summary.max_timestamp = (int64_t)take(&rest, HEX_64);
    e->summary.data_bytes = (uint32_t)take(&rest, HEX_32);
    e->summary.index_bytes = (uint32_t)take(&rest, HEX_32);
    e->summary.index_crc = (uint32_t)take(&rest, HEX_32);
    remote_key_add_entry(&again, e);
    return is_possible(e) && bytes_equal(name, remote_key_view(&again));
}

static bool parse_manifest(struct bytes name, struct remote_manifest_name *m)
{
    struct bytes prefix = BYTES(MANIFEST_PREFIX);
    struct remote_key again = {0};

    if (!bytes_starts_with(name, prefix)) {
        return false;
    }
    struct bytes rest = bytes_slice(name, prefix.len, name.len - prefix.len);

    m->revision = (int64_t)take(&rest, DECIMAL_DIGITS);
    m->history = (uint32_t)take(&rest, HEX_32);
    remote_key_add_manifest(&again, *m);
    return m->revision > 0 && m->revision < INT64_MAX / 2 &&
           bytes_equal(name, remote_key_view(&again));
}

struct remote_name remote_name_parse(struct bytes name)
{
    struct bytes suffix = BYTES(PARTIAL_SUFFIX);
    struct remote_name out = {.kind = REMOTE_NAME_UNKNOWN};

    if (parse_manifest(name, &out.manifest)) {
        out.kind = REMOTE_NAME_MANIFEST;
    } else if (parse_entry(name, &out.entry)) {
        out.kind = REMOTE_NAME_ENTRY;
    } else if (name.len > suffix.len && bytes_ends_with(name, suffix)) {
        out.kind = REMOTE_NAME_PARTIAL;
    }
    return out;
}

/* ---- entries in the map ---- */

void remote_entry_put(const struct remote_entry *e, uint8_t out[REMOTE_ENTRY_BYTES])
{
    struct wire_writer w = wire_writer_of(out, REMOTE_ENTRY_BYTES);

    wire_put_u64(&w, (uint64_t)e->summary.base_offset);
    wire_put_u64(&w, (uint64_t)e->summary.end_offset);
    wire_put_u64(&w, (uint64_t)e->summary.max_timestamp);
    wire_put_u32(&w, e->summary.data_bytes);
    wire_put_u32(&w, e->summary.index_bytes);
    wire_put_u32(&w, e->summary.index_crc);
    wire_put_i32(&w, e->summary.leader_epoch);
    wire_put_u64(&w, (uint64_t)e->end);
    wire_put_u64(&w, (uint64_t)e->append_ms);
    wire_put_u32(&w, e->history);
    wire_put_u32(&w, e->id);
    wire_put_u32(&w, e->previous_id);
    wire_put_u32(&w, e->nonce);
}

bool remote_entry_read(const uint8_t in[REMOTE_ENTRY_BYTES], struct remote_entry *out)
{
    struct wire_reader r = wire_reader_of((struct bytes){in, REMOTE_ENTRY_BYTES});

    out->summary.base_offset = wire_i64(&r);
    out->summary.end_offset = wire_i64(&r);
    out->summary.max_timestamp = wire_i64(&r);
    out->summary.data_bytes = wire_u32(&r);
    out->summary.index_bytes = wire_u32(&r);
    out->summary.index_crc = wire_u32(&r);
    out->summary.leader_epoch = wire_i32(&r);
    out->end = wire_i64(&r);
    out->append_ms = wire_i64(&r);
    out->history = wire_u32(&r);
    out->id = wire_u32(&r);
    out->previous_id = wire_u32(&r);
    out->nonce = wire_u32(&r);
    return is_possible(out);
}
