/* broker/balancer/status.c: copies a round's result, and combines it with the metadata.
 *
 * A command waits until its intent disappears. So the intents come from the newest metadata, never from a round that may predate them.
 */
#include "broker/balancer/status.h"

#include "broker/image/broker_loads.h"
#include "broker/image/cordon.h"

/* Copies everything but the intents and the nodes. */
static void copy(const struct describe_balancer_response *from, struct arena *arena,
                 struct describe_balancer_response *out)
{
    *out = *from;
    out->obstacle = from->obstacle.len == 0 ? BYTES("") : arena_copy(arena, from->obstacle);
    out->moves = describe_balancer_response_moves_new(arena, from->moves.len);
    for (int32_t i = 0; i < out->moves.len; i++) {
        struct describe_balancer_response_move *m = &out->moves.at[i];

        *m = from->moves.at[i];
        m->topic = arena_copy(arena, m->topic);
        m->from = nodes_copy(arena, m->from.at, m->from.len);
        m->to = nodes_copy(arena, m->to.at, m->to.len);
        m->reason = arena_copy(arena, m->reason);
        m->obstacle = arena_copy(arena, m->obstacle);
    }
}

void status_clear(struct balancer_status *s)
{
    arena_deinit(&s->arena);
    arena_init(&s->arena, BALANCER_ARENA_BYTES);
    describe_balancer_response_init(&s->last);
    s->version = -1;
}

void status_take(struct balancer_status *s, const struct round *r)
{
    status_clear(s);
    if (r != NULL) {
        const struct snapshot *snapshot = r->snapshot;

        s->version = image_version(snapshot->seen->image);
        s->observed_us = snapshot->seen->now_us;
        copy(&r->status, &s->arena, &s->last);
        s->last.nodes = describe_balancer_response_nodes_new(&s->arena, snapshot->input.node_count);
        for (int32_t i = 0; i < s->last.nodes.len; i++) {
            s->last.nodes.at[i].node_id = snapshot->nodes[i].id;
            if (snapshot->seen->reports[i].is_current) {
                s->last.nodes.at[i].bytes = snapshot->totals[i].bytes;
                s->last.nodes.at[i].disk_bytes = snapshot->nodes[i].capacity;
                s->last.nodes.at[i].disk_free_bytes = snapshot->nodes[i].free;
            }
        }
    }
    if (r == NULL || s->arena.exhausted) {
        status_clear(s);
        s->last.state = BALANCER_STALLED;
        s->last.obstacle = BYTES("The controller has too little memory to plan. Give it more.");
    }
}

enum balancer_state status_state(const struct balancer_status *s, const struct image *image)
{
    return image_balancer(image).is_paused ? BALANCER_PAUSED : (enum balancer_state)s->last.state;
}

static void list_intents(const struct image *image, struct arena *arena,
                         struct describe_balancer_response *out)
{
    out->intents =
        describe_balancer_response_intents_new(arena, image_record_count(image, RECORDS_INTENT));
    for (int32_t i = 0; i < out->intents.len; i++) {
        const struct balancer_intent_record *intent = image_record_at(image, RECORDS_INTENT, i);
        const struct image_topic *t = image_topic_by_id(image, intent->topic_id);

        out->intents.at[i] = (struct describe_balancer_response_intent){
            .kind = intent->kind,
            .node_id = intent->node_id,
            .topic = t == NULL ? BYTES("") : arena_copy(arena, t->name),
            .replication_factor = intent->replication_factor,
            .throttle = intent->throttle,
            .is_automatic = intent->is_automatic,
            .created_ms = intent->created_ms};
    }
}

void status_describe(const struct balancer_status *s, const struct core *zero,
                     const struct node_watch *watch, struct arena *arena,
                     struct describe_balancer_response *out)
{
    const struct image *image = metadata_draft(zero->metadata);
    const struct balancer_settings settings = balancer_settings_of(zero->config, image);

    copy(&s->last, arena, out);
    out->state = (int8_t)status_state(s, image);
    out->is_automatic = settings.is_automatic;
    out->cancel_count = image_balancer(image).cancel_count;
    list_intents(image, arena, out);
    out->nodes = describe_balancer_response_nodes_new(arena, watch->count);
    for (int32_t i = 0; i < out->nodes.len; i++) {
        const struct watched_node *watched = &watch->nodes[i];
        const uint64_t repair_us = repair_in_us(&settings, watched, zero->now_us);
        struct describe_balancer_response_node *n = &out->nodes.at[i];

        for (int32_t k = 0; k < s->last.nodes.len; k++) {
            if (s->last.nodes.at[k].node_id == watched->id) {
                *n = s->last.nodes.at[k];
            }
        }
        n->node_id = watched->id;
        n->replicas = broker_replica_count(image, watched->id);
        n->is_down = watched->is_down;
        n->is_cordoned = cordon_is_set(image, watched->id);
        n->in_maintenance = image_in_maintenance(image, watched->id);
        if (repair_us != BALANCER_NEVER && n->replicas > 0 && out->state != BALANCER_PAUSED) {
            n->repair_in_ms = (int64_t)(repair_us / US_PER_MS);
        }
    }
}
