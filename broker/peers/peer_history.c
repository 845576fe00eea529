/* broker/peers/peer_history.c: compares and records marks.
 *
 * The sightings of a replaced disk are kept, so that its backups are still recognized.
 */
#include "broker/peers/peer_history.h"

#include "protocol/wire.h"

void history_mark_write(struct wire_writer *w, struct history_mark mark)
{
    wire_put_u64(w, mark.incarnation);
    wire_put_u32(w, mark.start);
    wire_put_u32(w, mark.step);
}

struct history_mark history_mark_read(struct wire_reader *r)
{
    struct history_mark mark = {.incarnation = wire_u64(r)};

    mark.start = wire_u32(r);
    mark.step = wire_u32(r);
    return mark;
}

void history_runs_add(struct history_runs *runs, struct history_mark last)
{
    if (runs->count == HISTORY_RUNS_MAX) {
        runs->known_from = runs->at[0].start + 1;
        runs->count--;
        memmove(&runs->at[0], &runs->at[1], (size_t)runs->count * sizeof(runs->at[0]));
    }
    runs->at[runs->count++] = last;
}

bool history_runs_lack(const struct history_runs *runs, struct history_mark mark)
{
    for (int i = 0; i < runs->count; i++) {
        if (runs->at[i].incarnation == mark.incarnation) {
            return runs->at[i].step < mark.step;
        }
    }
    return mark.step > 0 && mark.start >= runs->known_from;
}

const struct history_sighting *history_sighting_find(const struct history_sightings *all,
                                                     int32_t node, const struct uuid *directory)
{
    for (int i = all->count - 1; i >= 0; i--) {
        if (all->at[i].node == node &&
            (directory == NULL || uuid_equal(all->at[i].directory, *directory))) {
            return &all->at[i];
        }
    }
    return NULL;
}

static bool is_later(struct history_mark a, struct history_mark b)
{
    return a.incarnation == b.incarnation ? a.step > b.step : a.start > b.start;
}

bool history_sightings_note(struct history_sightings *all, const struct history_sighting *s)
{
    const struct history_sighting *known = history_sighting_find(all, s->node, &s->directory);

    if (s->mark.step == 0 || (known != NULL && !is_later(s->mark, known->mark))) {
        return false;
    }
    if (known != NULL || all->count == HISTORY_SIGHTINGS_MAX) {
        ptrdiff_t at = known == NULL ? 0 : known - all->at;

        all->count--;
        memmove(all->at + at, all->at + at + 1, (size_t)(all->count - at) * sizeof(all->at[0]));
    }
    all->at[all->count++] = *s;
    return true;
}
