/* tests/groups/txn_rig.h: a transaction coordinator on the fake host, with markers captured instead of sent.
 *
 *     struct txn_rig *r = txn_rig_new(arena);
 *     struct txn_given p = txn_init(r, "id");          gets a producer id and epoch
 *     CHECK_EQ(txn_add(r, "id", p, "t", 2), KAFKA_NONE);
 *     CHECK_EQ(txn_finish(r, "id", &p, true), KAFKA_NONE);
 *     CHECK_EQ(r->marker_sender_count, 1);             r->markings[0] has the markers to send
 *     txn_marked(r);                                   reports them as written
 *     txn_rig_end(r);
 */
#pragma once

#include "broker/coordinators/transactions/txns_internal.h"
#include "schema/add_offsets_to_txn.h"
#include "schema/add_partitions_to_txn.h"
#include "schema/end_txn.h"
#include "schema/init_producer_id.h"
#include "tests/groups/fake_host.h"

enum { TXN_MARKINGS_MAX = 64 };

struct txn_rig {
    struct fake_host *host;
    struct txns *txns;
    txn_operation *operation; /* run by the next call */
    int64_t fresh_id;
    struct txn_marking *markings[TXN_MARKINGS_MAX];
    int marker_sender_count;
    txn_operation *add;  /* txn_add_partitions or txn_add_for_batch */
    int16_t end_version; /* EndTxn version; from 5, each end bumps the epoch */
    /* As in struct txns_host. The first two take effect at the next restart. */
    int32_t forced_term, rebuilds;
    int64_t restored_ms;
};

struct txn_given {
    enum kafka_error error;
    int64_t id;
    int16_t epoch;
};

/* Creates topic "t" with 4 partitions and __consumer_offsets with 50. */
struct txn_rig *txn_rig_new(struct arena *arena);
void txn_rig_end(struct txn_rig *r);

struct txn_given txn_init(struct txn_rig *r, const char *id);
/* InitProducerId with the producer's current id and epoch, as in a recovery (KIP-360). */
struct txn_given txn_init_again(struct txn_rig *r, const char *id, struct txn_given had);
struct fake_call *txn_init_call(struct txn_rig *r, const char *id, struct txn_given had);
/* The call may wait for markers. txn_add_error() reads its response. */
struct fake_call *txn_add_call(struct txn_rig *r, const char *id, struct txn_given p,
                               int32_t partition);
enum kafka_error txn_add_error(const struct fake_call *c);
/* Advances the clock if the call waits. */
enum kafka_error txn_add(struct txn_rig *r, const char *id, struct txn_given p, const char *topic,
                         int32_t partition);
enum kafka_error txn_verify(struct txn_rig *r, const char *id, struct txn_given p,
                            const char *topic, int32_t partition);
/* Updates *p with the new epoch if the EndTxn version returns one. */
enum kafka_error txn_finish(struct txn_rig *r, const char *id, struct txn_given *p, bool commit);
/* Reports all pending markers as written. */
void txn_marked(struct txn_rig *r);
/* Returns the transaction's enum txn_state, or -1 for an unknown id. */
int txn_state_of(const struct txn_rig *r, const char *id);
