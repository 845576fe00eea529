/* broker/partition/machine.h: a state machine on a partition of an internal topic: its memory is what the log says.
 *
 * A kind names its topic, and each partition of that topic has a machine of it, as long as it is here: the log is read
 * into it, what it appends is committed like a producer's batch, and it is loaded anew when memory and log have come
 * apart. The kinds stand in a table in broker/node_life.c.
 *
 *     LOADING -> ACTIVE -> (what was appended is lost) LOADING ...        any -> STOPPED: the node stops
 *
 * Everything here runs on the partition's core.
 */
#pragma once

#include "broker/partition/partition.h"
#include "protocol/batch_builder.h"

/* `state` is what create() made. */
struct machine_kind {
    struct bytes topic;
    enum plog_role role;
    /* A state that knows nothing yet. ERR_NOMEM. */
    enum err (*create)(struct machine *m, void **state);
    /* One batch of the log, uncompressed, in the order of the log. It stays in memory until load_end() is called, after
     * some of them. ERR_CORRUPT, ERR_NOMEM: it is of no use. */
    enum err (*load)(void *state, struct bytes batch);
    enum err (*load_end)(void *state);
    /* The end of the log was reached, at this offset. */
    void (*loaded)(void *state, int64_t end_offset);
    /* What was appended below this offset is as safe as acks=all promises. */
    void (*committed)(void *state, int64_t end_offset);
    /* What was appended and not committed is gone. */
    void (*lost)(void *state);
    /* The end of a producer's transaction in this partition is committed. NULL: nothing of its concern. */
    void (*ended)(void *state, const struct batch_end_transaction *end);
    void (*image_changed)(void *state, const struct image *old);
    /* Optional. DeleteRecords gives up the corrupt log of `p`: appends what must be known afterwards, and sets *start to the new
     * log start. An error refuses the request. */
    enum kafka_error (*discard)(struct partition *p, int64_t *start);
    /* What waits is refused, unless the node is being taken apart (node->closing): then it is gone already. */
    void (*destroy)(void *state);
};

/* Loading begins with the core's next turn. ERR_NOMEM. */
enum err machine_new(struct partition *p, const struct machine_kind *kind, struct machine **out);
/* NULL is allowed. */
void machine_free(struct machine *m);
/* Called by broker/partition/partition.c: the log made progress (e OK), or what was not committed is gone. */
void machine_log_moved(struct machine *m, enum err e);
/* Called by broker/partition/marker.c. */
void machine_transaction_ended(struct machine *m, const struct batch_end_transaction *end);
/* Only where the replica serves is there a state: what waits is refused, or loading begins. */
void machine_role_changed(struct machine *m);

/* ---- for its state ---- */

/* Appends one batch; *end_offset is the offset behind it. On error nothing was appended. */
enum err machine_append(struct machine *m, struct bytes batch, int64_t *end_offset);
bool machine_has_room(const struct machine *m, size_t bytes);
/* False: the log has a newer epoch of this producer. */
bool machine_producer_ok(const struct machine *m, int64_t producer_id, int16_t producer_epoch);
/* partition_check_stand() */
enum kafka_error machine_check_stand(const struct machine *m, int64_t producer_id,
                                     struct producer_fence was);
/* Memory and log have come apart: the state is destroyed in the next turn, and loaded anew. */
void machine_reload(struct machine *m);
struct core *machine_core(const struct machine *m);
/* Leader epoch of the partition: higher than that of every other core or node that had this state before. */
int32_t machine_epoch(const struct machine *m);

/* ---- for those that come with questions ---- */

/* NULL: it is elsewhere, or could not be made; else it may be loading. */
void *machine_state(const struct machine *m);
bool machine_is_active(const struct machine *m);
/* The state is about to be destroyed: another leader may have changed the log since. */
bool machine_is_apart(const struct machine *m);
/* No state is to be waited for here: another broker leads the partition, or the node stops. */
bool machine_is_elsewhere(const struct machine *m);
/* The partition's number in its topic. */
int32_t machine_partition(const struct machine *m);

/* Those of a core and of one kind; `after` NULL: the first. NULL: there is none. */
struct machine *machine_next(const struct core *core, const struct machine_kind *kind,
                             const struct machine *after);

/* ---- parts of a core (broker/core/part.h) ---- */

void machines_image_changed(struct core *core, const struct image *old);
void machines_stop(struct core *core);
/* After partitions_close(): the memory of those whose messages were on their way. */
void machines_close(struct core *core);

/* DeleteRecords up to *start, which may be raised. INVALID_TOPIC_EXCEPTION unless the kind allows it. The caller sets the log
 * start in the same step, and the state is loaded again from there. */
enum kafka_error machine_discard(struct machine *m, int64_t *start);
/* The partition whose log it reads. */
struct partition *machine_owner(const struct machine *m);
