/* tests/unit/json_out_test.c: the JSON writer's commas, options and errors. */
#include "base/json/json_out.h"
#include "tests/harness/test.h"

static enum err write_document(struct json_out o)
{
    json_out_open(&o, NULL, '{');
    json_out_string_member(&o, "empty", BYTES_NULL);
    json_out_escaped_key(&o, BYTES("\r"));
    json_out_open(&o, NULL, '[');
    json_out_nullable_member(&o, NULL, BYTES(""));
    json_out_nullable_member(&o, NULL, BYTES_NULL);
    json_out_int_member(&o, NULL, INT64_MIN);
    json_out_format_member(&o, NULL, "%.2f", 0.5);
    json_out_close(&o, ']');
    json_out_bool_member(&o, "b", true);
    json_out_close(&o, '}');
    return o.err;
}

static enum err append(void *buf, struct bytes text)
{
    return buf_add(buf, text);
}

TEST(json_goes_to_a_buffer_or_a_stream_until_that_is_full)
{
    struct bytes expected =
        BYTES("{\"empty\":\"\",\"\\u000d\":[\"\",null,-9223372036854775808,0.50],\"b\":true}");
    struct buf b;
    const struct json_out writers[] = {{.buf = &b}, {.write = append, .stream = &b}};

    for (size_t i = 0; i < COUNT_OF(writers); i++) {
        for (size_t max = 1; max <= expected.len; max++) {
            buf_init(&b, max);
            CHECK_ERR(write_document(writers[i]), max < expected.len ? ERR_LIMIT : OK);
            CHECK(bytes_starts_with(expected, buf_view(&b)));
            buf_deinit(&b);
        }
    }
}

TEST(json_can_be_spaced_and_truncated)
{
    struct buf b;

    buf_init(&b, 4096);
    struct json_out o = json_out_jackson(&b);

    o.is_spaced = true;
    CHECK_OK(write_document(o));
    CHECK_BYTES_EQ(buf_view(&b),
                   BYTES("{\"\\r\": [\"\", null, -9223372036854775808, 0.50], \"b\": true}"));
    buf_reset(&b);
    CHECK(json_out_truncated_string(&o, BYTES("a\xc3\xa9z"), 3));
    json_out_format_member(&o, "n", "%600d", 1);
    json_out_check(&o, OK);
    CHECK_ERR(o.err, ERR_LIMIT);
    CHECK_BYTES_EQ(buf_view(&b), BYTES("\"a\xc3\xa9\""));
    buf_deinit(&b);
}
