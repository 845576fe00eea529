/* tools/api/api_subjects.c: describes the subjects of the schema registry.
 *
 * The list requests all names, and details only for its page. The level and the mode are requested only if the user may read them,
 * because every denial is written to the audit trail.
 */
#include "tools/api/api_internal.h"

#include "base/sort.h"
#include "protocol/acl.h"
#include "protocol/registry/client/registry_version.h"
#include "schema/describe_permissions.h"
#include "tools/records/json_file.h"
#include "tools/registry/registry_client.h"

#include <stdlib.h>

enum { PAGE_SUBJECTS_MAX = 200, SCRATCH_BYTES_MAX = 64 << 20 };

struct subjects {
    struct cli *cli;
    struct registry_client *registry;
    struct arena scratch; /* reset for each subject */
    struct bytes *names;
    int32_t count;
    bool is_list;
};

/* ---- names ---- */

static struct bytes without_context(struct bytes subject)
{
    return bytes_slice(subject, registry_context_of(subject).len, subject.len);
}

/* Returns TOPIC for a subject named TOPIC-key or TOPIC-value in the default context, and null for other subjects. */
static struct bytes topic_of(struct bytes subject)
{
    const uint8_t *dash = memrchr(subject.at, '-', subject.len);
    size_t len = dash == NULL ? 0 : (size_t)(dash - subject.at);
    struct bytes suffix = bytes_slice(subject, len, subject.len);

    return len > 0 && without_context(subject).len == subject.len &&
                   (bytes_equal(suffix, BYTES("-key")) || bytes_equal(suffix, BYTES("-value")))
               ? (struct bytes){subject.at, len}
               : BYTES_NULL;
}

/* Returns the topic name whose ACLs apply to the subject. */
static struct bytes resource_of(struct bytes subject)
{
    return topic_of(subject).at != NULL ? topic_of(subject) : subject;
}

/* Whether the subject is TOPIC-key, TOPIC-value or TOPIC-RECORD, in any context. RECORD is a type name without a hyphen. */
static bool belongs_to(struct bytes subject, struct bytes topic)
{
    struct bytes name = without_context(subject), rest = bytes_slice(name, topic.len, name.len);

    return bytes_starts_with(name, topic) && bytes_starts_with(rest, BYTES("-")) &&
           bytes_find(bytes_slice(rest, 1, rest.len), '-') < 0;
}

/* ---- rows ---- */

static int ask_about(struct subjects *s, struct bytes subject, const char *before,
                     const char *after, struct registry_call *call)
{
    *call = (struct registry_call){.method = "GET",
                                   .target = registry_target(&s->scratch, before, subject, after)};
    enum err e = registry_send(s->registry, &s->scratch, call);
    if (e != OK) {
        return registry_fail_err(s->registry, e);
    }
    if (call->status == REGISTRY_NOT_FOUND &&
        s->is_list) { /* the subject was deleted after the listing */
        call->json = NULL;
        return CLI_OK;
    }
    return call->status == REGISTRY_OK ? CLI_OK : registry_fail_reply(s->registry, call, subject);
}

static void print_row(const struct subjects *s, struct bytes subject,
                      const struct registry_call calls[4])
{
    const struct json_node *versions = calls[0].json, *latest = calls[1].json;
    struct bytes format = json_tree_string(json_tree_get(latest, "schemaType"));
    struct json_out o = json_file(cli_out(s->cli));
    int64_t number = 0;

    json_out_open(&o, NULL, '{');
    json_out_string_member(&o, "subject", subject);
    json_out_nullable_member(&o, "topic", topic_of(subject));
    json_out_nullable_member(&o, "resource", resource_of(subject));
    json_out_nullable_member(&o, "format", format.at == NULL ? BYTES("AVRO") : format);
    json_out_nullable_member(&o, "compatibility",
                             json_tree_string(json_tree_get(calls[2].json, "compatibilityLevel")));
    json_out_nullable_member(&o, "mode", json_tree_string(json_tree_get(calls[3].json, "mode")));
    (void)json_tree_to_i64(json_tree_get(latest, "id"), &number);
    json_out_int_member(&o, "id", number);
    json_out_int_member(&o, "version_count", versions->count);
    if (!s->is_list && versions->count > 0) {
        json_out_open(&o, "versions", '[');
        for (int32_t i = 0; i < versions->count; i++) {
            (void)json_tree_to_i64(&versions->items[i], &number);
            json_out_int_member(&o, NULL, number);
        }
        json_out_close(&o, ']');
    }
    json_out_close(&o, '}');
    json_out_text(&o, "\n");
}

static int describe(struct subjects *s, struct bytes subject, bool may_read_settings)
{
    static const char *const targets[][2] = {{"/subjects/", "/versions"},
                                             {"/subjects/", "/versions/latest"},
                                             {"/config/", "?defaultToGlobal=true"},
                                             {"/mode/", "?defaultToGlobal=true"}};
    struct registry_call calls[COUNT_OF(targets)] = {0};

    arena_reset(&s->scratch);
    for (size_t i = 0; i < (may_read_settings ? COUNT_OF(targets) : 2); i++) {
        CLI_TRY(ask_about(s, subject, targets[i][0], targets[i][1], &calls[i]));
    }
    if (calls[0].json != NULL && calls[0].json->kind == JSON_KIND_ARRAY && calls[1].json != NULL) {
        print_row(s, subject, calls);
    }
    return CLI_OK;
}

static int describe_all(struct subjects *s)
{
    struct describe_permissions_request rq = {
        .resources = describe_permissions_request_resources_new(s->cli->arena, s->count)};
    struct describe_permissions_response rs;
    struct client_call call = {.broker = CLIENT_ANY_BROKER,
                               .api = API_DESCRIBE_PERMISSIONS,
                               .request = &rq,
                               .response = &rs};
    int exit = CLI_OK;

    for (int32_t i = 0; i < rq.resources.len; i++) {
        rq.resources.at[i].resource_type = ACL_TOPIC;
        rq.resources.at[i].name = resource_of(s->names[i]);
    }
    enum err e = client_do(s->cli->client, &call, s->cli->arena);
    if (e != OK || rs.operations.len != s->count) {
        return cli_fail_err(s->cli, e == OK ? ERR_MALFORMED : e, "describe the permissions");
    }
    arena_init(&s->scratch, SCRATCH_BYTES_MAX);
    for (int32_t i = 0; exit == CLI_OK && i < s->count; i++) {
        exit = describe(s, s->names[i],
                        ((uint32_t)rs.operations.at[i] & acl_bit(ACL_DESCRIBE_CONFIGS)) != 0);
    }
    arena_deinit(&s->scratch);
    return exit;
}

/* ---- routes ---- */

static int descending(const void *a, const void *b)
{
    return bytes_compare(*(const struct bytes *)b, *(const struct bytes *)a);
}

static int choose_page(struct subjects *s, struct cli_page *page, struct bytes topic)
{
    struct registry_call call = {.method = "GET", .target = BYTES("/subjects?subjectPrefix=:*:")};
    bool descends = bytes_equal(page->sort, BYTES("-subject"));
    int32_t total = 0;

    if (page->sort.len > 0 && !descends && !bytes_equal(page->sort, BYTES("subject"))) {
        return cli_fail(s->cli, CLI_USAGE, "sort: subjects can be sorted only by subject");
    }
    CLI_TRY(registry_ask(s->registry, s->cli->arena, &call, BYTES("list the subjects")));
    s->names = ARENA_ARRAY(s->cli->arena, struct bytes, call.json->count);
    if (s->names == NULL || call.json->kind != JSON_KIND_ARRAY) {
        return cli_fail(s->cli, CLI_REFUSED, "cannot read the list of subjects");
    }
    for (int32_t i = 0; i < call.json->count; i++) {
        struct bytes name = json_tree_string(&call.json->items[i]);

        if (name.at != NULL && cli_text_contains(name, page->search) &&
            (topic.at == NULL || belongs_to(name, topic))) {
            s->names[total++] = name;
        }
    }
    qsort(s->names, (size_t)total, sizeof(*s->names), descends ? descending : sort_compare_bytes);
    page->limit = MIN(page->limit, PAGE_SUBJECTS_MAX);
    struct cli_page_range range = cli_page_cut(page, total);
    s->names += range.first;
    s->count = range.count;
    return CLI_OK;
}

int api_subject_list(struct api_request *r)
{
    struct subjects s = {.cli = &r->cli, .is_list = true};
    int exit = registry_connect(s.cli, &s.registry);

    exit =
        exit == CLI_OK ? choose_page(&s, &r->page, api_parameter(&r->parameters, "topic")) : exit;
    exit = exit == CLI_OK ? describe_all(&s) : exit;
    registry_close(s.registry);
    return exit;
}

int api_subject(struct api_request *r)
{
    struct subjects s = {.cli = &r->cli, .names = r->cli.arguments, .count = 1};
    int exit = registry_connect(s.cli, &s.registry);

    exit = exit == CLI_OK ? describe_all(&s) : exit;
    registry_close(s.registry);
    return exit;
}
