/* broker/links/local_logs.c: visits the partitions that this broker leads, core by core.
 *
 * A topic that the caller may not describe is left out.
 */
#include "broker/links/local_logs.h"

#include "broker/core/collect.h"
#include "broker/partition/mirror_access.h"
#include "broker/security/access.h"
#include "schema/describe_links.h"
#include "storage/plog_discard.h"

enum { VISITS_PER_TURN = 1024 };

struct local_logs {
    struct core_collect collect;
    struct request *rq;
    const struct image_topic **topics; /* an entry becomes NULL when it is listed as an orphan */
    int32_t topic_count;
    int32_t topic, partition; /* the next one to visit on the current core */
};

static bool visit(struct core *on, struct core_collect *collect)
{
    struct local_logs *l = CONTAINER_OF(collect, struct local_logs, collect);
    struct describe_links_response *out = l->rq->out;

    for (int i = 0; i < VISITS_PER_TURN; i++) {
        if (l->topic == l->topic_count) {
            l->topic = 0;
            return false;
        }
        const struct image_topic *topic = l->topics[l->topic];

        if (topic == NULL || l->partition == topic->partition_count) {
            l->topic++;
            l->partition = 0;
            continue;
        }
        const struct partition *p = partition_find(on, &topic->id, l->partition++);

        if (p == NULL || !p->replica.role.serving || !partition_end_is_known(p)) {
            continue;
        }
        if (out->rewritten_ends.len > 0) {
            out->rewritten_ends.at[p->key.partition] = plog_rewritten_end(p->log);
        } else if (mirror_is_orphan(p)) {
            out->orphans.at[out->orphans.len++] = topic->name;
            l->topics[l->topic] = NULL;
        }
    }
    return true;
}

static void done(struct core_collect *collect)
{
    request_release(CONTAINER_OF(collect, struct local_logs, collect)->rq);
}

void local_logs_describe(struct request *rq)
{
    const struct describe_links_request *in = rq->in;
    struct describe_links_response *out = rq->out;
    const struct image_topic *named =
        in->list_orphans ? NULL : image_topic_by_name(rq->image, in->rewritten_topic);
    const int32_t count = in->list_orphans ? image_topic_count(rq->image) : named != NULL;
    const struct image_topic **topics = ARENA_ARRAY(rq->arena, const struct image_topic *, count);
    struct local_logs *l = ARENA_NEW(rq->arena, struct local_logs);

    for (int32_t i = 0; topics != NULL && i < count; i++) {
        const struct image_topic *topic = named != NULL ? named : image_topic_at(rq->image, i);

        topics[i] = access_visible(rq, ACL_DESCRIBE, ACL_TOPIC, topic->name) ? topic : NULL;
        if (named != NULL && topics[i] != NULL) {
            out->rewritten_ends = int64_array_new(rq->arena, named->partition_count);
        }
    }
    out->orphans.at = string_array_new(rq->arena, count).at;
    if (!rq->arena->exhausted) {
        *l = (struct local_logs){.collect = {.visit = visit, .done = done},
                                 .rq = rq,
                                 .topics = topics,
                                 .topic_count = count};
        request_hold(rq);
        core_collect_start(rq->core, &l->collect);
    }
}
