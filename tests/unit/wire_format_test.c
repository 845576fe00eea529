/* tests/unit/wire_format_test.c: schema ids and GUIDs in records. */
#include "protocol/registry/avro/avro.h"
#include "protocol/registry/protobuf/protobuf.h"
#include "protocol/registry/wire_format.h"
#include "tests/harness/test.h"

#define GUID "0123456789abcdef"

static struct bytes value_headers(struct arena *arena, const struct bytes *values, int32_t count)
{
    struct buf b;

    buf_init(&b, 1024);
    for (int32_t i = 0; i < count; i++) {
        const struct record_header two[] = {{BYTES(WIRE_FORMAT_VALUE_HEADER), values[i]},
                                            {BYTES("other"), BYTES("x")}};

        CHECK_OK(record_headers_write(&b, two, 2));
    }
    struct bytes headers = arena_copy(arena, buf_view(&b));

    buf_deinit(&b);
    return headers;
}

TEST(a_written_id_or_guid_is_read_back)
{
    struct uuid guid;
    struct wire_field f;
    struct buf key, value;

    memcpy(guid.at, GUID, sizeof(guid.at));
    buf_init(&key, 64);
    buf_init(&value, 64);
    CHECK_OK(wire_format_add_id(&key, 0x01020304));
    CHECK_OK(wire_format_add_guid(&value, guid));
    CHECK_OK(buf_add(&value, BYTES("data")));
    CHECK_BYTES_EQ(buf_view(&key), BYTES("\0\1\2\3\4"));

    struct record r = {.key = buf_view(&key), .value = buf_view(&value)};

    CHECK_OK(wire_format_read(&r, true, &f));
    CHECK(!f.has_guid && !f.is_in_header && f.id == 0x01020304);
    CHECK_BYTES_EQ(f.data, BYTES(""));
    CHECK_OK(wire_format_read(&r, false, &f));
    CHECK(f.has_guid && uuid_equal(f.guid, guid));
    CHECK_BYTES_EQ(f.data, BYTES("data"));
    buf_deinit(&key);
    buf_deinit(&value);
}

TEST(a_null_field_differs_from_one_without_an_identifier)
{
    const struct bytes bad[] = {BYTES(""), BYTES("\0\0\0\1"), BYTES("\1short"), BYTES("\2" GUID)};
    struct wire_field f;

    CHECK_ERR(wire_format_read(&(struct record){.key = BYTES("k")}, false, &f), ERR_NOT_FOUND);
    for (size_t i = 0; i < COUNT_OF(bad); i++) {
        CHECK_ERR(wire_format_read(&(struct record){.value = bad[i]}, false, &f), ERR_MALFORMED);
    }
}

TEST(the_last_header_takes_precedence_over_the_prefix_unless_it_is_null)
{
    const struct bytes values[] = {BYTES("\0\0\0\0\7"), BYTES("\1" GUID), BYTES_NULL, BYTES("?")};
    struct record r = {.key = BYTES("\0\0\0\0\2"), .value = BYTES("\0\0\0\0\3")};
    struct wire_field f;

    r.headers = value_headers(arena, values, 2);
    CHECK_OK(wire_format_read(&r, false, &f));
    CHECK(f.has_guid && f.is_in_header);
    CHECK_BYTES_EQ(f.data, r.value);
    CHECK_OK(wire_format_read(&r, true, &f));
    CHECK_EQ(f.id, 2);
    r.headers = value_headers(arena, values, 3);
    CHECK_OK(wire_format_read(&r, false, &f));
    CHECK_EQ(f.id, 3);
    r.headers = value_headers(arena, values, 4);
    CHECK_ERR(wire_format_read(&r, false, &f), ERR_MALFORMED);
}

TEST(only_the_message_indexes_of_a_header_join_a_protobuf_payload)
{
    struct wire_field f = {
        .is_in_header = true, .header_rest = BYTES("\4\2\6more"), .data = BYTES("data")};
    struct bytes payload;
    struct arena none;

    CHECK_OK(wire_format_payload(&f, &protobuf_format, arena, &payload));
    CHECK_BYTES_EQ(payload, BYTES("\4\2\6data"));
    CHECK_OK(wire_format_payload(&f, &avro_format, arena, &payload));
    CHECK_BYTES_EQ(payload, BYTES("data"));
    arena_init(&none, 1);
    CHECK_ERR(wire_format_payload(&f, &protobuf_format, &none, &payload), ERR_NOMEM);
    arena_deinit(&none);
    for (size_t len = 0; len < 3; len++) {
        f.header_rest.len = len;
        CHECK_ERR(wire_format_payload(&f, &protobuf_format, arena, &payload), ERR_MALFORMED);
    }
}
