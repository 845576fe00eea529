/* broker/controller/folder_deletion_wait.c: polls the core's image.
 *
 * The pending folders are matched with the topics once. A deletion never becomes pending again, so a poll looks only at those left.
 */
#include "broker/controller/folder_deletion_wait.h"

#include "base/array.h"
#include "base/sort.h"
#include "broker/calls/task.h"
#include "broker/config/config.h"
#include "broker/image/remote_folders.h"
#include "schema/alter_remote_folders.h"
#include "schema/apis.h"
#include "schema/describe_remote_logs.h"

#include <stdlib.h>

enum { POLL_US = 10 * US_PER_MS, ASK_AGAIN_US = 200 * US_PER_MS };

struct pending_folder {
    struct uuid topic_id;
    int64_t generation;
    struct awaited_deletion *deletion;
};

struct deletion_wait {
    struct task task;
    struct request *rq;
    ARRAY_OF(struct pending_folder) folders;
    void (*done)(void *context);
    void *context;
    int32_t storeless_up_to; /* the brokers with an id up to this one have no store */
    int32_t asked;
    struct describe_remote_logs_response described;
    struct alter_remote_folders_response altered;
};

static int compare_topics(const void *a, const void *b)
{
    return bytes_compare((*(struct awaited_deletion *const *)a)->topic,
                         (*(struct awaited_deletion *const *)b)->topic);
}

static void find_folders(struct deletion_wait *w, struct awaited_deletion *deletions, int32_t count)
{
    const struct image *image = w->rq->core->image;
    struct awaited_deletion **sorted = ARENA_ARRAY(w->rq->arena, struct awaited_deletion *, count);
    int32_t len = 0;

    for (int32_t i = 0; sorted != NULL && i < count; i++) {
        sorted[len] = &deletions[i];
        len += deletions[i].topic.at != NULL;
    }
    if (len == 0) {
        return;
    }
    qsort(sorted, (size_t)len, sizeof(struct awaited_deletion *), compare_topics);
    for (int32_t i = 0; i < image_record_count(image, RECORDS_REMOTE_FOLDER); i++) {
        const struct remote_folder_record *r = image_record_at(image, RECORDS_REMOTE_FOLDER, i);
        const int32_t at =
            remote_folder_awaits_store(image, r)
                ? LOWER_BOUND(k, len, bytes_compare(sorted[k]->topic, r->topic_name) < 0)
                : len;

        if (at < len && bytes_equal(sorted[at]->topic, r->topic_name)) {
            const struct pending_folder folder = {r->topic_id, r->generation, sorted[at]};

            (void)ARRAY_APPEND(w->rq->arena, w->folders.at, w->folders.len, w->folders.capacity,
                               folder);
        }
    }
}

static void cancel(struct request *rq)
{
    task_deinit(&((struct deletion_wait *)rq->handler_state)->task);
}

static void check(struct task *t)
{
    struct deletion_wait *w = CONTAINER_OF(t, struct deletion_wait, task);
    const struct image *image = t->core->image;
    struct request *rq = w->rq;

    while (w->folders.len > 0 &&
           !remote_deletion_is_pending(image, w->folders.at[w->folders.len - 1].topic_id)) {
        w->folders.len--;
    }
    if (w->folders.len > 0 && task_retry(t, POLL_US, check)) {
        return;
    }
    for (int32_t i = 0; i < w->folders.len; i++) {
        w->folders.at[i].deletion->is_pending |=
            remote_deletion_is_pending(image, w->folders.at[i].topic_id);
    }
    task_deinit(t);
    rq->sent = NULL;
    rq->handler_state = NULL;
    w->done(w->context);
    request_release(rq);
}

/* ---- a store that the operator has given up ---- */

static task_step ask_broker, broker_responded;

/* If this fails, the deletions stay pending. */
static void give_up_store(struct deletion_wait *w)
{
    const struct alter_remote_folders_request request = {
        .deletions = alter_remote_folders_request_deletions_new(w->rq->arena, w->folders.len)};

    for (int32_t i = 0; i < request.deletions.len; i++) {
        request.deletions.at[i].topic_id = w->folders.at[i].topic_id;
        request.deletions.at[i].generation = w->folders.at[i].generation;
    }
    task_call(&w->task,
              (struct task_call){.to = task_controller(),
                                 .api = API_ALTER_REMOTE_FOLDERS,
                                 .in = &request,
                                 .out = &w->altered},
              check);
}

static void ask_broker(struct task *t)
{
    struct deletion_wait *w = CONTAINER_OF(t, struct deletion_wait, task);
    const struct describe_remote_logs_request request = {.topics.len = 0};

    for (int32_t i = 0; i < image_broker_count(t->core->image); i++) {
        const struct image_broker *b = image_broker_at(t->core->image, i);

        if (b->id > w->storeless_up_to && !b->only_controls) {
            w->asked = b->id;
            task_call(t,
                      (struct task_call){.to = task_node(b->id),
                                         .api = API_DESCRIBE_REMOTE_LOGS,
                                         .in = &request,
                                         .out = &w->described},
                      broker_responded);
            return;
        }
    }
    give_up_store(w);
}

static void broker_responded(struct task *t)
{
    struct deletion_wait *w = CONTAINER_OF(t, struct deletion_wait, task);

    if (t->err == OK && !w->described.has_store) {
        w->storeless_up_to = w->asked;
        ask_broker(t);
    } else if (t->err == OK || !task_retry(t, ASK_AGAIN_US, ask_broker)) {
        check(t);
    }
}

void folder_deletion_wait(struct request *rq, struct awaited_deletion *deletions, int32_t count,
                          void (*done)(void *context), void *context)
{
    struct deletion_wait *w = ARENA_NEW(rq->arena, struct deletion_wait);

    if (w == NULL || rq->arena->exhausted) {
        return;
    }
    *w = (struct deletion_wait){.rq = rq, .done = done, .context = context, .storeless_up_to = -1};
    find_folders(w, deletions, count);
    task_init_in(&w->task, rq->core, rq->arena);
    task_set_timeout(&w->task, FOLDER_DELETION_WAIT_US);
    rq->handler_state = w;
    rq->sent = cancel;
    request_hold(rq);
    if (w->folders.len > 0 &&
        bytes_trim(config_text(rq->core->config, CONFIG_WEIR_REMOTE_URL)).len == 0) {
        ask_broker(&w->task);
    } else {
        check(&w->task);
    }
}
