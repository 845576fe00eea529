/* tools/commands/cmd_remote_list.c: `weir remote list`.
 *
 * The broker reads only one manifest for each topic, so the list has no offsets or sizes.
 */
#include "tools/cli/cli_internal.h"

#include "tools/admin/cluster.h"
#include "tools/admin/remote_topics.h"
#include "tools/cli/cli_pattern.h"

int command_remote_list(struct cli *c)
{
    static const struct cli_column columns[] = {
        {"TOPIC", "topic", CLI_TEXT},     {"PARTITIONS", "partitions", CLI_NUMBER},
        {"STATE", "state", CLI_TEXT},     {"UPDATED", "updated_ms", CLI_TIME},
        {"CLUSTER", "cluster", CLI_TEXT}, {"FOLDER", "folder", CLI_TEXT},
    };
    struct list_remote_topics_response list;

    CLI_TRY(cli_connect(c));
    CLI_TRY(remote_topics_load(c, (struct string_array){NULL, -1}, &list));
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    for (int32_t i = 0; i < list.topics.len; i++) {
        const struct list_remote_topics_response_topic *topic = &list.topics.at[i];

        if (cli_arguments_match(c, topic->name)) {
            cli_cell(t, topic->name);
            cli_cell_known(t, topic->partition_count);
            cli_cell(t, topic->state);
            cli_cell_known(t, topic->updated_ms);
            cli_cell(t, topic->cluster.len == 0 ? BYTES_NULL : topic->cluster);
            cli_cell(t, topic->folder);
        }
    }
    CLI_TRY(cli_table_end(t));
    if (remote_topics_report_hidden(c, &list) != CLI_OK) {
        return list.topics.len > 0 ? CLI_PARTLY : CLI_DENIED;
    }
    return CLI_OK;
}
