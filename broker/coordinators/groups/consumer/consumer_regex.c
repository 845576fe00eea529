/* broker/coordinators/groups/consumer/consumer_regex.c: which topics an expression stands for.
 *
 * WHEN     Expressions are resolved to names in the operation that brings them, and again after metadata has changed,
 *          REGEX_EVERY_MS apart at least; the names are records, so a restart need not match again.
 * EPOCH    Other names raise the group's epoch. So does an expression that stands for nothing, when whoever brings it
 *          gives something up for it: else nobody would read that until something else happens (in Kafka nobody does).
 * ACLS     With an authorizer, an expression stands only for the topics that its member may describe. So it is resolved in that
 *          member's heartbeats, never by the timer.
 * OWNER    The group; a pattern that was compiled stays with its expression (topic_pattern.h).
 * FAILURE  No memory breaks the coordinator's state, and it is read back from the log (groups_break()).
 */
#include "broker/coordinators/groups/consumer/consumer_internal.h"
#include "broker/security/authorizer.h"

enum { REGEX_EVERY_MS = 1000 };

static bool regex_has_text(const struct map_link *link, const void *text)
{
    return bytes_equal(CONTAINER_OF(link, const struct consumer_regex, link)->text,
                       *(const struct bytes *)text);
}

struct consumer_names consumer_regex_topics(const struct consumer_member *m)
{
    struct map_link *link = m->regex.len == 0
                                ? NULL
                                : map_find(&m->base.group->consumer->regexes,
                                           bytes_hash(m->regex, 0), regex_has_text, &m->regex);

    return link == NULL ? (struct consumer_names){0}
                        : CONTAINER_OF(link, struct consumer_regex, link)->topics;
}

bool consumer_regex_is_resolved(const struct group *group, struct bytes text)
{
    struct map_link *link =
        map_find(&group->consumer->regexes, bytes_hash(text, 0), regex_has_text, &text);
    const struct consumer_regex *r =
        link == NULL ? NULL : CONTAINER_OF(link, const struct consumer_regex, link);

    return r != NULL && r->resolved && r->uses > 0;
}

enum kafka_error consumer_regex_check(struct groups *g, struct arena *a, struct bytes text,
                                      struct bytes *why)
{
    struct topic_pattern *p = NULL;
    enum err e = text.len == 0 ? OK : topic_pattern_new(text, &p);

    topic_pattern_free(p);
    if (e == ERR_NOMEM) {
        groups_break(g);
    }
    if (e == OK || e == ERR_NOMEM) {
        return KAFKA_NONE;
    }
    *why = arena_format(a, "SubscribedTopicRegex `%.*s` is not a valid regular expression: %s.",
                        BYTES_ARG(text), err_reason());
    return KAFKA_INVALID_REGULAR_EXPRESSION;
}

/* The names it stands for in this image. False: no memory. */
static bool resolve(struct groups *g, struct consumer_regex *r, const struct caller *caller,
                    struct bytes **out, int32_t *count)
{
    const struct image *image = groups_image(g);

    *count = 0;
    *out = ARENA_ARRAY(&g->base.scratch, struct bytes, image_topic_count(image));
    if (*out == NULL ||
        (r->pattern == NULL && topic_pattern_new(r->text, &r->pattern) == ERR_NOMEM)) {
        return false;
    }
    for (int32_t i = 0; r->pattern != NULL && i < image_topic_count(image); i++) {
        const struct image_topic *t = image_topic_at(image, i);
        bool matches = false;

        if (topic_pattern_match(r->pattern, t->name, &matches) != OK) {
            return false;
        }
        if (matches && caller_allowed(caller, image, ACL_DESCRIBE, ACL_TOPIC, t->name)) {
            (*out)[(*count)++] = t->name;
        }
    }
    return true;
}

static size_t stored_bytes(const struct bytes *names, int32_t count)
{
    return (size_t)count * sizeof(*names) + group_names_bytes(names, count);
}

static bool names_equal(struct consumer_names names, const struct bytes *at, int32_t count)
{
    /* Both are in order of name. */
    for (int32_t i = 0; i < count && names.len == count; i++) {
        if (!bytes_equal(names.at[i], at[i])) {
            return false;
        }
    }
    return names.len == count;
}

/* Has a member that brings this expression a target that it does not read any more? The others wait for that. */
static bool leaves_behind(const struct groups *g, const struct group *group,
                          const struct consumer_regex *r)
{
    list_for_each (&group->consumer->base.members, link) {
        const struct consumer_member *m =
            CONTAINER_OF(link, const struct consumer_member, base.link);

        for (int32_t i = 0; bytes_equal(m->regex, r->text) && i < m->base.target.len; i++) {
            if (!consumer_reads(g, m, m->base.target.at[i].topic_id)) {
                return true;
            }
        }
    }
    return false;
}

static void refresh_soon(struct groups *g, struct group *group);

/* `only` null: all expressions. */
static void refresh(struct groups *g, struct group *group, struct bytes only,
                    const struct caller *caller)
{
    struct consumer_group *cg = group->consumer;
    bool changed = false;

    map_for_each(&cg->regexes, link)
    {
        struct consumer_regex *r = CONTAINER_OF(link, struct consumer_regex, link);
        struct bytes *names;
        int32_t count;

        if (g->base.broken || r->uses == 0 || (only.at != NULL && !bytes_equal(only, r->text)) ||
            (r->resolved && r->version == image_version(groups_image(g)))) {
            continue;
        }
        if (only.at == NULL && coordinator_step_is_full(&g->base, COORDINATOR_STEP_BYTES)) {
            refresh_soon(g, group);
            break;
        }
        if (!resolve(g, r, caller, &names, &count)) {
            groups_break(g);
            return;
        }
        if (groups_refuse_growth(g, stored_bytes(r->topics.at, r->topics.len),
                                 stored_bytes(names, count))) {
            continue; /* the next heartbeat tries again */
        }
        bool first = !r->resolved, same = names_equal(r->topics, names, count);
        if (first || !same) {
            consumer_put_regex(g, group, r->text, names, count);
        }
        r->version = image_version(groups_image(g));
        changed = changed || !same || (first && leaves_behind(g, group, r));
    }
    cg->regex_us = groups_now_us(g);
    consumer_bump_if_changed(g, group, changed,
                             BYTES("the topics that match a regular expression changed"));
}

static void regex_due(struct coordinator *c, struct coordinator_timer *t)
{
    struct groups *g = groups_of(c);
    struct consumer_group *cg = CONTAINER_OF(t, struct consumer_group, regex_timer);

    refresh(g, cg->base.group, BYTES_NULL, NULL);
}

static void refresh_soon(struct groups *g, struct group *group)
{
    struct consumer_group *cg = group->consumer;
    bool missing = false;

    map_for_each(&cg->regexes, link)
    {
        const struct consumer_regex *r = CONTAINER_OF(link, const struct consumer_regex, link);

        missing = missing ||
                  (r->uses > 0 && (!r->resolved || r->version != image_version(groups_image(g))));
    }
    if (missing && !coordinator_timer_runs(&cg->regex_timer)) {
        coordinator_timer_start(&g->base, &cg->regex_timer, 1, regex_due);
    }
}

void consumer_regex_heartbeat(struct groups *g, const struct consumer_member *m, bool is_new,
                              const struct caller *caller)
{
    /* A member that also names topics gets these first, as with Kafka, and the others with a later heartbeat. */
    if (access_is_enabled(g->base.host.config)) {
        if (m->names.len == 0 || !is_new) {
            refresh(g, m->base.group, m->regex, caller);
        }
    } else if (m->names.len == 0) {
        refresh(g, m->base.group, BYTES_NULL, NULL);
    } else {
        refresh_soon(g, m->base.group);
    }
}

void consumer_image_changed(struct groups *g, struct group *group, const struct image *old)
{
    struct consumer_group *cg = group->consumer;

    (void)old;
    cg->base.topics_changed = true;
    if (cg->regexes.len > 0 && !coordinator_timer_runs(&cg->regex_timer) &&
        !access_is_enabled(g->base.host.config)) {
        int64_t since_ms = (int64_t)((groups_now_us(g) - cg->regex_us) / US_PER_MS);

        coordinator_timer_start(&g->base, &cg->regex_timer, MAX(REGEX_EVERY_MS - since_ms, 0),
                                regex_due);
    }
}
