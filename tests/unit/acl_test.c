/* tests/unit/acl_test.c: the authorizer and its index, against a model that looks at every ACL.
 *
 * Names come from a small alphabet, so that patterns overlap and the radix tree has every shape.
 */
#include "tests/harness/test.h"

#include "base/mem.h"
#include "broker/controller/controller_call.h"
#include "broker/image/image_edit.h"
#include "broker/security/acl_index.h"
#include "broker/security/authorizer.h"

enum { ROUNDS = 300, ACLS_MAX = 60, CHECKS = 100 };

struct world {
    struct access_control_entry_record acls[ACLS_MAX];
    int count;
    const struct image *image;
};

static void publish(struct world *w)
{
    struct image_edit *e = NULL;

    CHECK_OK(image_edit_new(NULL, &e));
    for (int i = 0; i < w->count; i++) {
        w->acls[i].id = (struct uuid){{(uint8_t)(i + 1)}};
        image_edit_record_put(e, RECORDS_ACL, &w->acls[i]);
    }
    CHECK_OK(image_edit_finish(e, 1, &w->image));
}

static struct bytes any_of(const char *const *texts, size_t count)
{
    return bytes_of(texts[test_random_below(count)]);
}

static struct bytes random_name(struct arena *arena)
{
    size_t len = 1 + test_random_below(5);
    uint8_t *at = arena_alloc(arena, len);

    for (size_t i = 0; i < len; i++) {
        at[i] = (uint8_t) "aaabb*\xff"[test_random_below(7)];
    }
    return (struct bytes){at, len};
}

static struct access_control_entry_record random_acl(struct arena *arena)
{
    static const char *const principals[] = {"User:a", "User:a", "User:b",
                                             "User:c", "user:a", "User:*"};
    static const char *const hosts[] = {"*",        "*",           "*",   "10.0.0.1",
                                        "10.0.0.2", "10.0.0.0/24", "name"};

    return (struct access_control_entry_record){
        .resource_type = (int8_t)(ACL_TOPIC + test_random_below(2)),
        .resource_name = random_name(arena),
        .pattern_type = (int8_t)(ACL_LITERAL + test_random_below(2)),
        .principal = any_of(principals, COUNT_OF(principals)),
        .host = any_of(hosts, COUNT_OF(hosts)),
        .operation = (int8_t)(ACL_ALL + test_random_below(10)),
        .permission_type = test_random_below(3) == 0 ? ACL_DENY : ACL_ALLOW};
}

/* Replaces or removes a few ACLs, so that the next index is derived from an earlier one. */
static void change_world(struct world *w, struct arena *arena)
{
    const struct image *old = w->image;
    struct image_edit *e = NULL;

    CHECK(test_random_below(4) == 0 || acl_index_of(old) != NULL);
    CHECK_OK(image_edit_new(old, &e));
    for (int left = (int)test_random_below(3); left > 0 && w->count > 0; left--) {
        struct access_control_entry_record *acl = &w->acls[test_random_below((uint64_t)w->count)];
        const struct uuid id = acl->id;

        if (test_random_below(3) == 0) {
            image_edit_record_remove(e, RECORDS_ACL, acl);
            *acl = w->acls[--w->count];
        } else {
            *acl = test_random_below(4) == 0 ? w->acls[0] : random_acl(arena);
            acl->id = id;
            image_edit_record_put(e, RECORDS_ACL, acl);
        }
    }
    CHECK_OK(image_edit_finish(e, image_version(old) + 1, &w->image));
    image_unref(old);
}

static void random_world(struct world *w, struct arena *arena)
{
    w->count = (int)test_random_below(ACLS_MAX);
    for (int i = 0; i < w->count; i++) {
        w->acls[i] = random_acl(arena);
    }
    publish(w);
    for (int left = (int)test_random_below(8); left > 0; left--) {
        change_world(w, arena);
        (void)mem_fail_nth(1 + test_random_below(8));
        (void)acl_index_of(w->image);
        (void)mem_fail_nth(0);
    }
    const struct acl_index *index = acl_index_of(w->image);

    CHECK_EQ(acl_index_count(index), w->count);
    for (int i = 1; i < w->count; i++) {
        CHECK(acl_compare(acl_index_at(index, i - 1), acl_index_at(index, i)) <= 0);
    }
}

static bool covers_name(const struct access_control_entry_record *acl, struct bytes name)
{
    return acl->pattern_type == ACL_PREFIXED ? bytes_starts_with(name, acl->resource_name)
                                             : bytes_equal(acl->resource_name, name) ||
                                                   bytes_equal(acl->resource_name, BYTES("*"));
}

static bool covers_caller(const struct access_control_entry_record *acl, const struct caller *c)
{
    struct bytes host = bytes_of(c->peer.host);

    return (bytes_equal(acl->principal, c->principal) ||
            bytes_equal(acl->principal, BYTES("User:*"))) &&
           (bytes_equal(acl->host, BYTES("*")) || bytes_equal(acl->host, host) ||
            (bytes_equal(acl->host, BYTES("10.0.0.0/24")) &&
             bytes_starts_with(host, BYTES("10.0.0."))));
}

static bool implies(int granted, int wanted)
{
    return (wanted == ACL_DESCRIBE && (granted == ACL_READ || granted == ACL_WRITE ||
                                       granted == ACL_DELETE || granted == ACL_ALTER)) ||
           (wanted == ACL_DESCRIBE_CONFIGS && granted == ACL_ALTER_CONFIGS);
}

static bool model_allows(const struct world *w, const struct caller *c, int operation,
                         struct bytes topic)
{
    bool has_acls = false, allowed = false;

    for (int i = 0; i < w->count; i++) {
        const struct access_control_entry_record *acl = &w->acls[i];
        bool named = acl->operation == ACL_ALL || acl->operation == operation;

        if (acl->resource_type != ACL_TOPIC || !covers_name(acl, topic)) {
            continue;
        }
        has_acls = true;
        if (covers_caller(acl, c) && acl->permission_type == ACL_DENY && named) {
            return false;
        }
        allowed = allowed || (covers_caller(acl, c) && acl->permission_type == ACL_ALLOW &&
                              (named || implies(acl->operation, operation)));
    }
    return has_acls ? allowed : c->checks == CALLER_ALLOWED_BY_DEFAULT;
}

/* Some topic is writable exactly if one of the names that ACLs mention is, or an extension of one that no ACL mentions. */
static bool model_allows_any(const struct world *w, const struct caller *c, struct arena *arena)
{
    for (int i = 0; i < w->count; i++) {
        struct bytes name = w->acls[i].resource_name;

        if (model_allows(w, c, ACL_WRITE, name) ||
            model_allows(w, c, ACL_WRITE, arena_format(arena, "%.*sz", BYTES_ARG(name)))) {
            return true;
        }
    }
    return model_allows(w, c, ACL_WRITE, BYTES("z"));
}

TEST(checks_agree_with_a_model_that_looks_at_every_acl)
{
    static const struct env_address peers[] = {
        {.host = "10.0.0.1"}, {.host = "10.0.0.9"}, {.host = "10.0.1.1"}};
    int allowed = 0;

    for (int round = 0; round < ROUNDS; round++) {
        struct world w;
        struct caller c = {.principal = BYTES("User:a"),
                           .peer = peers[round % 3],
                           .checks = CALLER_DENIED_BY_DEFAULT};

        random_world(&w, arena);
        const struct acl_index *index = acl_index_of(w.image);
        CHECK_EQ(caller_allowed(&c, w.image, ACL_WRITE, ACL_TOPIC, BYTES("")) ||
                     acl_index_allows_any(index, &c, ACL_WRITE, ACL_TOPIC),
                 model_allows_any(&w, &c, arena));
        for (int i = 0; i < CHECKS; i++) {
            enum acl_operation operation = (enum acl_operation)(ACL_READ + test_random_below(9));
            struct bytes name = random_name(arena);

            c.checks = i % 2 == 0 ? CALLER_DENIED_BY_DEFAULT : CALLER_ALLOWED_BY_DEFAULT;
            bool expected = model_allows(&w, &c, (int)operation, name);
            CHECK_EQ(caller_allowed(&c, w.image, operation, ACL_TOPIC, name), expected);
            allowed += expected;
        }
        image_unref(w.image);
    }
    CHECK(allowed > ROUNDS * CHECKS / 10 && allowed < ROUNDS * CHECKS / 2);
}

static bool model_matches(const struct access_control_entry_record *f,
                          const struct access_control_entry_record *acl)
{
    bool same_name =
        f->resource_name.at == NULL || bytes_equal(f->resource_name, acl->resource_name);
    bool pattern = f->pattern_type == ACL_MATCH
                       ? f->resource_name.at == NULL || covers_name(acl, f->resource_name)
                       : same_name && (f->pattern_type == ACL_PATTERN_ANY ||
                                       f->pattern_type == acl->pattern_type);

    return pattern &&
           (f->resource_type == ACL_RESOURCE_ANY || f->resource_type == acl->resource_type) &&
           (f->principal.at == NULL || bytes_equal(f->principal, acl->principal)) &&
           (f->host.at == NULL || bytes_equal(f->host, acl->host)) &&
           (f->operation == ACL_OPERATION_ANY || f->operation == acl->operation) &&
           (f->permission_type == ACL_PERMISSION_ANY || f->permission_type == acl->permission_type);
}

static struct access_control_entry_record filter_like(struct access_control_entry_record f)
{
    uint64_t open = test_random();

    f.resource_type = (open & 1) != 0 ? ACL_RESOURCE_ANY : f.resource_type;
    f.resource_name = (open & 2) != 0 ? BYTES_NULL : f.resource_name;
    f.principal = (open & 4) != 0 ? BYTES_NULL : f.principal;
    f.host = (open & 8) != 0 ? BYTES_NULL : f.host;
    f.operation = (open & 16) != 0 ? ACL_OPERATION_ANY : f.operation;
    f.permission_type = (open & 32) != 0 ? ACL_PERMISSION_ANY : f.permission_type;
    f.pattern_type = (int8_t)(ACL_PATTERN_ANY + test_random_below(4));
    return f;
}

TEST(filters_find_what_the_model_finds)
{
    for (int round = 0; round < ROUNDS; round++) {
        struct world w;

        random_world(&w, arena);
        const struct acl_index *index = acl_index_of(w.image);
        for (int i = 0; i < w.count; i++) {
            struct access_control_entry_record filter = filter_like(w.acls[i]);
            struct acl_cursor cursor = acl_cursor_of(index, &filter);
            int left = 0;

            CHECK(acl_filter_is_valid(&filter) && acl_index_contains(index, &w.acls[i]));
            for (int k = 0; k < w.count; k++) {
                left += model_matches(&filter, &w.acls[k]);
            }
            for (int32_t at; (at = acl_cursor_next(&cursor)) >= 0; left--) {
                CHECK(model_matches(&filter, acl_index_at(index, at)));
            }
            CHECK_EQ(left, 0);
        }
        image_unref(w.image);
    }
}

TEST(without_metadata_or_memory_access_is_denied)
{
    const struct caller c = {.principal = BYTES("User:a"), .checks = CALLER_ALLOWED_BY_DEFAULT};
    struct world w = {.acls = {random_acl(arena)}, .count = 1};

    publish(&w);
    CHECK(!caller_allowed(&c, NULL, ACL_ALTER, ACL_CLUSTER, ACL_CLUSTER_NAME));
    (void)mem_fail_nth(1);
    CHECK(!caller_allowed(&c, w.image, ACL_ALTER, ACL_CLUSTER, ACL_CLUSTER_NAME));
    CHECK(caller_allowed(&c, w.image, ACL_ALTER, ACL_CLUSTER, ACL_CLUSTER_NAME));
    image_unref(w.image);
}

TEST(hosts_are_compared_as_addresses)
{
    static const struct {
        const char *range, *address;
        bool contains;
    } cases[] = {
        {"10.0.0.1", "10.0.0.1", true},
        {"10.0.0.1", "10.0.0.10", false},
        {"10.0.0.0/9", "10.127.255.255", true},
        {"10.0.0.0/9", "10.128.0.0", false},
        {"10.9.9.9/8", "10.0.0.0", true},
        {"0.0.0.0/0", "1.2.3.4", true},
        {"0.0.0.0/0", "::1", false},
        {"::/0", "1.2.3.4", false},
        {"0:0:0:0:0:0:0:1", "::1", true},
        {"fd00::/8", "fdff::2", true},
        {"fd00::/8", "fe00::", false},
        {"10.0.0.0/8", "::ffff:10.1.2.3", true},
    };
    static const char *const invalid[] = {"",          "/",           "/8",          "name",
                                          "10.0.0.1/", "10.0.0.1/33", "10.0.0.1/-1", "10.0.0.1/+8",
                                          "::/129",    "10.0.0/8"};
    struct acl_network range, address;

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK(acl_network_parse(bytes_of(cases[i].range), &range) &&
              acl_network_parse(bytes_of(cases[i].address), &address));
        CHECK_SAYS(acl_network_contains(&range, &address) == cases[i].contains, "%s %s",
                   cases[i].range, cases[i].address);
    }
    for (size_t i = 0; i < COUNT_OF(invalid); i++) {
        CHECK_SAYS(!acl_network_parse(bytes_of(invalid[i]), &range) &&
                       !acl_network_contains(&range, &range),
                   "%s", invalid[i]);
    }
}

static enum caller_checks classified(const char *settings, struct caller caller)
{
    struct config *config = NULL;

    CHECK_OK(config_new(&config));
    CHECK_OK(config_parse_properties(config, bytes_of(settings)));
    access_classify(config, &caller);
    config_free(config);
    return caller.checks;
}

#define AUTHORIZER "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n"
#define SUPERS     AUTHORIZER "super.users=User:CN=a,O=b; User:root ;;User:ANONYMOUS"
#define OPEN       AUTHORIZER "allow.everyone.if.no.acl.found=true"

TEST(settings_classify_callers_and_never_relax_a_forwarded_one)
{
    CHECK_EQ(classified("", (struct caller){.principal = BYTES_NULL}), CALLER_UNCHECKED);
    CHECK_EQ(classified(AUTHORIZER, (struct caller){.principal = BYTES_NULL}),
             CALLER_DENIED_BY_DEFAULT);
    CHECK_EQ(classified(OPEN, (struct caller){.principal = BYTES_NULL}), CALLER_ALLOWED_BY_DEFAULT);
    CHECK_EQ(classified(AUTHORIZER, CALLER_NODE), CALLER_UNCHECKED);
    CHECK_EQ(classified(SUPERS, (struct caller){.principal = BYTES_NULL}), CALLER_UNCHECKED);
    CHECK_EQ(classified(SUPERS, (struct caller){.principal = BYTES("User:CN=a,O=b")}),
             CALLER_UNCHECKED);
    CHECK_EQ(classified(SUPERS, (struct caller){.principal = BYTES("User:root")}),
             CALLER_UNCHECKED);
    CHECK_EQ(classified(SUPERS, (struct caller){.principal = BYTES("User:CN=a")}),
             CALLER_DENIED_BY_DEFAULT);
    CHECK_EQ(classified(SUPERS, CALLER_UNKNOWN), CALLER_DENIED_BY_DEFAULT);
    CHECK_EQ(classified("", (struct caller){.checks = CALLER_DENIED_BY_DEFAULT}),
             CALLER_DENIED_BY_DEFAULT);
    CHECK_EQ(classified(OPEN, (struct caller){.checks = CALLER_DENIED_BY_DEFAULT}),
             CALLER_DENIED_BY_DEFAULT);
}

TEST(a_forwarded_head_carries_the_caller_or_gives_no_rights)
{
    const struct caller sent = {.principal = BYTES("User:a"),
                                .listener = BYTES("IN"),
                                .peer = {"10.0.0.1", 4711},
                                .token_authenticated = true,
                                .checks = CALLER_ALLOWED_BY_DEFAULT};
    struct bytes head = controller_head(arena, &sent);
    struct caller got;

    CHECK(controller_head_read(head, &got));
    CHECK_BYTES_EQ(got.principal, sent.principal);
    CHECK_BYTES_EQ(got.listener, sent.listener);
    CHECK_STR_EQ(got.peer.host, sent.peer.host);
    CHECK(got.peer.port == 4711 && got.token_authenticated && !got.is_node &&
          got.checks == sent.checks);
    for (size_t len = 0; len < head.len; len++) { /* the first two are what older nodes send */
        CHECK(!controller_head_read(bytes_slice(head, 0, len), &got) && !got.is_node);
        CHECK_BYTES_EQ(got.principal, CALLER_UNKNOWN.principal);
    }
    CHECK(controller_head_read(CONTROLLER_NODE_HEAD, &got) && got.is_node);
}
