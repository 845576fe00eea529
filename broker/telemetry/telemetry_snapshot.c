/* broker/telemetry/telemetry_snapshot.c: copies a client instance into an arena.
 *
 * The copy shares no memory with the instance, which may expire before the reader is done.
 */
#include "broker/telemetry/telemetry_snapshot.h"

void telemetry_snapshot_add(struct telemetry_snapshot *s, const struct telemetry_client *client,
                            bool with_points)
{
    const struct client_metrics *m = &client->metrics;
    struct telemetry_copy *copy = ARENA_NEW(s->arena, struct telemetry_copy);

    if (copy == NULL) {
        return;
    }
    copy->identity = client->identity;
    copy->identity.client_id = arena_copy(s->arena, client->identity.client_id);
    copy->identity.software = arena_copy(s->arena, client->identity.software);
    copy->identity.principal = arena_copy(s->arena, client->identity.principal);
    memcpy(copy->figures, m->figures, sizeof(copy->figures));
    copy->age_us = client->core->now_us - client->pushed_us;
    copy->is_closed = client->session.is_terminated;
    copy->dropped_count = m->dropped_count;
    copy->problem = m->problem;
    if (with_points) {
        copy->points = arena_copy(s->arena, (struct bytes){m->points, m->points_bytes});
        copy->point_count = m->point_count;
    }
    if (!s->arena->exhausted) {
        *(s->last == NULL ? &s->first : &s->last->next) = copy;
        s->last = copy;
        s->count++;
    }
}
