/* broker/coordinators/transactions/marker_sender.h: a decided transaction is told to all partitions that it touched.
 *
 * Each gets its marker (broker/partition/marker.h), as often as it takes. What a topic does not have any more needs none.
 */
#pragma once

#include "broker/coordinators/transactions/txns.h"
#include "broker/core/core.h"

/* `done` is called once, later, when every partition has the marker, unless marker_sender_forget() comes first. The markers say that
 * this epoch of the coordinator wrote them. m->context is marking's own until then. */
struct marker_sender_order {
    int32_t coordinator_epoch;
    void (*done)(void *context, struct txn_marking *m);
    void *context;
};
/* False: there is no memory, nothing happened. */
bool marker_sender_start(struct core *c, struct txn_marking *m,
                         const struct marker_sender_order *order);
/* No request waits for it any more. */
void marker_sender_forget(struct txn_marking *m);
/* No core runs any more (broker/core/part.h). */
void markings_free(struct core *c);
