/* broker/partition/machine.h: a replicated state machine, such as a coordinator, on a partition of an internal topic.
 *
 * A machine_kind names its topic, and each local partition of that topic gets a machine of that kind. The leader builds the state by
 * replaying the log. What the state appends is committed like a producer's batch. If the state and the log diverge, the state is
 * reloaded. The kinds are listed in broker/node_modules.c.
 *
 *     LOADING -> ACTIVE -> (appended records were lost) LOADING ...        any -> STOPPED at shutdown
 *
 * Everything here runs on the partition's core.
 */
#pragma once

#include "broker/partition/partition.h"
#include "protocol/batch_builder.h"

/* The callbacks of one kind of machine. `state` is the object that create() returned. */
struct machine_kind {
    struct bytes topic;
    enum plog_role role;
    /* Set if the state depends on machine_forced_term() and image_copy_count(). It loads once they are known, and again when they change. */
    bool follows_recoveries;
    /* Creates an empty state. Can fail with ERR_NOMEM. */
    enum err (*create)(struct machine *m, void **state);
    /* Replays one uncompressed batch, in log order. The batch stays valid until load_end(), which is called after every few batches.
     * After ERR_CORRUPT or ERR_NOMEM the state is discarded. load_end() is optional. */
    enum err (*load)(void *state, struct bytes batch);
    enum err (*load_end)(void *state);
    /* Called when the replay has reached the end of the log. */
    void (*loaded)(void *state, int64_t end_offset);
    /* Called when everything below end_offset is committed, with the guarantees of acks=all. */
    void (*committed)(void *state, int64_t end_offset);
    /* Called when a write has failed. All uncommitted appends are lost. */
    void (*lost)(void *state);
    /* Optional. Called when a transaction marker in this partition is committed. */
    void (*ended)(void *state, const struct batch_end_transaction *end);
    /* Optional. Called when the core has a new metadata image. */
    void (*image_changed)(void *state, const struct image *old);
    /* Optional. Called when DeleteRecords discards the corrupt log of `p`. Appends the records that must survive, and sets *start to the
     * new log start offset. An error refuses the request. */
    enum kafka_error (*discard)(struct partition *p, int64_t *start);
    /* Frees the state and fails its pending requests. If node->closing is set, those requests are freed already. */
    void (*destroy)(void *state);
};

/* Creates the machine of partition `p`. It starts loading in the core's next event loop iteration. Can fail with ERR_NOMEM. */
enum err machine_new(struct partition *p, const struct machine_kind *kind, struct machine **out);
/* Frees the machine. `m` may be NULL. */
void machine_free(struct machine *m);
/* Called by partition_events.c when the log has advanced or, if `e` is an error, when uncommitted records were lost. */
void machine_log_moved(struct machine *m, enum err e);
/* Called by broker/partition/marker.c when a transaction marker in the machine's partition is committed. */
void machine_transaction_ended(struct machine *m, const struct batch_end_transaction *end);
/* The number of those calls. Each can change the state without a new record in the log. */
uint64_t machine_markers_applied(const struct machine *m);
/* Call after a role change. Destroys the current state. Only a leader has a state, so loading starts if this replica now leads. */
void machine_role_changed(struct machine *m);

/* ---- called by the state ---- */

/* Appends one batch, and sets *end_offset to the offset after it. On error nothing was appended. */
enum err machine_append(struct machine *m, struct bytes batch, int64_t *end_offset);
bool machine_has_room(const struct machine *m, size_t bytes);
/* Returns false if the log has a newer epoch of this producer. */
bool machine_producer_ok(const struct machine *m, int64_t producer_id, int16_t producer_epoch);
/* Calls partition_check_stand() on the machine's partition. */
enum kafka_error machine_check_fence(const struct machine *m, int64_t producer_id,
                                     struct producer_fence was);
/* Call if the state no longer matches the log. It is destroyed and reloaded in the next event loop iteration. */
void machine_reload(struct machine *m);
struct core *machine_core(const struct machine *m);
/* The partition's leader epoch. It is higher than that of any earlier owner of this state. */
int32_t machine_epoch(const struct machine *m);
/* The leader epoch of the partition's last forced recovery before this load, or 0 if it had none. */
int32_t machine_forced_term(const struct machine *m);

/* ---- for request routing ---- */

/* Returns the state, which may still be loading. Returns NULL if this replica is not the leader or
 * the state could not be created. */
void *machine_state(const struct machine *m);
/* True if the state is fully loaded and matches the log. Only then may requests and metrics read it. */
bool machine_is_active(const struct machine *m);
/* True if requests should not wait for a state here, because this broker is not the leader or is shutting down. */
bool machine_is_elsewhere(const struct machine *m);
/* The partition's index in its topic. */
int32_t machine_partition(const struct machine *m);

/* Iterates over a core's machines of one kind. Pass NULL as `after` to get the first. Returns NULL at the end. */
struct machine *machine_next(const struct core *core, const struct machine_kind *kind,
                             const struct machine *after);

/* True if the machine is not loaded because its state does not fit in memory. */
bool machine_waits_for_memory(const struct machine *m);
size_t machines_waiting_for_memory(const struct core *core);
/* Frees the state of one large machine, if there is one, in the next event loop iteration. The machine then waits for memory. */
void machines_unload_one(struct core *core);

/* ---- core lifecycle hooks (broker/core/module.h) ---- */

void machines_image_changed(struct core *core, const struct image *old);
void machines_stop(struct core *core);
/* Call after partitions_close(). Frees the machines that still had a message queued. */
void machines_close(struct core *core);

/* Handles a DeleteRecords request up to offset *start, and may raise *start. Returns INVALID_TOPIC_EXCEPTION if the machine's kind does
 * not allow it. On success the caller must set the log start offset before it returns to the event loop. The state is then reloaded
 * from that offset. */
enum kafka_error machine_discard(struct machine *m, int64_t *start);
/* The partition that the machine belongs to. */
struct partition *machine_owner(const struct machine *m);
