/* broker/queues/share_import.c: an import on the partition's core.
 *
 * FORMAT   SHARE_ENTRY_ORIGIN is u64 mirror_epoch, u64 hash, u8 kind.
 */
#include "broker/queues/share_import.h"

#include "broker/image/link_checkpoints.h"
#include "broker/maps/durable_map_discard.h"
#include "broker/partition/mirror_access.h"
#include "broker/queues/share_events.h"
#include "broker/queues/share_export.h"
#include "broker/queues/share_leader.h"

#include <stdlib.h>

enum { ORIGIN_BYTES = 17, COMMIT_BYTES = 1 << 20 };

struct share_import {
    struct partition_op op;
    struct share_waiter waiter;
    struct request *rq;
    const struct import_queues_request_partition *in;
    struct import_queues_response_result *out;
    const struct import_queues_request *all;
    int64_t mirror_epoch;
    int32_t at;        /* the current group */
    struct bytes rest; /* its entries that are not stored yet */
    uint64_t token;    /* identifies its stopped state meanwhile */
};

/* ---- origins ---- */

bool share_origin_is_unused(const struct share_partition *sp)
{
    const struct mirror_record *mirror =
        image_mirror(sp->partition->core->image, sp->partition->key.topic_id);

    return !mirror_is_writable(mirror) && sp->origin.kind == ORIGIN_COPIED &&
           sp->origin.mirror_epoch == mirror->epoch;
}

static void note_origin(struct share_partition *sp, enum share_origin_kind kind)
{
    const struct image *image = sp->partition->core->image;
    const struct mirror_record *mirror = image_mirror(image, sp->partition->key.topic_id);

    if (!mirror_is_writable(mirror) && image_allows(image, FEATURE_LEVEL_7) &&
        (sp->origin.kind != kind || sp->origin.mirror_epoch != mirror->epoch)) {
        sp->origin =
            (struct share_origin){.kind = kind, .mirror_epoch = mirror->epoch, .is_unsaved = true};
    }
}

void share_origin_note_use(struct share_partition *sp)
{
    note_origin(sp, ORIGIN_USED);
}

void share_origin_note_copy(struct share_partition *sp)
{
    note_origin(sp, ORIGIN_COPIED);
}

void share_origin_save(struct share_partition *sp)
{
    uint8_t value[ORIGIN_BYTES];

    if (sp->origin.is_unsaved) {
        struct wire_writer w = wire_writer_of(value, sizeof(value));

        wire_put_u64(&w, (uint64_t)sp->origin.mirror_epoch);
        wire_put_u64(&w, sp->origin.hash);
        wire_put_u8(&w, (uint8_t)sp->origin.kind);
        durable_map_put(sp->leader->stored, share_partition_group(sp), SHARE_ENTRY_ORIGIN,
                        (struct bytes){value, sizeof(value)});
        sp->origin.is_unsaved = false;
    }
}

enum err share_origin_load(struct share_partition *sp, struct bytes value)
{
    struct wire_reader r = wire_reader_of(value);

    sp->origin.mirror_epoch = (int64_t)wire_u64(&r);
    sp->origin.hash = wire_u64(&r);
    sp->origin.kind = wire_u8(&r);
    return r.err == OK && sp->origin.kind < ORIGIN_IMPORTING
               ? OK
               : fail(ERR_CORRUPT, "the state was not copied completely");
}

/* ---- one group ---- */

static enum kafka_error load_entries(struct share_partition *sp, struct bytes rest)
{
    struct durable_map_change put;
    bool has_head = false;

    for (uint64_t lowest_key = 0; rest.len > 0; lowest_key = put.key + 1) {
        if (durable_map_change_next(&rest, &put) != OK || put.kind != DURABLE_MAP_PUT ||
            put.key < lowest_key || put.key == UINT64_MAX ||
            put.bytes.len > DURABLE_MAP_VALUE_BYTES_MAX || !share_entry_is_carried(put.key)) {
            return KAFKA_INVALID_RECORD;
        }
        const enum err e = share_leader_load_entry(sp, put.key, put.bytes);

        if (e != OK || sp->state.failed) {
            return e == ERR_CORRUPT ? KAFKA_INVALID_RECORD : KAFKA_STORAGE_ERROR;
        }
        has_head |= put.key == SHARE_ENTRY_HEAD;
    }
    const int64_t end = partition_high_watermark(sp->partition);

    share_format_loaded(&sp->state);
    dead_letters_loaded(sp);
    if (offset_set_next(&sp->state.ahead, end) != INT64_MAX) {
        return KAFKA_OFFSET_NOT_AVAILABLE;
    }
    return !has_head                                   ? KAFKA_INVALID_RECORD
           : share_spans_from(&sp->state, end) != NULL ? KAFKA_OFFSET_NOT_AVAILABLE
                                                       : KAFKA_NONE;
}

/* Returns the group's state, which is not part of the leader yet, or NULL and an error. */
static struct share_partition *load_group(struct share_leader *l,
                                          const struct import_queues_request_group *g,
                                          enum kafka_error *error)
{
    struct share_partition *sp = share_partition_new(l, g->group_id);

    *error = sp == NULL ? KAFKA_STORAGE_ERROR : load_entries(sp, g->entries);
    if (*error != KAFKA_NONE && sp != NULL) {
        share_partition_free(sp);
        return NULL;
    }
    return sp;
}

static void store_entries(struct share_import *m, struct share_leader *l, struct bytes group)
{
    const size_t before = m->rest.len;
    struct durable_map_change put;

    while (before - m->rest.len < COMMIT_BYTES && durable_map_change_next(&m->rest, &put) == OK) {
        durable_map_put(l->stored, group, put.key, put.bytes);
    }
    share_leader_prove(l);
}

static void install(const struct share_import *m, struct share_partition *sp,
                    enum share_origin_kind kind, uint64_t hash)
{
    sp->origin = (struct share_origin){
        .kind = kind, .mirror_epoch = m->mirror_epoch, .hash = hash, .is_unsaved = true};
    sp->is_corrupt = kind == ORIGIN_IMPORTING;
    share_origin_save(sp);
    share_leader_replace(sp->leader, sp);
}

static bool has_origin(const struct share_import *m, const struct share_partition *sp,
                       enum share_origin_kind kind)
{
    return sp != NULL && sp->origin.kind == kind && sp->origin.mirror_epoch == m->mirror_epoch;
}

static enum kafka_error begin_group(struct share_import *m, struct share_leader *l,
                                    const struct import_queues_request_group *g)
{
    const struct share_partition *old = share_leader_peek(l, g->group_id);
    const uint64_t hash = bytes_hash(g->entries, 0);
    enum kafka_error error;

    if (has_origin(m, old, ORIGIN_USED)) {
        return KAFKA_NON_EMPTY_GROUP;
    }
    if (has_origin(m, old, ORIGIN_COPIED) && old->origin.hash == hash) {
        return KAFKA_NONE;
    }
    if (old == NULL && (g->group_id.len > DURABLE_MAP_GROUP_BYTES_MAX ||
                        l->groups.len >= SHARE_GROUPS_PER_PARTITION_MAX ||
                        !share_core_admits_group(l->partition->core->share_core))) {
        return KAFKA_GROUP_MAX_SIZE_REACHED;
    }
    struct share_partition *sp = load_group(l, g, &error);
    const bool is_large = g->entries.len > COMMIT_BYTES + UINT16_MAX;

    if (sp != NULL && is_large) {
        share_partition_free(sp);
        sp = share_partition_new(l, g->group_id);
        m->token = env_random(l->partition->core->env);
    }
    if (sp == NULL) {
        return error == KAFKA_NONE ? KAFKA_STORAGE_ERROR : error;
    }
    durable_map_drop(l->stored, g->group_id);
    m->rest = g->entries;
    do {
        store_entries(m, l, g->group_id);
    } while (!is_large && m->rest.len > 0);
    install(m, sp, is_large ? ORIGIN_IMPORTING : ORIGIN_COPIED, is_large ? m->token : hash);
    return KAFKA_NONE;
}

static enum kafka_error continue_group(struct share_import *m, struct share_leader *l,
                                       const struct import_queues_request_group *g)
{
    struct share_partition *sp = share_leader_peek(l, g->group_id);
    enum kafka_error error = KAFKA_NONE;

    if (!has_origin(m, sp, ORIGIN_IMPORTING) || sp->origin.hash != m->token) {
        return KAFKA_NOT_LEADER_OR_FOLLOWER;
    }
    store_entries(m, l, g->group_id);
    if (m->rest.len == 0 && (sp = load_group(l, g, &error)) != NULL) {
        install(m, sp, ORIGIN_COPIED, bytes_hash(g->entries, 0));
    }
    return error;
}

/* ---- the partition ---- */

static int group_order(const void *name, const void *group)
{
    return bytes_compare(*(const struct bytes *)name,
                         ((const struct import_queues_request_group *)group)->group_id);
}

static void delete_unlisted(const struct share_import *m, struct share_leader *l)
{
    const struct import_queues_request_groups listed = m->in->groups;

    map_for_each(&l->groups, link)
    {
        struct share_partition *sp = CONTAINER_OF(link, struct share_partition, link);
        const struct bytes name = share_partition_group(sp);

        if (sp->origin.kind == ORIGIN_COPIED &&
            (listed.len <= 0 || bsearch(&name, listed.at, (size_t)listed.len, sizeof(*listed.at),
                                        group_order) == NULL)) {
            share_leader_delete(l, sp, (struct share_fence){0});
        }
    }
}

/* Copies the marker of broker/maps/durable_map_discard.h. The later of two losses applies. */
static void import_marker(struct share_leader *l, struct bytes entries)
{
    struct durable_map_change put;
    const int64_t lost_ms =
        durable_map_change_next(&entries, &put) == OK && put.kind == DURABLE_MAP_PUT
            ? durable_map_lost_ms(put.bytes)
            : 0;

    if (lost_ms > l->finished.state_lost_ms) {
        l->finished.state_lost_ms = lost_ms;
        durable_map_put(l->stored, BYTES(""), 0, put.bytes);
    } else if (l->finished.state_lost_ms == 0) {
        durable_map_put(l->stored, BYTES(""), 0, BYTES("lost"));
    }
    l->has_lost_state = true;
    share_leader_prove(l);
}

/* Stops early if the changes so far must be committed first. */
static enum kafka_error import_groups(struct share_import *m, struct share_leader *l)
{
    for (; m->at < m->in->groups.len; m->at++) {
        const struct import_queues_request_group *g = &m->in->groups.at[m->at];
        enum kafka_error *result = &m->out->groups.at[m->at].error_code;

        if (g->entries.at == NULL || *result != KAFKA_NONE) {
            continue;
        }
        if (!durable_map_has_room(l->stored)) {
            share_leader_prove(l);
            return KAFKA_NONE;
        }
        if (g->group_id.len == 0) {
            import_marker(l, g->entries);
            continue;
        }
        const bool continues = m->rest.len > 0;

        *result = continues ? continue_group(m, l, g) : begin_group(m, l, g);
        if (*result == KAFKA_STORAGE_ERROR || *result == KAFKA_OFFSET_NOT_AVAILABLE ||
            m->rest.len > 0) {
            return *result;
        }
        if (continues) { /* the partition may have been promoted meanwhile */
            m->at++;
            break;
        }
    }
    return KAFKA_NONE;
}

static void finish(struct share_waiter *w, enum kafka_error error)
{
    struct share_import *m = CONTAINER_OF(w, struct share_import, waiter);

    m->out->error_code = error;
    partition_op_finish(&m->op);
}

/* A group whose import has begun is completed even after a promotion, because no client can have used it. */
static enum kafka_error act(struct share_import *m, struct share_leader *l)
{
    const struct mirror_record *mirror = image_mirror(l->partition->core->image, m->in->topic_id);

    if (m->rest.len == 0) {
        if (mirror == NULL ||
            !mirror_follows_checkpoint(l->partition->core->image, mirror->topic_id,
                                       m->all->taken_ms) ||
            mirror_access(l->partition) != MIRROR_READ_ONLY) {
            return KAFKA_POLICY_VIOLATION;
        }
        m->mirror_epoch = mirror->epoch;
        if (m->all->follows) {
            delete_unlisted(m, l);
        }
    }
    return import_groups(m, l);
}

static void proceed(struct share_waiter *w, enum kafka_error error)
{
    struct share_import *m = CONTAINER_OF(w, struct share_import, waiter);
    struct share_leader *l = NULL;

    error = error == KAFKA_NONE ? share_leader_get(m->op.at, &l) : error;
    const bool is_loaded = error == KAFKA_NONE && l->phase == SHARE_LEADER_ACTIVE;

    error = is_loaded ? act(m, l) : error;
    if (error != KAFKA_NONE) {
        finish(w, error);
        return;
    }
    w->done = is_loaded && m->at == m->in->groups.len ? finish : proceed;
    share_leader_await(l, w);
}

/* The share monitor loads every partition that has a group, so the others need no search for state to delete. */
static void run(struct partition_op *op, struct partition *p)
{
    struct share_import *m = CONTAINER_OF(op, struct share_import, op);

    if (m->in->groups.len == 0 && p != NULL && p->replica.role.serving &&
        share_leader_of(p) == NULL) {
        finish(&m->waiter, KAFKA_NONE);
    } else {
        proceed(&m->waiter, KAFKA_NONE);
    }
}

static void returned(struct partition_op *op)
{
    request_release(CONTAINER_OF(op, struct share_import, op)->rq);
}

void share_import_start(struct request *rq, const struct import_queues_request *all,
                        const struct import_queues_request_partition *in,
                        struct import_queues_response_result *out)
{
    struct share_import *m = ARENA_NEW(rq->arena, struct share_import);

    if (m != NULL) {
        *m = (struct share_import){.op = {.topic_id = in->topic_id,
                                          .partition = in->partition,
                                          .run = run,
                                          .done = returned},
                                   .rq = rq,
                                   .in = in,
                                   .out = out,
                                   .all = all};
        request_hold(rq);
        partition_op_submit(rq->core, &m->op);
    }
}
