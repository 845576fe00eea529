/* broker/tiering/store_fence.c: reads the heartbeat, and then sends the change that waits in the task.
 *
 * The change is also sent if the heartbeat is missing, or corrupt in every read, because it then shows no other owner.
 */
#include "broker/tiering/store_fence.h"

#include "broker/core/node.h"
#include "broker/tiering/cluster_files.h"

enum { READS_MAX = 3 };

static void read_heartbeat(struct task *t);

static void heartbeat_read(struct task *t)
{
    const struct store_change *change = &store_task_of(t)->fenced;
    struct cluster_heartbeat h;
    const bool is_readable =
        t->err == OK && cluster_file_read(store_task_of(t)->content, t->arena,
                                          &cluster_heartbeat_message, &h) == OK;

    if (t->err == OK && !is_readable && change->reads < READS_MAX) {
        read_heartbeat(t);
        return;
    }
    if (is_readable && h.processes.len > 0 &&
        !heartbeat_admits(&h, (int64_t)t->core->node->incarnation)) {
        store_task_fail(t, ERR_NOT_LEADER,
                        "the cluster's heartbeat was replaced, and is being checked");
    }
    if (t->err != OK && t->err != ERR_NOT_FOUND) {
        change->next(t);
    } else if (change->keys != NULL) {
        store_task_delete(t, change->keys, change->key_count, change->next);
    } else {
        store_task_put(t, change->key, change->content, change->next);
    }
}

static void read_heartbeat(struct task *t)
{
    store_task_of(t)->fenced.reads++;
    store_task_get(t, cluster_heartbeat_key(t->arena, cluster_own_name(t->core->image, t->arena)),
                   heartbeat_read);
}

void store_fence_put(struct task *t, struct bytes key, struct bytes content, task_step *next)
{
    store_task_of(t)->fenced = (struct store_change){.key = key, .content = content, .next = next};
    read_heartbeat(t);
}

void store_fence_delete(struct task *t, const struct bytes *keys, uint32_t count, task_step *next)
{
    store_task_of(t)->fenced =
        (struct store_change){.keys = keys, .key_count = count, .next = next};
    read_heartbeat(t);
}
