/* tests/sim/operator/model.c: compares where records were with where a survey finds them.
 *
 * A disaster clears its places at once, so a record that it destroyed has none, and is not missed by the next survey.
 */
#include "tests/sim/operator/model.h"

#include "tests/sim/operator/survey.h"

enum { REPLICATION_MS = 300 };

const char *model_describe(struct estate *e, const struct model_record *r)
{
    return estate_text(e, MODEL_LABEL "%d (%s[%d] offset %" PRId64 ", sent at %" PRIu64 " ms)",
                       r->serial, topic_names[r->topic], r->partition, r->offset,
                       r->sent_us / US_PER_MS);
}

static bool is_in(const struct model_record *r, enum topic topic, int32_t partition)
{
    return r->topic == topic && r->partition == partition;
}

static bool is_needed(const struct estate *e, const struct model_record *r)
{
    const bool is_old = sim_now(e->sim) >= r->sent_us + (uint64_t)(WINDOW_MS - 1) * US_PER_MS;

    return !r->may_go && !(is_old && (r->topic == EXPIRING || r->is_tombstone));
}

struct model_record *model_add(struct estate *e, enum topic topic, int32_t partition)
{
    struct model *m = e->model;

    ASSERT(m->count < MODEL_RECORDS_MAX);
    m->records[m->count] = (struct model_record){.serial = m->count,
                                                 .topic = topic,
                                                 .partition = partition,
                                                 .offset = -1,
                                                 .producer_id = -1,
                                                 .sent_us = sim_now(e->sim),
                                                 .is_hidden = true};
    return &m->records[m->count++];
}

void model_reveal(struct estate *e, struct model_record *r)
{
    r->is_hidden = false;
    for (struct model_record *old = e->model->records; r->topic == COMPACTED && old < r; old++) {
        old->may_go |= is_in(old, COMPACTED, r->partition) && old->key == r->key;
    }
}

/* The primary need not serve the uploaded records of this record's partition that it had lost. */
static void split_history(struct estate *e, const struct model_record *like)
{
    e->model->has_two_histories = true;
    model_for_each(e, r)
    {
        if (is_in(r, TIERED, like->partition) && (r->places & model_place(e->primary)) == 0) {
            r->places &= ~(uint32_t)IN_BUCKET;
            r->trimmed_on |= IN_BUCKET;
        }
    }
}

void model_acknowledge(struct estate *e, struct model_record *r)
{
    r->places |= model_place(e->primary);
    if (r->topic != TIERED || !estate_is_tiered(e->primary)) {
        return;
    }
    model_for_each(e, old)
    {
        if ((old->places & IN_BUCKET) != 0 && is_in(old, TIERED, r->partition) &&
            old->offset == r->offset && !old->may_go) {
            SCENARIO_CHECK(e->has_flaky_store && e->has_unmarked_backup,
                           "the bucket holds %s, and its offset was given out again",
                           model_describe(e, old));
            split_history(e, old);
        }
    }
}

void model_new_schema_id(struct estate *e, int32_t id)
{
    model_for_each(e, r)
    {
        SCENARIO_CHECK(r->schema.id != id || r->schema.number == 0 || r->places == 0,
                       "%s carries the schema id %d, which was given to another schema",
                       model_describe(e, r), id);
    }
}

void model_new_producer_id(struct estate *e, int64_t id)
{
    model_for_each(e, r)
    {
        SCENARIO_CHECK(r->producer_id != id || (r->places & model_place(e->primary)) == 0,
                       "%s carries the producer id %" PRId64
                       ", which was given to another producer",
                       model_describe(e, r), id);
    }
}

int32_t model_mark(struct estate *e)
{
    estate_sleep(e, REPLICATION_MS);
    return e->model->count;
}

void model_destroy(struct estate *e, const struct site *s, enum topic topic, int32_t mark)
{
    survey_begin(e);
    survey_bucket(e);
    model_for_each(e, r)
    {
        r->places |= r->seen;
        if (r->serial >= mark && (topic == TOPIC_COUNT || topic == r->topic)) {
            r->places &= ~model_place(s);
        }
    }
}

void model_move(struct estate *e, const struct site *from, const struct site *to)
{
    struct model *m = e->model;

    m->unguarded |= (m->unguarded & model_place(from)) != 0 ? model_place(to) : 0;
    model_for_each(e, r)
    {
        if ((r->places & model_place(from)) != 0) {
            r->places ^= model_place(from) | model_place(to);
        }
        r->trimmed_on |= (r->trimmed_on & model_place(from)) != 0 ? model_place(to) : 0;
    }
}

void model_trim(struct estate *e, const struct site *s, enum topic topic, int32_t partition,
                int64_t start)
{
    const uint32_t places = model_place(s) | (estate_is_tiered(s) ? IN_BUCKET : 0);

    model_for_each(e, r)
    {
        if (is_in(r, topic, partition) && r->offset < start) {
            r->may_go |= s == e->primary; /* mirrors follow the log start */
            r->places &= ~places;
            r->trimmed_on |= places;
        }
    }
}

void model_check(struct estate *e)
{
    const uint32_t primary = model_place(e->primary);
    const uint32_t surveyed =
        primary | IN_BUCKET | IN_FILE | (e->standby == NULL ? 0 : model_place(e->standby));

    survey_begin(e);
    survey_bucket(e);
    survey_files(e);
    survey_site(e, e->primary);
    if (e->standby != NULL) {
        survey_site(e, e->standby);
    }
    const uint32_t bucket = estate_is_tiered(e->primary) ? IN_BUCKET : 0;

    model_for_each(e, r)
    {
        /* A reversal saves records, and takes them out of the manifest later. */
        const uint32_t owed = primary | ((r->places & IN_FILE) == 0 ? bucket : 0);
        const uint32_t now = (r->places & ~surveyed) | (r->seen & ~(r->trimmed_on & IN_BUCKET));

        SCENARIO_CHECK(!is_needed(e, r) || r->places == 0 || now != 0,
                       "%s has lost its last copy%s", model_describe(e, r),
                       (r->places & IN_BUCKET) != 0 ? ", although the bucket had it" : "");
        SCENARIO_CHECK(!is_needed(e, r) || (r->places & owed) == 0 || (now & primary) != 0,
                       "the primary does not serve %s, which %s had", model_describe(e, r),
                       (r->places & primary) != 0 ? "it" : "the bucket");
        r->places = now;
    }
}

void model_check_committed(struct estate *e, enum topic topic, int32_t partition, int64_t offset)
{
    model_for_each(e, r)
    {
        SCENARIO_CHECK(r->is_read || !is_in(r, topic, partition) || r->offset >= offset ||
                           (r->places & model_place(e->primary)) == 0 || r->trimmed_on != 0 ||
                           !is_needed(e, r),
                       "the group's offset %" PRId64 " skips %s", offset, model_describe(e, r));
    }
}

void model_check_drill(struct estate *e, const struct site *drill, uint32_t place, int32_t mark)
{
    survey_begin(e);
    survey_site(e, drill);
    model_for_each(e, r)
    {
        SCENARIO_CHECK(r->serial >= mark || (r->places & place) == 0 || !is_needed(e, r) ||
                           r->seen != 0,
                       "the drill does not serve %s", model_describe(e, r));
    }
}

/* Returns NULL if a consumer of that cluster ends up without a value for the key. */
static const struct model_record *value_of(const struct estate *e, const struct site *s,
                                           const struct model_record *like)
{
    const struct model_record *last = NULL;

    model_for_each(e, r)
    {
        if (is_in(r, COMPACTED, like->partition) && r->key == like->key &&
            (r->places & model_place(s)) != 0) {
            last = r;
        }
    }
    return last == NULL || last->is_tombstone ? NULL : last;
}

const char *model_standby_difference(struct estate *e)
{
    const uint32_t primary = model_place(e->primary), standby = model_place(e->standby);

    model_for_each(e, r)
    {
        const uint32_t on = r->places & (primary | standby);

        if (on != primary && on != standby) {
            continue;
        }
        if (r->topic == COMPACTED ? value_of(e, on == primary ? e->primary : e->standby, r) == r
                                  : is_needed(e, r) && r->trimmed_on == 0) {
            return estate_text(e, "only consumers of the %s get %s",
                               on == primary ? "primary" : "standby", model_describe(e, r));
        }
    }
    return NULL;
}
