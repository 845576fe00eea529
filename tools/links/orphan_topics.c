/* tools/links/orphan_topics.c: collects the orphans from the partitions' leaders.
 *
 * Only the logs know that these topics were mirrors, so the name of their link is unknown.
 */
#include "tools/links/orphan_topics.h"

enum err orphan_topics_list(struct cli *c, struct string_array *out)
{
    const struct describe_links_request rq = {.list_orphans = true};
    struct metadata_response m;
    enum err first_error = OK;

    *out = (struct string_array){0};
    TRY(client_metadata(c->client, c->arena, NULL, 0, &m));
    const struct string_array room = string_array_new(c->arena, m.topics.len);

    out->at = room.at;
    for (int32_t i = 0; i < m.brokers.len; i++) {
        struct describe_links_response rs;
        struct client_call call = {.broker = m.brokers.at[i].node_id,
                                   .api = API_DESCRIBE_LINKS,
                                   .request = &rq,
                                   .response = &rs};
        const enum err e = client_do(c->client, &call, c->arena);

        first_error = first_error == OK ? e : first_error;
        for (int32_t k = 0; e == OK && k < rs.orphans.len && out->len < room.len; k++) {
            if (!link_names_contain(*out, rs.orphans.at[k])) {
                out->at[out->len++] = rs.orphans.at[k];
            }
        }
    }
    return first_error;
}

void orphan_topics_plan_release(struct cli *c, struct alter_mirrors_request *out)
{
    struct describe_links_response rs;
    struct string_array orphans = {0};

    if (link_query(c, c->arena, c->arguments[0], false, &rs) == OK && rs.may_have_orphans &&
        (c->argument_count > 1 || rs.links.len != 1 || rs.links.at[0].ended) &&
        orphan_topics_list(c, &orphans) != OK) {
        cli_note(c,
                 "warning: a broker does not respond, so topics that have lost their link may stay "
                 "read-only; see 'weir cluster health'");
    }
    *out = link_mirrors_request(c, "release");
    out->topics = alter_mirrors_request_topics_new(c->arena, orphans.len);
    out->topics.len = 0;
    for (int32_t i = 0; i < orphans.len && !c->arena->exhausted; i++) {
        if (link_command_covers(c, orphans.at[i])) {
            out->topics.at[out->topics.len++].name = orphans.at[i];
            cli_note(c, "%.*s has lost its link, and lacks whatever its source has received since",
                     BYTES_ARG(orphans.at[i]));
        }
    }
}
