/* tests/unit/hex_test.c: hexadecimal digits, percent-encoding and dashed UUIDs. */
#include "base/hex.h"
#include "base/percent.h"
#include "base/uuid.h"
#include "tests/harness/test.h"

#include <ctype.h>

TEST(every_byte_round_trips_through_hex)
{
    for (int c = 0; c <= UINT8_MAX; c++) {
        uint8_t byte = (uint8_t)c;
        char text[2];

        CHECK_EQ(hex_value(c) >= 0, isxdigit(c) != 0);
        CHECK_EQ(hex_number(hex_encode((struct bytes){&byte, 1}, text), 0, 2), c);
        CHECK_EQ(hex_number(hex_encode_upper((struct bytes){&byte, 1}, text), 0, 2), c);
    }
    CHECK_EQ(hex_value(-1), -1);
    CHECK_EQ(hex_number(BYTES("xffffFFFF"), 1, 8), UINT32_MAX);
    CHECK_EQ(hex_number(BYTES("abc"), 2, 2), -1);
}

TEST(percent_escapes_are_decoded_once_and_malformed_ones_are_kept)
{
    struct bytes text = BYTES("a+%2b%2541%00%g1%4");
    struct arena a;

    arena_init(&a, 4096);
    CHECK(percent_is_valid(BYTES("a%41")));
    CHECK(!percent_is_valid(BYTES("%4")) && !percent_is_valid(BYTES("%4g")));
    CHECK_BYTES_EQ(percent_decode(&a, text, PERCENT_PLUS_IS_SPACE), BYTES("a +%41\0%g1%4"));
    CHECK_BYTES_EQ(percent_decode(&a, text, PERCENT_PLUS_IS_LITERAL), BYTES("a++%41\0%g1%4"));
    CHECK(percent_decode(&a, BYTES_NULL, PERCENT_PLUS_IS_SPACE).at != NULL);
    CHECK_BYTES_EQ(percent_encode(&a, BYTES("aZ9~/ \0\xff"), PERCENT_UNRESERVED),
                   BYTES("aZ9~%2F%20%00%FF"));
    a.exhausted = true;
    CHECK(percent_decode(&a, text, PERCENT_PLUS_IS_SPACE).at == NULL);
    CHECK(percent_encode(&a, text, "").at == NULL);
    arena_deinit(&a);
}

TEST(a_dashed_uuid_is_checked_at_every_position)
{
    char text[UUID_DASHED_BYTES + 1];
    struct uuid u;

    CHECK(uuid_dashed_parse(BYTES("123E4567-e89b-42d3-a456-4266141740ff"), &u));
    CHECK(!uuid_dashed_parse(BYTES("123e4567"), &u));
    for (size_t i = 0; i < UUID_DASHED_BYTES; i++) {
        struct bytes view = uuid_dashed_text(u, text);

        CHECK_STR_EQ(text, "123e4567-e89b-42d3-a456-4266141740ff");
        text[i] = text[i] == '-' ? '0' : '-';
        CHECK(!uuid_dashed_parse(view, &u));
    }
}
