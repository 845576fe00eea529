/* tests/unit/principal_rules_test.c: ssl.principal.mapping.rules gives the names that Kafka gives. */
#include "broker/security/principal_rules.h"

#include "tests/harness/test.h"

#define SERVICES \
    "RULE:^CN=(.*?),OU=Services.*$/$1/L, RULE:^CN=(.*?),OU=(.*?),O=(.*)$/$1@$2/U , DEFAULT"

TEST(principal_rules_map_a_subject_by_the_first_rule_that_matches)
{
    static const char *const cases[][3] = {
        /* rules, subject, principal; NULL: the login fails */
        {"DEFAULT", "CN=a,O=b", "User:CN=a,O=b"},
        {SERVICES, "CN=Mail,OU=Services,O=x", "User:mail"},
        {SERVICES, "CN=Ann,OU=Staff,O=x", "User:ANN@STAFF"},
        {SERVICES, "CN=Ann", "User:CN=Ann"},
        {"RULE:CN=(a)/$1/", "CN=ab", NULL},
        {"", "CN=a", NULL},
        {"RULE:^CN=a\\/(.*)$/x\\/$1/", "CN=a/b", "User:x/b"},
        {"RULE:^CN=(.*)$/$12$2\\$/", "CN=a", "User:a2$2$"},
        {"RULE:^CN=(?<name>\\w+)(,O=.*)?$/${name}$2/", "CN=a", "User:a"},
        {"RULE:.*/x/", "CN=a", "User:xx"}, /* replaceAll() also finds the empty match at the end */
        {"RULE:^(a*)*b?c$/x/,DEFAULT", "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaabbc", NULL},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct principal_rules *rules = NULL;
        struct buf out;

        buf_init(&out, 1024);
        CHECK_OK(principal_rules_new(bytes_of(cases[i][0]), &rules));
        enum err e = principal_rules_apply(rules, bytes_of(cases[i][1]), &out);
        CHECK_SAYS(e == (cases[i][2] == NULL ? ERR_USAGE : OK), "%s", cases[i][0]);
        if (e == OK) {
            CHECK_BYTES_EQ(buf_view(&out), bytes_of(cases[i][2]));
        }
        buf_deinit(&out);
        principal_rules_free(rules);
    }
}

TEST(invalid_principal_rules_are_rejected)
{
    static const char *const cases[] = {
        "default",   "DEFAULT/L",          "RULE:a", "RULE:a/b", "RULE:a/b\\/",
        "RULE:(/b/", "RULE:a/b/,rule:c/d/"};
    struct principal_rules *rules = NULL;

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK_SAYS(principal_rules_new(bytes_of(cases[i]), &rules) == ERR_USAGE, "%s", cases[i]);
    }
}
