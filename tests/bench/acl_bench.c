/* tests/bench/acl_bench.c: `weir_acl_bench`: the time of one access check with 10,000 ACLs, and of rebuilding their index.
 *
 * Every check asks for another principal and topic, in random order, so that the caches hold no more than they would in a broker.
 * The best of several rounds is printed, because other processes only ever add time.
 */
#include "base/env_linux.h"
#include "broker/image/image_edit.h"
#include "broker/security/acl_index.h"
#include "broker/security/authorizer.h"

#include <stdio.h>

enum { ACLS = 10000, ROUNDS = 200, ARENA_BYTES = 64 << 20, STRIDE = 7919 };

struct shape {
    const char *name;
    int topics, principals; /* distinct values among the ACLs */
    enum acl_pattern pattern;
    const char *host;
};

static const struct shape shapes[] = {
    {"a topic each, 1,000 users", ACLS, 1000, ACL_LITERAL, "*"},
    {"a prefix each, 1,000 users", ACLS, 1000, ACL_PREFIXED, "*"},
    {"a topic each, one user", ACLS, 1, ACL_LITERAL, "*"},
    {"one topic, a user each", 1, ACLS, ACL_LITERAL, "*"},
    {"a topic each, with a CIDR range", ACLS, 1000, ACL_LITERAL, "10.1.0.0/16"},
};

struct question {
    struct bytes principal, topic;
};

static const struct image *image_of(const struct shape *s, struct question *questions,
                                    struct arena *arena)
{
    const struct image *image = NULL;
    struct image_edit *e = NULL;

    if (image_edit_new(NULL, &e) != OK) {
        return NULL;
    }
    for (int i = 0; i < ACLS; i++) {
        int n = i * STRIDE % ACLS, topic = n % s->topics;
        struct access_control_entry_record acl = {
            .resource_type = ACL_TOPIC,
            .resource_name = arena_format(arena, "team-%d.orders.%d.", topic % 97, topic),
            .pattern_type = (int8_t)s->pattern,
            .principal = arena_format(arena, "User:service-%d", n % s->principals),
            .host = bytes_of(s->host),
            .operation = ACL_WRITE,
            .permission_type = ACL_ALLOW};

        memcpy(acl.id.at, &n, sizeof(n));
        image_edit_record_put(e, RECORDS_ACL, &acl);
        questions[i] = (struct question){acl.principal,
                                         arena_format(arena, "%.*s%s", BYTES_ARG(acl.resource_name),
                                                      s->pattern == ACL_PREFIXED ? "events" : "")};
    }
    return image_edit_finish(e, 1, &image) == OK ? image : NULL;
}

static bool measure(struct env *env, const struct shape *s, struct arena *arena)
{
    struct question *questions = ARENA_ARRAY(arena, struct question, ACLS);
    const struct image *image = questions == NULL ? NULL : image_of(s, questions, arena);
    struct caller caller = {.peer = {"10.1.2.3", 1}, .checks = CALLER_DENIED_BY_DEFAULT};
    uint64_t best_us = UINT64_MAX, begin_us = env_now_us(env);
    int allowed = 0;

    if (image == NULL || acl_index_of(image) == NULL) {
        return false;
    }
    uint64_t build_us = env_now_us(env) - begin_us;
    for (int round = 0; round < ROUNDS; round++) {
        begin_us = env_now_us(env);
        for (int i = 0; i < ACLS; i++) {
            caller.principal = questions[i].principal;
            allowed += caller_allowed(&caller, image, ACL_WRITE, ACL_TOPIC, questions[i].topic);
        }
        uint64_t us = env_now_us(env) - begin_us;
        best_us = MIN(best_us, us);
    }
    printf("%-34s %4" PRIu64 " ns per check   %5.1f ms to build the index\n", s->name,
           best_us * 1000 / ACLS, (double)build_us / 1000);
    image_unref(image);
    return allowed == ROUNDS * ACLS;
}

int main(void)
{
    struct env *env = NULL;
    struct arena arena;
    bool good = env_linux_new(&env) == OK;

    arena_init(&arena, ARENA_BYTES);
    for (size_t i = 0; good && i < COUNT_OF(shapes); i++) {
        good = measure(env, &shapes[i], &arena);
    }
    arena_deinit(&arena);
    return good ? 0 : 1;
}
