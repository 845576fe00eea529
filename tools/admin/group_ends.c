/* tools/admin/group_ends.c: gets the end offsets of the partitions that groups read, and computes the lag from them.
 *
 * Many groups read the same partitions, so each partition gets a unique index (`place`) and is queried only once. If a topic is
 * deleted or a leader does not respond, the end offset and lag of its partitions stay unknown.
 */
#include "tools/admin/group_view_internal.h"

#include "base/sort.h"
#include "tools/admin/cluster.h"

#include <stdlib.h>

enum { NO_PLACE = -1 };

struct ends {
    struct cli *cli;
    enum group_ends which;
    struct metadata_response metadata; /* its topics are sorted by name */
    int32_t *first_place;              /* per topic: the index of its partition 0 */
    int32_t place_count;
    struct cluster_offset *questions; /* indexed by `place`; entries without a topic are unused */
};

/* ---- topics ---- */

/* Returns the distinct topic names of all groups, sorted. NULL if out of memory. */
static struct bytes *topic_names(struct cli *c, const struct group_view *v, int32_t *count)
{
    int32_t room = 0, len = 0;

    for (int32_t i = 0; i < v->count; i++) {
        room += group_topic_count(&v->groups[i]);
    }
    struct bytes *names = ARENA_ARRAY(c->arena, struct bytes, room);
    if (names == NULL) {
        return NULL;
    }
    for (int32_t i = 0; i < v->count; i++) {
        for (int32_t k = 0; k < v->groups[i].offset_count; k++) {
            if (group_offset_begins_topic(v->groups[i].offsets, k)) {
                names[len++] = v->groups[i].offsets[k].topic;
            }
        }
    }
    qsort(names, (size_t)len, sizeof(*names), sort_compare_bytes);
    *count = 0;
    for (int32_t i = 0; i < len; i++) {
        if (*count == 0 || !bytes_equal(names[*count - 1], names[i])) {
            names[(*count)++] = names[i];
        }
    }
    return names;
}

static int by_name(const void *a, const void *b)
{
    const struct metadata_response_topic *x = a, *y = b;

    return bytes_compare(x->name, y->name);
}

static enum err load_topics(struct ends *e, const struct bytes *names, int32_t count)
{
    struct metadata_response_topics *topics = &e->metadata.topics;
    struct arena *arena = e->cli->arena;

    if (cluster_topics(e->cli, arena, names, count, &e->metadata) != CLI_OK) {
        return fail(ERR_CLOSED, "cannot get the metadata of %d topics", count);
    }
    if (topics->len > 0) {
        qsort(topics->at, (size_t)topics->len, sizeof(*topics->at), by_name);
    }
    e->first_place = ARENA_ARRAY(arena, int32_t, topics->len);
    for (int32_t i = 0; e->first_place != NULL && i < topics->len; i++) {
        e->first_place[i] = e->place_count;
        e->place_count += MAX(topics->at[i].partitions.len, 0);
    }
    e->questions = ARENA_ARRAY(arena, struct cluster_offset, e->place_count);
    return arena->exhausted ? fail(ERR_NOMEM, "out of memory for %d topics", count) : OK;
}

static const struct metadata_response_topic *find_topic(const struct ends *e, struct bytes name)
{
    const struct metadata_response_topics *topics = &e->metadata.topics;
    struct metadata_response_topic key = {.name = name};

    return topics->len <= 0 ? NULL
                            : bsearch(&key, topics->at, (size_t)topics->len, sizeof(key), by_name);
}

/* ---- the partitions of a group ---- */

static int32_t partition_count(const struct ends *e, struct bytes topic)
{
    const struct metadata_response_topic *t = find_topic(e, topic);

    return t == NULL ? 0 : MAX(t->partitions.len, 0);
}

/* Counts the partitions of the group's topics that are missing from g->offsets. */
static int32_t count_lacking(const struct ends *e, const struct group_view_group *g)
{
    int32_t lacking = 0;

    for (int32_t i = 0, count = 0; i < g->offset_count; i++) {
        if (group_offset_begins_topic(g->offsets, i)) {
            count = partition_count(e, g->offsets[i].topic);
            lacking += count;
        }
        lacking -= g->offsets[i].partition >= 0 && g->offsets[i].partition < count;
    }
    return lacking;
}

static enum err add_whole_topics(const struct ends *e, struct group_view_group *g)
{
    int32_t room = g->offset_count + count_lacking(e, g), len = 0;

    if (room == g->offset_count) {
        return OK;
    }
    struct group_offset *all = ARENA_ARRAY(e->cli->arena, struct group_offset, room);
    if (all == NULL) {
        return fail(ERR_NOMEM, "out of memory for %d partitions", room);
    }
    for (int32_t i = 0, next = 0, count = 0; i < g->offset_count; i++) {
        const struct group_offset *o = &g->offsets[i];
        bool ends_topic = i + 1 == g->offset_count || group_offset_begins_topic(g->offsets, i + 1);

        if (group_offset_begins_topic(g->offsets, i)) {
            next = 0;
            count = partition_count(e, o->topic);
        }
        while (next < MIN(o->partition, count)) {
            all[len++] = group_offset_of(o->topic, next++);
        }
        all[len++] = *o;
        next += next == o->partition;
        while (ends_topic && next < count) {
            all[len++] = group_offset_of(o->topic, next++);
        }
    }
    ASSERT(len == room);
    g->offsets = all;
    g->offset_count = len;
    return OK;
}

/* Sets o->place and adds an end-offset query for the partition. `t` is its topic, or NULL if that is unknown. */
static void add_query(struct ends *e, const struct metadata_response_topic *t,
                      struct group_offset *o)
{
    bool exists = t != NULL && o->partition >= 0 && o->partition < t->partitions.len;

    if (!exists) {
        o->place = NO_PLACE;
        o->error = t != NULL && t->error_code != KAFKA_NONE ? t->error_code
                                                            : KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
        return;
    }
    o->place = e->first_place[t - e->metadata.topics.at] + o->partition;

    struct cluster_offset *q = &e->questions[o->place];
    if (q->topic.at == NULL) {
        *q = (struct cluster_offset){.topic = t->name,
                                     .partition = o->partition,
                                     .leader = cluster_leader(t, o->partition),
                                     .at = CLUSTER_OFFSET_END,
                                     .asks_time = e->which == GROUP_ENDS_TIME_BOUNDS,
                                     .time_of = INT64_MAX};
    }
    q->time_of = MIN(q->time_of, MAX(o->committed, 0));
}

static enum err add_group(struct ends *e, struct group_view_group *g)
{
    const struct metadata_response_topic *t = NULL;

    if (e->which != GROUP_ENDS_OWN && g->type != GROUP_SHARE) {
        TRY(add_whole_topics(e, g));
    }
    for (int32_t i = 0; i < g->offset_count; i++) {
        t = group_offset_begins_topic(g->offsets, i) ? find_topic(e, g->offsets[i].topic) : t;
        add_query(e, t, &g->offsets[i]);
    }
    return OK;
}

/* ---- end offsets ---- */

/* Compacts the sparse query array, runs the queries, and moves the results back to their original indexes. */
static enum err run_queries(struct ends *e)
{
    int32_t *places = ARENA_ARRAY(e->cli->arena, int32_t, e->place_count);
    int32_t count = 0;

    if (places == NULL) {
        return fail(ERR_NOMEM, "out of memory for %d partitions", e->place_count);
    }
    for (int32_t i = 0; i < e->place_count; i++) {
        if (e->questions[i].topic.at != NULL) {
            places[count] = i;
            e->questions[count++] = e->questions[i];
        }
    }
    (void)cluster_offsets(e->cli->client, e->cli->arena, e->questions, count, CLUSTER_READ_ALL);
    for (int32_t i = count - 1; i >= 0; i--) {
        e->questions[places[i]] = e->questions[i];
    }
    return OK;
}

static void take_end(const struct ends *e, struct group_offset *o, int64_t now_ms)
{
    const struct cluster_offset *q = &e->questions[o->place];

    o->leader = q->leader;
    /* The metadata lists this partition, so a leader that does not know it just has stale metadata. */
    o->error = q->error == KAFKA_UNKNOWN_TOPIC_OR_PARTITION ? KAFKA_LEADER_NOT_AVAILABLE
               : q->error != KAFKA_NONE                     ? q->error
                                                            : o->commit_error;
    if (o->error != KAFKA_NONE || q->offset < 0) {
        return;
    }
    o->end = q->offset;
    o->unread = MAX(o->committed, 0);
    if (o->lag < 0 && (o->committed >= 0 || (e->which != GROUP_ENDS_OWN && o->end > 0))) {
        o->lag = MAX(0, o->end - o->unread);
    }
    if (q->asks_time && o->lag >= 0) {
        o->lag_time_ms = o->lag == 0        ? 0
                         : q->timestamp < 0 ? INT64_MAX
                                            : MAX(0, now_ms - q->timestamp);
    }
}

enum err group_view_ends(struct cli *c, struct group_view *v, enum group_ends which)
{
    struct ends e = {.cli = c, .which = which};
    int32_t count = 0;
    const struct bytes *names = topic_names(c, v, &count);

    if (names == NULL) {
        return fail(ERR_NOMEM, "out of memory for the topics of %d groups", v->count);
    }
    if (count > 0) {
        TRY(load_topics(&e, names, count));
        for (int32_t i = 0; i < v->count; i++) {
            TRY(add_group(&e, &v->groups[i]));
        }
        TRY(run_queries(&e));
    }
    if (v->at_ms == 0) { /* all slices of a list use one time, so that equal ages stay equal */
        v->at_ms = env_wall_ms(c->env);
    }
    for (int32_t i = 0; count > 0 && i < v->count; i++) {
        for (int32_t k = 0; k < v->groups[i].offset_count; k++) {
            if (v->groups[i].offsets[k].place != NO_PLACE) {
                take_end(&e, &v->groups[i].offsets[k], v->at_ms);
            }
        }
    }
    return OK;
}
