/* broker/partition/machine.c: connects a state machine to its partition's log.
 *
 * DESIGN   The state is a function of the log. So startup, a leader change and a failed write all take one path: destroy the state
 *          and replay the log from its start (machine_load.c).
 * WRITING  A batch is appended like a producer's, so consumers of the topic see it once it is committed.
 * OWNER    A machine belongs to its partition, runs on that core, and is freed with it.
 */
#include "broker/partition/machine_internal.h"

#include "base/mem.h"
#include "broker/core/node.h"

/* ---- while active ---- */

enum err machine_append(struct machine *m, struct bytes batch, int64_t *end_offset)
{
    struct partition *p = m->partition;
    struct plog_appended at;
    const enum err e = replica_append(&p->replica, batch, &at);

    if (e != OK) {
        machine_append_failed(m);
        return e;
    }
    m->backoff_us = 0;
    m->must_back_off = false;
    *end_offset = at.last_offset + 1;
    m->appended_bytes += batch.len;
    partition_appended(p, batch.len);
    return OK;
}

bool machine_has_room(const struct machine *m, size_t bytes)
{
    return replica_has_room(&m->partition->replica, bytes);
}

bool machine_producer_ok(const struct machine *m, int64_t producer_id, int16_t producer_epoch)
{
    const struct batch_end_transaction as = {.producer_id = producer_id,
                                             .producer_epoch = producer_epoch};

    return producers_check_end(plog_producers(m->partition->log), &as) != PRODUCER_FENCED;
}

enum kafka_error machine_check_fence(const struct machine *m, int64_t producer_id,
                                     struct producer_fence was)
{
    return partition_check_stand(m->partition, producer_id, was);
}

uint64_t machine_markers_applied(const struct machine *m)
{
    return m->markers_applied;
}

void machine_transaction_ended(struct machine *m, const struct batch_end_transaction *end)
{
    m->markers_applied++;
    if (m->active && m->kind->ended != NULL) {
        m->kind->ended(m->state, end);
    }
}

void machine_log_moved(struct machine *m, enum err e)
{
    if (!m->active) {
        machine_load_soon(m);
    } else if (e != OK) {
        m->kind->lost(m->state);
    } else {
        m->kind->committed(m->state, replica_promised(&m->partition->replica));
    }
}

void machine_role_changed(struct machine *m)
{
    machine_reload(m);
}

struct core *machine_core(const struct machine *m)
{
    return m->core;
}

struct partition *machine_owner(const struct machine *m)
{
    return m->partition;
}

int32_t machine_epoch(const struct machine *m)
{
    return m->partition->replica.role.epoch;
}

void *machine_state(const struct machine *m)
{
    return m->state;
}

bool machine_is_active(const struct machine *m)
{
    return m->active;
}

bool machine_is_elsewhere(const struct machine *m)
{
    return m->stopped || m->partition == NULL ||
           m->partition->replica.role.leader != m->core->node->broker_id;
}

int32_t machine_partition(const struct machine *m)
{
    return m->partition == NULL ? -1 : m->partition->key.partition;
}

/* ---- all machines of a core ---- */

struct machine *machine_next(const struct core *core, const struct machine_kind *kind,
                             const struct machine *after)
{
    struct list_link *link = after == NULL ? list_first(&core->partitions.machines)
                                           : list_next(&core->partitions.machines, &after->link);

    while (link != NULL && CONTAINER_OF(link, struct machine, link)->kind != kind) {
        link = list_next(&core->partitions.machines, link);
    }
    return link == NULL ? NULL : CONTAINER_OF(link, struct machine, link);
}

void machines_image_changed(struct core *core, const struct image *old)
{
    list_for_each (&core->partitions.machines, link) {
        struct machine *m = CONTAINER_OF(link, struct machine, link);

        if (m->active && machine_has_missed_recovery(m)) {
            machine_reload(m);
        } else if (m->active && m->kind->image_changed != NULL) {
            m->kind->image_changed(m->state, old);
        }
    }
}

void machines_stop(struct core *core)
{
    list_for_each (&core->partitions.machines, link) {
        machine_stop(CONTAINER_OF(link, struct machine, link));
    }
}

/* ---- lifecycle ---- */

enum err machine_new(struct partition *p, const struct machine_kind *kind, struct machine **out)
{
    struct machine *m = mem_zalloc(1, sizeof(*m));

    if (m == NULL) {
        return fail(ERR_NOMEM, "out of memory for the state of partition %d of %.*s",
                    p->key.partition, BYTES_ARG(p->topic));
    }
    m->kind = kind;
    m->partition = p;
    m->core = p->core;
    m->stopped = p->core->stopping;
    list_add_last(&p->core->partitions.machines, &m->link);
    machine_load_soon(m);
    *out = m;
    return OK;
}

void machine_free(struct machine *m)
{
    if (m == NULL) {
        return;
    }
    machine_stop(m);
    m->partition = NULL;
    if (!m->step_waits) {
        machine_destroy(m);
    }
}

void machines_close(struct core *core)
{
    while (!list_empty(&core->partitions.machines)) {
        machine_destroy(CONTAINER_OF(list_first(&core->partitions.machines), struct machine, link));
    }
}
