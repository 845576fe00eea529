/* tools/admin/restore_schemas.h: keeps a restore from bringing back records whose schema ids mean other schemas here. */
#pragma once

#include "tools/admin/remote_topics.h"

/* Compares this cluster's schemas with the snapshots of the clusters whose topics would be restored. It changes nothing. Returns
 * CLI_OK if the restore may begin; otherwise it has printed why not. */
int restore_check_schemas(struct cli *c, const struct list_remote_topics_response *list,
                          const struct list_remote_topics_response_topic *chosen, int32_t count);
