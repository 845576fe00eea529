/* tools/links/link_view.c: sends the requests of cluster links, and sums up their responses.
 *
 * Mirrors are sorted by name on arrival, so that commands can look up thousands of them.
 */
#include "tools/links/link_view.h"

#include "protocol/link_notes.h"
#include "schema/api_versions.h"

#include <stdlib.h>

/* The feature and its levels, as ApiVersions reports them. */
#define LEVEL_FEATURE BYTES("weir.feature.level")
enum {
    LEVEL_WITH_LINKS = 3,
    LEVEL_WITH_TRUNCATION = 5,
    LEVEL_WITH_FIRST_OFFSETS = 5,
    LEVEL_WITH_REPLAY = 8,
    LEVEL_WITH_CHECKPOINTS = 7
};

/* ---- requests ---- */

/* Sets *may_follow if the level may be reached soon: the node has not joined its cluster yet, or the cluster may
 * be about to raise its level. */
static enum err ask_level(struct cli *c, int level, bool *is_supported, bool *may_follow)
{
    struct api_versions_request rq;
    struct api_versions_response rs;
    struct client_call call = {
        .broker = CLIENT_ANY_BROKER, .api = API_API_VERSIONS, .request = &rq, .response = &rs};

    *is_supported = *may_follow = false;
    api_versions_request_init(&rq);
    rq.client_software_name = BYTES("weir");
    rq.client_software_version = BYTES("1");
    TRY(client_do(c->client, &call, c->arena));
    *may_follow = rs.supported_features.len <= 0;
    for (int32_t i = 0; i < rs.supported_features.len; i++) {
        *may_follow |= bytes_equal(rs.supported_features.at[i].name, LEVEL_FEATURE) &&
                       rs.supported_features.at[i].max_version >= level;
    }
    for (int32_t i = 0; i < rs.finalized_features.len; i++) {
        *is_supported |= bytes_equal(rs.finalized_features.at[i].name, LEVEL_FEATURE) &&
                         rs.finalized_features.at[i].max_version_level >= level;
    }
    return OK;
}

/* Inside a broker the handlers know every request, and refuse what the level does not allow. */
static enum err query_level(struct cli *c, int level, bool *is_supported, bool *may_follow)
{
    *is_supported = client_is_relayed(c->client);
    *may_follow = false;
    return *is_supported ? OK : ask_level(c, level, is_supported, may_follow);
}

enum err link_has_first_offsets(struct cli *c, bool *out)
{
    bool may_follow;

    return ask_level(c, LEVEL_WITH_FIRST_OFFSETS, out, &may_follow);
}

enum err link_can_replay(struct cli *c, bool *out)
{
    bool may_follow;

    return ask_level(c, LEVEL_WITH_REPLAY, out, &may_follow);
}

enum err link_is_supported(struct cli *c, bool *out)
{
    bool may_follow;

    return query_level(c, LEVEL_WITH_LINKS, out, &may_follow);
}

enum err link_can_truncate(struct cli *c, bool *out)
{
    bool may_follow;

    return query_level(c, LEVEL_WITH_TRUNCATION, out, &may_follow);
}

enum err link_has_checkpoints(struct cli *c, bool *out)
{
    bool may_follow;

    return query_level(c, LEVEL_WITH_CHECKPOINTS, out, &may_follow);
}

int link_connect(struct cli *c)
{
    struct client_retry retry = {0};
    bool is_supported, may_follow;
    enum err e;

    CLI_TRY(cli_connect(c));
    do {
        e = query_level(c, LEVEL_WITH_LINKS, &is_supported, &may_follow);
    } while ((e == ERR_CLOSED || (e == OK && !is_supported && may_follow)) &&
             client_retry(c->client, &retry));
    if (e == OK && !is_supported && may_follow) {
        return cli_fail(
            c, CLI_REFUSED,
            "the cluster at %.*s has not reached feature level 3, which links need\n"
            "  all its nodes must have joined and run this version; see 'weir cluster status'",
            BYTES_ARG(cli_bootstrap(c)));
    }
    if (e != OK) {
        return cli_fail_err(c, e, "the broker does not respond");
    }
    return is_supported
               ? CLI_OK
               : cli_fail(c, CLI_REFUSED,
                          "the cluster at %.*s does not support links: it is Apache Kafka, or "
                          "Weir below feature level 3\n  a link belongs to the Weir cluster that "
                          "receives the copy; upgrade all its nodes, and unset "
                          "weir.feature.level.max",
                          BYTES_ARG(cli_bootstrap(c)));
}

static int compare_mirrors(const void *a, const void *b)
{
    return bytes_compare(((const struct describe_links_response_mirror *)a)->name,
                         ((const struct describe_links_response_mirror *)b)->name);
}

enum err link_query(struct cli *c, struct arena *arena, struct bytes name, bool with_status,
                    struct describe_links_response *out)
{
    struct describe_links_request rq;
    struct client_call call = {
        .broker = CLIENT_ANY_BROKER, .api = API_DESCRIBE_LINKS, .request = &rq, .response = out};

    describe_links_request_init(&rq);
    rq.name = name;
    rq.include_status = with_status;
    TRY(client_do(c->client, &call, arena));
    for (int32_t i = 0; i < out->links.len; i++) {
        struct describe_links_response_mirrors *mirrors = &out->links.at[i].mirrors;

        if (mirrors->len > 1) {
            qsort(mirrors->at, (size_t)mirrors->len, sizeof(*mirrors->at), compare_mirrors);
        }
    }
    return OK;
}

int link_query_for_check(struct cli *c, struct describe_links_response *out)
{
    const enum err e = link_query(c, c->arena, c->arguments[0], true, out);

    if (e == OK) {
        return CLI_OK;
    }
    out->links.len = 0;
    return cli_has(c, CLI_OPT_FORCE)
               ? CLI_OK
               : cli_fail(c, CLI_NO_SERVER,
                          "cannot check whether the failover is safe: %s\n"
                          "  run the command again, or skip the checks with --force",
                          err_reason());
}

bool link_exists(struct cli *c)
{
    struct describe_links_response rs;

    return link_query(c, c->arena, c->arguments[0], false, &rs) == OK && rs.links.len == 1;
}

void link_await(struct cli *c)
{
    while (!link_exists(c) && client_settle(c->client)) {
    }
}

static int report_refusal(struct cli *c, struct bytes name, enum kafka_error error,
                          struct bytes message)
{
    if (error == KAFKA_RESOURCE_NOT_FOUND) {
        return cli_fail(c, CLI_NOT_FOUND,
                        "there is no link %.*s\n  list links with 'weir link list' on the cluster "
                        "that receives the copy",
                        BYTES_ARG(name));
    }
    if (message.len > 0 && !client_is_denial(error)) {
        return cli_fail(c, error == KAFKA_BROKER_NOT_AVAILABLE ? CLI_NO_SERVER : CLI_REFUSED,
                        "link %.*s: %.*s", BYTES_ARG(name), BYTES_ARG(message));
    }
    return cli_fail_kafka(c, arena_format(c->arena, "link %.*s", BYTES_ARG(name)), error, message);
}

int link_describe(struct cli *c, struct arena *arena, struct bytes name,
                  struct describe_links_response_link *out)
{
    struct describe_links_response rs;
    struct client_retry retry = {0};
    enum err e;

    do {
        e = link_query(c, arena, name, true, &rs);
    } while (e == ERR_CLOSED && client_retry(c->client, &retry));
    if (e != OK) {
        return cli_fail_err(c, e, "cannot describe the link");
    }
    if (rs.error_code != KAFKA_NONE || rs.links.len != 1) {
        return report_refusal(
            c, name, rs.error_code == KAFKA_NONE ? KAFKA_RESOURCE_NOT_FOUND : rs.error_code,
            rs.error_message);
    }
    *out = rs.links.at[0];
    return CLI_OK;
}

int link_request(struct cli *c, struct client_call call, const enum kafka_error *error,
                 const struct bytes *message)
{
    const struct bytes name = c->arguments[0];

    call.broker = CLIENT_ANY_BROKER;
    if (c->arena->exhausted) {
        return cli_no_memory(c);
    }
    CLI_TRY(cli_send(c, &call,
                     cli_cstr(c->arena, arena_format(c->arena, "link %.*s", BYTES_ARG(name)))));
    return *error == KAFKA_NONE ? CLI_OK : report_refusal(c, name, *error, *message);
}

int link_alter(struct cli *c, const struct alter_link_request *rq)
{
    struct alter_link_response rs = {0};

    return link_request(c,
                        (struct client_call){.api = API_ALTER_LINK, .request = rq, .response = &rs},
                        &rs.error_code, &rs.error_message);
}

struct alter_mirrors_request link_mirrors_request(struct cli *c, const char *action)
{
    struct alter_mirrors_request rq;

    alter_mirrors_request_init(&rq);
    rq.name = c->arguments[0];
    rq.action = bytes_of(action);
    if (c->argument_count > 1) {
        rq.topics = alter_mirrors_request_topics_new(c->arena, c->argument_count - 1);
    }
    for (int32_t i = 0; i < rq.topics.len; i++) {
        rq.topics.at[i].name = c->arguments[i + 1];
    }
    return rq;
}

int link_alter_mirrors(struct cli *c, const struct alter_mirrors_request *rq,
                       struct alter_mirrors_response_topics *out)
{
    struct alter_mirrors_response rs = {0};
    int exit = link_request(
        c, (struct client_call){.api = API_ALTER_MIRRORS, .request = rq, .response = &rs},
        &rs.error_code, &rs.error_message);

    *out = (struct alter_mirrors_response_topics){rs.topics.at, 0};
    CLI_TRY(exit);
    for (int32_t i = 0; i < rs.topics.len; i++) {
        const struct alter_mirrors_response_topic topic = rs.topics.at[i];

        if (topic.error_code == KAFKA_NONE) {
            out->at[out->len++] = topic;
        } else if (topic.error_message.len == 0 || client_is_denial(topic.error_code)) {
            exit = cli_fail_kafka(c, topic.name, topic.error_code, topic.error_message);
        } else {
            bool is_missing = topic.error_code == KAFKA_UNKNOWN_TOPIC_OR_PARTITION;

            exit = cli_fail(c, is_missing ? CLI_NOT_FOUND : CLI_REFUSED, "%.*s: %.*s",
                            BYTES_ARG(topic.name), BYTES_ARG(topic.error_message));
        }
    }
    return exit != CLI_OK && out->len > 0 ? CLI_PARTLY : exit;
}

/* ---- mirrors ---- */

const struct describe_links_response_mirror *
link_find_mirror(const struct describe_links_response_link *link, struct bytes topic)
{
    return link->mirrors.len <= 0
               ? NULL
               : bsearch(&(struct describe_links_response_mirror){.name = topic}, link->mirrors.at,
                         (size_t)link->mirrors.len, sizeof(*link->mirrors.at), compare_mirrors);
}

const struct describe_links_response_step *
link_find_step(const struct describe_links_response_link *link, const char *name)
{
    for (int32_t i = 0; i < link->steps.len; i++) {
        if (bytes_equal(link->steps.at[i].name, bytes_of(name))) {
            return &link->steps.at[i];
        }
    }
    return NULL;
}

bool link_names_contain(struct string_array names, struct bytes name)
{
    for (int32_t i = 0; i < names.len; i++) {
        if (bytes_equal(names.at[i], name)) {
            return true;
        }
    }
    return false;
}

bool link_skips(struct string_array skipped_steps, const char *name)
{
    return link_names_contain(skipped_steps, bytes_of(name));
}

bool link_command_covers(const struct cli *c, struct bytes topic)
{
    for (int i = 1; i < c->argument_count; i++) {
        if (bytes_equal(c->arguments[i], topic)) {
            return true;
        }
    }
    return c->argument_count == 1;
}

int link_select_mirrors(const struct cli *c, struct describe_links_response_link *link)
{
    int32_t kept = 0;

    for (int i = 1; i < c->argument_count; i++) {
        if (link_find_mirror(link, c->arguments[i]) == NULL) {
            return cli_fail(c, CLI_NOT_FOUND,
                            "link %.*s has no topic %.*s\n  list its topics with 'weir link status "
                            "%.*s'",
                            BYTES_ARG(link->name), BYTES_ARG(c->arguments[i]),
                            BYTES_ARG(link->name));
        }
    }
    for (int32_t k = 0; k < link->mirrors.len; k++) {
        if (link_command_covers(c, link->mirrors.at[k].name)) {
            link->mirrors.at[kept++] = link->mirrors.at[k];
        }
    }
    link->mirrors.len = kept;
    return CLI_OK;
}

bool link_mirror_is(const struct describe_links_response_mirror *m, const char *state)
{
    return bytes_equal(m->state, bytes_of(state));
}

bool link_mirror_has_ended(const struct describe_links_response_mirror *m)
{
    return link_mirror_is(m, "promoted") || link_mirror_is(m, "failed-over");
}

static int64_t larger(int64_t a, int64_t b)
{
    return a < 0 || b < 0 ? -1 : MAX(a, b);
}

static void add_lag(struct link_lag *total, struct link_lag more)
{
    total->records = total->records < 0 || more.records < 0
                         ? -1
                         : total->records + MIN(more.records, INT64_MAX - total->records);
    total->ms = larger(total->ms, more.ms);
    total->contact_age_ms = larger(total->contact_age_ms, more.contact_age_ms);
}

struct link_lag link_mirror_lag(const struct describe_links_response_mirror *m)
{
    struct link_lag total = {0};

    for (int32_t i = 0; i < m->partitions.len; i++) {
        const struct describe_links_response_partition *p = &m->partitions.at[i];

        add_lag(&total, (struct link_lag){p->lag_records, p->lag_ms, p->contact_age_ms});
    }
    return total;
}

struct link_lag link_total_lag(const struct describe_links_response_link *link)
{
    struct link_lag total = {0};
    bool has_mirror = false;

    for (int32_t i = 0; i < link->mirrors.len; i++) {
        if (!link_mirror_has_ended(&link->mirrors.at[i])) {
            add_lag(&total, link_mirror_lag(&link->mirrors.at[i]));
            has_mirror = true;
        }
    }
    return has_mirror ? total : (struct link_lag){-1, -1, -1};
}

struct bytes link_mirror_message(struct arena *arena,
                                 const struct describe_links_response_mirror *m)
{
    for (int32_t i = 0; m->message.len == 0 && i < m->partitions.len; i++) {
        if (m->partitions.at[i].message.len > 0) {
            return arena_format(arena, "Partition %d: %.*s", i,
                                BYTES_ARG(m->partitions.at[i].message));
        }
    }
    return m->message;
}

/* ---- cells ---- */

void link_cell_text(struct cli_table *t, struct bytes text)
{
    cli_cell(t, text.len == 0 ? BYTES_NULL : text);
}

struct bytes link_promotion_note(struct arena *arena,
                                 const struct describe_links_response_link *link)
{
    int32_t count = 0;

    for (int32_t i = 0; i < link->mirrors.len; i++) {
        count += link_mirror_is(&link->mirrors.at[i], "promoting");
    }
    return count == 0
               ? BYTES_NULL
               : arena_format(
                     arena,
                     "A promotion is waiting: %d topic%s writable when the source is reachable, "
                     "quiet and copied. To cancel it, run 'weir link resume %.*s'.",
                     count, count == 1 ? " becomes" : "s become", BYTES_ARG(link->name));
}

void link_print_notes(struct cli *c, const struct describe_links_response_link *link)
{
    bool is_promoted = link->mirrors.len > 0; /* then no group keeps a first offset */

    for (int32_t i = 0; i < link->mirrors.len; i++) {
        is_promoted &= link_mirror_is(&link->mirrors.at[i], "promoted");
    }
    (void)fflush(cli_out(c));
    for (int32_t i = 0; i < link->steps.len; i++) {
        const struct describe_links_response_step *step = &link->steps.at[i];

        if (step->failure.len > 0) {
            cli_note(c, "warning: the step '%.*s' fails. %.*s",
                     BYTES_ARG(cli_plain(c->arena, step->name)),
                     BYTES_ARG(cli_plain(c->arena, step->failure)));
        }
        for (int32_t k = 0; k < step->notes.len; k++) {
            if (!is_promoted ||
                !bytes_starts_with(step->notes.at[k], BYTES(LINK_NOTE_UNCOMMITTED))) {
                cli_note(c, "warning: %.*s", BYTES_ARG(cli_plain(c->arena, step->notes.at[k])));
            }
        }
    }
}

bool link_fails_over(const struct cli *c, const struct describe_links_response_link *link,
                     struct bytes topic)
{
    const struct describe_links_response_mirror *m = link_find_mirror(link, topic);

    return m != NULL && !link_mirror_has_ended(m) && link_command_covers(c, topic);
}
