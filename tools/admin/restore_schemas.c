/* tools/admin/restore_schemas.c: looks for conflicts of schemas before a restore changes anything.
 *
 * Topics that this cluster has already are not checked, so a command that was overridden once can be repeated.
 */
#include "tools/admin/restore_schemas.h"

#include "schema/restore_remote_snapshot.h"

static int check_cluster(struct cli *c, struct bytes cluster)
{
    struct restore_remote_snapshot_request request = {
        .cluster = cluster, .skips_acls = true, .validate_only = true};
    struct restore_remote_snapshot_response response;
    int exit = remote_call(c, API_RESTORE_REMOTE_SNAPSHOT, &request, &response);

    if (exit == CLI_OK && response.error_code != KAFKA_NONE) {
        return cli_fail_kafka(c, BYTES("checking the old cluster's schemas"), response.error_code,
                              response.error_message);
    }
    for (int32_t i = 0; exit == CLI_OK && i < response.kinds.len; i++) {
        if (bytes_equal(response.kinds.at[i].name, BYTES("schemas")) &&
            response.kinds.at[i].refusal.at != NULL) {
            if (bytes_starts_with(response.kinds.at[i].refusal, BYTES("An id is reserved"))) {
                return cli_fail(c, CLI_REFUSED, "nothing was restored: %.*s",
                                BYTES_ARG(response.kinds.at[i].refusal));
            }
            exit = cli_fail(c, CLI_REFUSED,
                            "nothing was restored: this cluster has other schemas under the ids or "
                            "versions of cluster %.*s, so records could be decoded with the wrong "
                            "schema\n  restore into a cluster without those schemas; if the topics "
                            "do not use this registry, add --accept-schema-conflicts",
                            BYTES_ARG(cluster));
        }
    }
    return exit;
}

int restore_check_schemas(struct cli *c, const struct list_remote_topics_response *list,
                          const struct list_remote_topics_response_topic *chosen, int32_t count)
{
    int exit = CLI_OK;

    for (int32_t k = 0; k < list->clusters.len && exit == CLI_OK; k++) {
        bool is_used = false;

        for (int32_t i = 0; i < count; i++) {
            is_used = is_used || (bytes_equal(chosen[i].cluster, list->clusters.at[k].name) &&
                                  !bytes_equal(chosen[i].state, BYTES("restored")) &&
                                  !bytes_equal(chosen[i].state, BYTES("read-only")) &&
                                  !bytes_equal(chosen[i].state, BYTES("local")));
        }
        if (is_used && !cli_has(c, CLI_OPT_ACCEPT_SCHEMA_CONFLICTS)) {
            exit = check_cluster(c, list->clusters.at[k].name);
        }
    }
    return exit;
}
