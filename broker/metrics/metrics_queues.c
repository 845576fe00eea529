/* broker/metrics/metrics_queues.c: gathers and writes the metric families of share groups.
 *
 * The leader of a partition reports each share group that reads it.
 */
#include "broker/metrics/metrics_family.h"

enum {
    SERIES_OF_SHARE = 8 + SHARE_OUTCOME_COUNT,
    /* The cost of gathering one share group, in the tour's unit of work (visits). A queue topic
     * costs more, because the backlog of every band is counted. */
    SHARE_VISITS = 16,
    SHARE_VISITS_OF_QUEUE = 1024,
};

static void take_share(void *context, const struct share_metrics *m)
{
    struct metrics_tour *t = context;
    const struct image_topic *topic = image_topic_at(t->image, t->topic);
    struct metrics_share *share = NULL;

    t->visits_left -= topic->settings.queue.enabled ? SHARE_VISITS_OF_QUEUE : SHARE_VISITS;
    if (metrics_tour_has_room(t, sizeof(*share) + m->group.len + METRICS_ALIGN_BYTES,
                              SERIES_OF_SHARE)) {
        share = ARENA_NEW(&t->arena, struct metrics_share);
    }
    if (share != NULL) {
        *share = (struct metrics_share){.next = t->shares, .numbers = *m};
        share->numbers.group = arena_copy(&t->arena, m->group);
        share->numbers.topic = topic->name;
        t->shares = share;
    }
}

void metrics_queues_gather(struct metrics_tour *t, struct partition *p)
{
    share_metrics_of(p, take_share, t);
}

/* Every series has the labels group, topic and partition. `label` names an additional label, or
 * NULL. */
static void write_share_series(const struct metrics_cursor *p, const char *label, const char *of,
                               int64_t value)
{
    const struct share_metrics *m = &p->share->numbers;

    metrics_text_unlabel(p->text);
    metrics_text_label(p->text, "consumergroup", m->group);
    metrics_text_label(p->text, "topic", m->topic);
    if (label != NULL) {
        metrics_text_label(p->text, label, bytes_of(of));
    }
    metrics_text_series(p->text, m->partition, value);
}

static void share_series(const struct metrics_cursor *p, const char *label, const char *of,
                         int64_t value)
{
    if (p->share->numbers.has_values) {
        write_share_series(p, label, of, value);
    }
}

static void write_share_depth(const struct metrics_cursor *p)
{
    const struct share_depth *d = &p->share->numbers.depth;

    share_series(p, "state", "ready", d->ready);
    share_series(p, "state", "locked", d->locked);
    share_series(p, "state", "waiting", d->waiting);
    share_series(p, "state", "scheduled", d->scheduled);
    share_series(p, "state", "dead_letter_pending", d->dead_letters_pending);
}

static void write_share_age(const struct metrics_cursor *p)
{
    share_series(p, NULL, NULL, p->share->numbers.depth.oldest_ready_age_ms / 1000);
}

static void write_share_failures(const struct metrics_cursor *p)
{
    share_series(p, NULL, NULL, (int64_t)p->share->numbers.dead_letter_failures);
}

static void write_share_stopped(const struct metrics_cursor *p)
{
    enum queue_stop stop = p->share->numbers.stop;

    write_share_series(p, "reason", stop == QUEUE_RUNNING ? "none" : queue_stop_info(stop)->name,
                       stop != QUEUE_RUNNING);
}

static void write_share_outcomes(const struct metrics_cursor *p)
{
    for (int o = 0; o < SHARE_OUTCOME_COUNT; o++) {
        share_series(p, "outcome", share_outcome_name((enum share_outcome)o),
                     (int64_t)p->share->numbers.outcomes[o]);
    }
}

const struct metrics_family metrics_queue_families[] = {
    {"weir_share_depth", "unfinished records of a share group, by partition and state",
     METRICS_PER_SHARE, write_share_depth},
    {"weir_share_oldest_age_seconds",
     "age of the oldest record that is ready for a share group, in seconds", METRICS_PER_SHARE,
     write_share_age},
    {"weir_share_stopped", "1 if a share group is stopped on a partition, with the reason",
     METRICS_PER_SHARE, write_share_stopped},
    {"weir_share_dead_letter_failures_total",
     "failed attempts to write the dead letters of a share group", METRICS_PER_SHARE,
     write_share_failures},
    {0},
};

const struct metrics_family metrics_outcome_families[] = {
    {"weir_share_outcomes_total",
     "records of a share group by outcome, since this node became the leader", METRICS_PER_SHARE,
     write_share_outcomes},
    {0},
};
