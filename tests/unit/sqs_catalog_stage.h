/* tests/unit/sqs_catalog_stage.h: serves SQS operations on a simulated node, without HTTP.
 *
 * In the JSON of requests and expected responses, ' stands for a quote, and ` for an escaped quote inside a string.
 */
#pragma once

#include "broker/image/sqs_catalog.h"
#include "broker/security/authorizer.h"
#include "broker/sqs/sqs_operations.h"
#include "schema/create_acls.h"
#include "tests/sim/link_stage.h"

#define QUEUE_ARN "arn:aws:sqs:eu-west-1:123456789012:"
#define QUEUE_URL "http://weir/123456789012/"
#define WITH_AUTHORIZER \
    "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

struct catalog_client {
    struct trio *trio;
    int node;
    const char *principal; /* NULL: anonymous */
};

struct catalog_call {
    struct sqs_call call;
    int node;
    bool ended;
    enum sqs_error error;
    struct bytes response;
};

static inline struct bytes catalog_json(struct arena *arena, struct bytes text)
{
    uint8_t *json = arena_alloc(arena, 2 * text.len + 1);
    size_t len = 0;

    CHECK(json != NULL);
    for (size_t i = 0; i < text.len; i++) {
        if (text.at[i] == '`') {
            json[len++] = '\\';
        }
        json[len++] = text.at[i] == '`' || text.at[i] == '\'' ? '"' : text.at[i];
    }
    return (struct bytes){json, len};
}

static inline void catalog_responded(struct sqs_call *call, enum sqs_error error)
{
    struct catalog_call *c = CONTAINER_OF(call, struct catalog_call, call);

    CHECK(!c->ended);
    c->ended = true;
    c->error = error;
    c->response = arena_copy(call->arena, buf_view(&call->out));
}

/* The request stays in the test's arena. */
static inline void catalog_keep_request(struct sqs_call *call)
{
    (void)call;
}

static inline struct catalog_call *catalog_start(struct catalog_client client, const char *action,
                                                 struct bytes body)
{
    struct trio *t = client.trio;
    struct catalog_call *c = ARENA_NEW(t->arena, struct catalog_call);
    struct core *core = trio_enter(t, client.node, TRIO_CORES - 1);

    c->node = client.node;
    c->call = (struct sqs_call){.core = core, .arena = t->arena, .protocol = SQS_PROTOCOL_JSON};
    sqs_call_init(&c->call);
    c->call.caller.principal = client.principal == NULL ? BYTES_NULL : bytes_of(client.principal);
    access_classify(core->config, &c->call.caller);
    c->call.region = BYTES("eu-west-1");
    c->call.account = BYTES("123456789012");
    c->call.base_url = BYTES("http://weir");
    c->call.action = bytes_of(action);
    c->call.body = catalog_json(t->arena, body);
    c->call.respond = catalog_responded;
    c->call.forget_request = catalog_keep_request;
    sqs_serve(&c->call);
    trio_leave(core);
    return c;
}

static inline void catalog_release(struct trio *t, struct catalog_call *c)
{
    struct core *core = trio_enter(t, c->node, TRIO_CORES - 1);

    sqs_call_deinit(&c->call);
    trio_leave(core);
}

static inline struct catalog_call *catalog_wait(struct trio *t, struct catalog_call *c)
{
    CHECK(c->ended || sim_run_until(t->sim, trio_is_true, &c->ended, TRIO_PATIENCE_US));
    catalog_release(t, c);
    return c;
}

/* Checks the error, and that the response contains `part`. Returns the response. */
static inline struct bytes catalog_expect(struct catalog_client client, const char *action,
                                          struct bytes body, enum sqs_error error, const char *part)
{
    struct catalog_call *c = catalog_wait(client.trio, catalog_start(client, action, body));
    struct bytes wanted = catalog_json(client.trio->arena, bytes_of(part));

    CHECK_SAYS(c->error == error && text_has(c->response, (const char *)wanted.at),
               "%s %.*s: expected error %d and %s, got %.*s", action, BYTES_ARG(body), error, part,
               BYTES_ARG(c->response));
    return c->response;
}

#define SQS_WORKS(client_, action_, body_, part_) \
    catalog_expect((client_), (action_), BYTES(body_), SQS_OK, (part_))
#define SQS_FAILS(client_, action_, body_, error_, part_) \
    catalog_expect((client_), (action_), BYTES(body_), (error_), (part_))

static inline void catalog_allow(struct trio *t, const char *principal,
                                 enum acl_operation operation, enum acl_resource type,
                                 const char *name)
{
    struct create_acls_request_creation acl = {.resource_type = (int8_t)type,
                                               .resource_name = bytes_of(name),
                                               .resource_pattern_type = ACL_LITERAL,
                                               .principal = bytes_of(principal),
                                               .host = ACL_WILDCARD,
                                               .operation = (int8_t)operation,
                                               .permission_type = ACL_ALLOW};
    struct create_acls_response out;

    link_call(t, NULL, API_CREATE_ACLS, &(struct create_acls_request){.creations = {&acl, 1}},
              &out);
    CHECK_EQ(out.results.at[0].error_code, KAFKA_NONE);
    stage_run_ms(t, 100);
}

/* Counts the audit records that contain both texts. */
static inline int catalog_audited(struct trio *t, const char *part, const char *other)
{
    enum { RECORDS_MAX = 256 };
    struct bytes *records = ARENA_ARRAY(t->arena, struct bytes, RECORDS_MAX);
    int count = 0;

    for (int i = trio_read(t, 0, BYTES("__audit_log"), records, RECORDS_MAX) - 1; i >= 0; i--) {
        count += text_has(records[i], part) && text_has(records[i], other);
    }
    return count;
}
