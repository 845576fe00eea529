/* broker/clients/admission.h: a node of a cluster serves clients when it knows the cluster.
 *
 * A node that has just started has an old view of topics and brokers, or none, and clients take its answers at their word:
 * a topic that is not there, a cluster of one broker. So their requests wait until the controller has let this process in, and
 * has heard of the other nodes that are there; ADMISSION_US at most. ApiVersions and SASL requests are answered at once.
 *
 * Where others serve while this node has a new or an emptied disk, the connection ends instead: being taken in lasts seconds,
 * and clients that are sent away go to the others at once, as they do when a broker does not listen. With an
 * authorizer, that also holds after ADMISSION_US for a node without metadata that reaches no other, except for super users. It
 * always holds for share consumers, whom such a node would tell that the cluster has no share groups.
 *
 * A node that is cut off from most brokers hears of no new leader. A client with no other connection would ask it again and
 * again, for as long as the cut lasts. So Metadata and FindCoordinator end the connection there, and the client tries another
 * node. A connection younger than ADMISSION_NEW_US is answered all the same: the others may be down, and tools must be able to
 * show that.
 *
 * OWNER  Each core, as parts of its life (broker/node_life.c). A node alone does not wait.
 */
#pragma once

#include "broker/clients/exchange.h"

enum { ADMISSION_US = 10 * 1000 * 1000, ADMISSION_NEW_US = 500 * 1000 };

/* True: dispatch_serve() will be called for it later, or its connection ends. */
bool admission_wait(struct exchange *e, struct bytes frame);

/* Others have a cluster that does not know this node's disk, or it does by now. */
void admission_stand_outside(struct core *c, bool outside);

enum err admission_open(struct core *c);
void admission_image_changed(struct core *c, const struct image *old);
void admission_stop(struct core *c);
