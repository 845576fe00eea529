/* tools/admin/remote_topics.h: lists the topics in a cluster's object store, and sends the requests that read from it.
 *
 * Results live in c->arena. Functions that return int print their errors and return an exit code.
 */
#pragma once

#include "schema/list_remote_topics.h"
#include "tools/cli/cli.h"

/* Sends a request for which the broker may need many requests to the store. */
int remote_call(struct cli *c, int16_t api, const void *request, void *response);
/* Loads all pages. With names.len -1 it lists all topics, and with 0 only the clusters. */
int remote_topics_load(struct cli *c, struct string_array names,
                       struct list_remote_topics_response *out);
/* Fails with CLI_DENIED if topics were left out. */
int remote_topics_report_hidden(struct cli *c, const struct list_remote_topics_response *list);
/* NULL if there is no such cluster. */
const struct list_remote_topics_response_cluster *
remote_cluster_find(const struct list_remote_topics_response *list, struct bytes name);
