/* tools/links/old_nodes.c: asks the brokers for their highest feature level.
 *
 * A dedicated controller takes no clients, so its version shows only in how it refuses a forwarded request.
 */
#include "tools/links/old_nodes.h"

#include "protocol/link_notes.h"
#include "tools/admin/feature_level.h"

enum { OLD_LEVEL_MAX = 4 };

/* Version 0.2.0 refuses this action as unknown. The request changes nothing, because no link has an empty name. */
enum err link_controller_version(struct cli *c, enum controller_version *out)
{
    const struct alter_mirrors_request rq = {
        .name = BYTES(""), .action = BYTES("freeze"), .topics.len = -1};
    struct alter_mirrors_response rs;
    struct client_call call = {.broker = CLIENT_ANY_BROKER,
                               .api = API_ALTER_MIRRORS,
                               .request = &rq,
                               .response = &rs,
                               .changes_nothing = true};

    TRY(client_do(c->client, &call, c->arena));
    *out = rs.error_code == KAFKA_INVALID_REQUEST      ? CONTROLLER_OLD
           : rs.error_code == KAFKA_RESOURCE_NOT_FOUND ? CONTROLLER_NEW
                                                       : CONTROLLER_HIDDEN;
    return *out != CONTROLLER_HIDDEN || client_is_denial(rs.error_code)
               ? OK
               : client_refused(c->client, "the controller", rs.error_code, rs.error_message);
}

enum err link_upgrade_obstacle(struct cli *c, const struct describe_links_response_link *link,
                               bool *has_begun, struct bytes *why)
{
    const struct describe_links_response_step *step = link_find_step(link, "offsets");
    enum controller_version controller = CONTROLLER_HIDDEN;
    struct metadata_response m;
    bool has_new_broker = false;

    *why = step != NULL && step->succeeded_ms >= 0 ? BYTES_NULL : BYTES(LINK_UNREAD_IN_UPGRADE);
    TRY(client_metadata(c->client, c->arena, &BYTES_NULL, 0, &m));
    for (int32_t i = 0; i < m.brokers.len; i++) {
        const int32_t id = m.brokers.at[i].node_id;
        int level = -1;

        if (feature_level_of_broker(c, id, &level) == OK && level > OLD_LEVEL_MAX) {
            has_new_broker = true;
        } else {
            *why = arena_format(c->arena, level < 0 ? LINK_SILENT_BROKER : LINK_OLD_BROKER, id);
        }
    }
    if (!has_new_broker) {
        TRY(link_controller_version(c, &controller));
    }
    *has_begun = has_new_broker || controller == CONTROLLER_NEW;
    return c->arena->exhausted ? fail(ERR_NOMEM, "out of memory for the brokers' versions") : OK;
}
