/* tests/unit/text_test.c: UTF-8, byte-order marks and UTF-16. */
#include "base/text.h"

#include "tests/harness/test.h"

TEST(characters_are_written_as_they_are_read)
{
    static const uint32_t characters[] = {'a',    0x7f,   0x80,   0x7ff,   0x800,
                                          0xd7ff, 0xe000, 0xffff, 0x10000, 0x10ffff};
    struct buf text;

    buf_init(&text, 64);
    for (size_t i = 0; i < COUNT_OF(characters); i++) {
        buf_reset(&text);
        CHECK_OK(text_add_character(&text, characters[i]));
        CHECK_EQ(text_character(buf_view(&text)), text.len);
    }
    buf_reset(&text);
    CHECK_OK(text_add_character(&text, 0xf6));
    CHECK_OK(text_add_character(&text, 0x20ac));
    CHECK_OK(text_add_character(&text, 0x1f41f));
    CHECK_BYTES_EQ(buf_view(&text), BYTES("\xc3\xb6\xe2\x82\xac\xf0\x9f\x90\x9f"));
    buf_deinit(&text);
}

TEST(what_is_not_utf_8_is_told)
{
    static const struct bytes wrong[] = {
        {(const uint8_t *)"\xff", 1},             /* an invalid first byte */
        {(const uint8_t *)"\x80", 1},             /* a continuation alone */
        {(const uint8_t *)"\xc3", 1},             /* cut off */
        {(const uint8_t *)"\xc0\xaf", 2},         /* overlong */
        {(const uint8_t *)"\xe0\x80\xaf", 3},     /* overlong */
        {(const uint8_t *)"\xed\xa0\x80", 3},     /* a surrogate */
        {(const uint8_t *)"\xf4\x90\x80\x80", 4}, /* past U+10FFFF */
        {(const uint8_t *)"\xf0\x80\x80\xaf", 4}, /* overlong */
    };

    for (size_t i = 0; i < COUNT_OF(wrong); i++) {
        CHECK_SAYS(!text_is_utf8(wrong[i]), "number %zu", i);
        CHECK_EQ(text_character(wrong[i]), 0);
    }
    CHECK(text_is_utf8(BYTES("gr\xc3\xbc\xc3\x9f \xe2\x82\xac \xf0\x9f\x90\x9f")));
    CHECK(text_is_utf8(BYTES("")));
}

TEST(a_byte_order_mark_is_no_part_of_the_text)
{
    CHECK_BYTES_EQ(text_without_mark(BYTES("\xef\xbb\xbfnode.id=1")), BYTES("node.id=1"));
    CHECK_BYTES_EQ(text_without_mark(BYTES("node.id=1")), BYTES("node.id=1"));
    CHECK_BYTES_EQ(text_without_mark(BYTES("\xef\xbb")), BYTES("\xef\xbb"));
}

TEST(two_bytes_a_letter_are_told_from_data_with_zero_bytes)
{
    CHECK_STR_EQ(text_wide_encoding(BYTES("\xff\xfe#\0")), "UTF-16");
    CHECK_STR_EQ(text_wide_encoding(BYTES("\xfe\xff\0#")), "UTF-16");
    CHECK_STR_EQ(text_wide_encoding(BYTES("\xff\xfe\0\0#\0\0\0")), "UTF-32");
    CHECK_STR_EQ(text_wide_encoding(BYTES("n\0o\0d\0e\0")), "UTF-16");
    CHECK_STR_EQ(text_wide_encoding(BYTES("\0n\0o\0d\0e")), "UTF-16");
    CHECK(text_wide_encoding(BYTES("a\0b\0c\0d")) == NULL);
    CHECK(text_wide_encoding(BYTES("\1\0\2\0\3\0\4\0\5\0")) == NULL);
    CHECK(text_wide_encoding(BYTES("")) == NULL);
    CHECK(text_wide_encoding(BYTES("\xef\xbb\xbfnode")) == NULL);
}
