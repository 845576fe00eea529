/* tests/unit/json_source_test.c: values of a JSON document as they were written. */
#include "tools/records/json_source.h"

#include "base/mem.h"
#include "tests/harness/test.h"

TEST(values_of_an_object_come_in_their_order_as_they_were_written)
{
    struct json_source s = json_source_of(
        BYTES(" { \"a:\\\"\" : 0.10 ,\"b\":[1, {\"c\":\"]}\"}],\"d\":\"x\\\\\", \"e\":null } "));

    CHECK_BYTES_EQ(json_source_next(&s), BYTES("0.10"));
    CHECK_BYTES_EQ(json_source_next(&s), BYTES("[1, {\"c\":\"]}\"}]"));
    CHECK_BYTES_EQ(json_source_next(&s), BYTES("\"x\\\\\""));
    CHECK_BYTES_EQ(json_source_next(&s), BYTES("null"));
}

TEST(values_of_an_array_come_in_their_order)
{
    struct json_source s = json_source_of(BYTES("[\"a\" , {}, [], -1e5,true]"));

    CHECK_BYTES_EQ(json_source_next(&s), BYTES("\"a\""));
    CHECK_BYTES_EQ(json_source_next(&s), BYTES("{}"));
    CHECK_BYTES_EQ(json_source_next(&s), BYTES("[]"));
    CHECK_BYTES_EQ(json_source_next(&s), BYTES("-1e5"));
    CHECK_BYTES_EQ(json_source_next(&s), BYTES("true"));
}

TEST(space_between_parts_goes_and_space_in_strings_stays)
{
    CHECK_BYTES_EQ(
        json_source_compact(arena, BYTES("{ \"a b\" :\t[1 , 2.50],\n\"c\": \"\\\" d\" }")),
        BYTES("{\"a b\":[1,2.50],\"c\":\"\\\" d\"}"));
}

/* Callers pass only valid JSON, but invalid text must still not be read past its end. */
TEST(text_that_is_cut_anywhere_is_not_read_past_its_end)
{
    static const char whole[] = "{\"a\\\"\":[{\"b\":1.5},\"c\\\\\"],\"d\":true}";

    for (size_t len = 0; len < sizeof(whole); len++) {
        char *cut = mem_zalloc(1, MAX(len, 1u)); /* exact size, so that ASan detects an overread */
        CHECK(cut != NULL);
        memcpy(cut, whole, len);
        struct bytes text = {(const uint8_t *)cut, len};
        struct json_source s = json_source_of(text);
        for (int i = 0; i < 3; i++) {
            struct bytes value = json_source_next(&s);
            CHECK(value.len <= len);
        }
        CHECK(json_source_compact(arena, text).len <= len);
        mem_free(cut);
    }
}
