/* tests/unit/sns_form_test.c: decoding the parameters of an SNS request. */
#include "broker/sqs/sns/sns_form.h"

#include "tests/harness/test.h"

TEST(an_sns_form_is_decoded)
{
    struct sns_form form;

    CHECK_OK(sns_form_parse(arena, BYTES("b=x+y%2B%c3%A9%00&&a%2E1=&c&d==&"), &form));
    CHECK_BYTES_EQ(sns_form_get(&form, "b"), BYTES("x y+\xc3\xa9\0"));
    CHECK_BYTES_EQ(sns_form_get(&form, "a.1"), BYTES(""));
    CHECK_BYTES_EQ(sns_form_get(&form, "c"), BYTES(""));
    CHECK_BYTES_EQ(sns_form_get(&form, "d"), BYTES("="));
    CHECK_BYTES_EQ(sns_form_get(&form, "a"), BYTES_NULL);
    CHECK_OK(sns_form_parse(arena, BYTES_NULL, &form));
    CHECK_EQ(form.count, 0);
}

TEST(the_lists_of_an_sns_form_are_in_numeric_order)
{
    struct sns_form form;
    int32_t count = 0;

    CHECK_OK(sns_form_parse(
        arena, BYTES("l.10.k=c&l.2.k=b&ll.1.k=x&l.2.m.1=y&l.1.k=a&l=z&l.2.m.5=z&l.2.j=i"), &form));
    const struct sns_form *items = sns_form_list(arena, &form, "l", &count);

    CHECK_EQ(count, 3);
    CHECK_BYTES_EQ(sns_form_get(&items[0], "k"), BYTES("a"));
    CHECK_BYTES_EQ(sns_form_get(&items[0], "j"), BYTES_NULL);
    CHECK_BYTES_EQ(sns_form_get(&items[1], "j"), BYTES("i"));
    CHECK_BYTES_EQ(sns_form_get(&items[2], "k"), BYTES("c"));
    items = sns_form_list(arena, &items[1], "m", &count);
    CHECK_EQ(count, 2);
    CHECK_BYTES_EQ(sns_form_get(&items[1], ""), BYTES("z"));
}

TEST(a_wrong_sns_form_is_refused)
{
    struct sns_form form;
    struct buf many;

    CHECK_ERR(sns_form_parse(arena, BYTES("a=%4"), &form), ERR_MALFORMED);
    CHECK_ERR(sns_form_parse(arena, BYTES("%zz=1"), &form), ERR_MALFORMED);
    CHECK_ERR(sns_form_parse(arena, BYTES("a=1&b=2&%61=3"), &form), ERR_MALFORMED);
    buf_init(&many, 1 << 20);
    for (int i = 0; i <= SNS_FORM_FIELDS_MAX; i++) {
        CHECK_OK(buf_add_format(&many, "%d=&", i));
    }
    CHECK_ERR(sns_form_parse(arena, buf_view(&many), &form), ERR_LIMIT);
    buf_deinit(&many);
}
