/* tools/commands/cmd_cluster_id.c: `weir cluster id`.
 *
 * FORMAT   Without -o, prints only the id, for use in a shell's $(...).
 */
#include "tools/cli/cli_internal.h"

#include "tools/admin/cluster.h"

int command_cluster_id(struct cli *c)
{
    static const struct cli_column columns[] = {{"CLUSTER-ID", "cluster_id", CLI_TEXT}};
    struct metadata_response m = {0};

    CLI_TRY(cli_connect(c));
    CLI_TRY(cluster_topics(c, c->arena, &BYTES_NULL, 0, &m));
    if (m.cluster_id.len == 0) {
        return cli_fail(c, CLI_NOT_FOUND, "the broker has not joined a cluster yet");
    }
    c->format = cli_has(c, CLI_OPT_OUTPUT) ? c->format : CLI_NAME;
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    cli_cell(t, m.cluster_id);
    return cli_table_end(t);
}
