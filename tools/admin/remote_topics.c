/* tools/admin/remote_topics.c: joins the pages of ListRemoteTopics.
 *
 * These requests get a long timeout, because the broker's time for one grows with the number of partitions and objects.
 */
#include "tools/admin/remote_topics.h"

#include "base/array.h"

enum { STORE_WAIT_MS = 10 * 60 * 1000 };

int remote_call(struct cli *c, int16_t api, const void *request, void *response)
{
    struct client_call call = {.broker = CLIENT_ANY_BROKER,
                               .api = api,
                               .request = request,
                               .response = response,
                               .wait_ms = STORE_WAIT_MS,
                               .changes_nothing = api == API_LIST_REMOTE_TOPICS};
    enum err e = client_do(c->client, &call, c->arena);

    if (e != OK && client_was_dropped(c->client)) {
        return cli_fail(c, CLI_NO_SERVER,
                        "the broker closed the connection; it has stopped, or it is not a Weir "
                        "with tiered storage");
    }
    return e == OK ? CLI_OK : cli_fail_err(c, e, "reading the object store");
}

int remote_topics_load(struct cli *c, struct string_array names,
                       struct list_remote_topics_response *out)
{
    struct list_remote_topics_request request = {.names = names, .after = BYTES("")};
    struct list_remote_topics_response_topics all = {NULL, 0};
    int32_t room = 0, hidden_count = 0;

    do {

        CLI_TRY(remote_call(c, API_LIST_REMOTE_TOPICS, &request, out));
        CLI_TRY(cli_check_kafka(c, BYTES("object store"), out->error_code, out->error_message));
        for (int32_t i = 0; i < out->topics.len; i++) {
            (void)ARRAY_APPEND(c->arena, all.at, all.len, room, out->topics.at[i]);
        }
        hidden_count += out->hidden_count;
        request.after = out->next;
    } while (out->next.at != NULL && !c->arena->exhausted);
    out->topics = all;
    out->hidden_count = hidden_count;
    return c->arena->exhausted ? cli_fail(c, CLI_REFUSED, "out of memory for the list of topics")
                               : CLI_OK;
}

int remote_topics_report_hidden(struct cli *c, const struct list_remote_topics_response *list)
{
    return list->hidden_count == 0
               ? CLI_OK
               : cli_fail(c, CLI_DENIED,
                          "%d of the store's topics are hidden, because you lack Describe on them\n"
                          "  grant it with 'weir acl add', or run this as a super user",
                          list->hidden_count);
}

const struct list_remote_topics_response_cluster *
remote_cluster_find(const struct list_remote_topics_response *list, struct bytes name)
{
    for (int32_t i = 0; i < list->clusters.len; i++) {
        if (bytes_equal(list->clusters.at[i].name, name)) {
            return &list->clusters.at[i];
        }
    }
    return NULL;
}
