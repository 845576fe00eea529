/* broker/queues/share_events.h: finds the share_leader of a partition, and keeps it in step with the partition and the core.
 *
 * Everything runs on the partition's core.
 */
#pragma once

#include "broker/partition/partition.h"

struct share_leader; /* broker/queues/share_leader.h */

/* Finds or creates the partition's share_leader, and starts loading. `p` may be NULL. Errors as in broker/queues/share_admin.h. */
enum kafka_error share_leader_get(struct partition *p, struct share_leader **out);
/* Returns the partition's share_leader, or NULL if it has none. `p` may be NULL. */
struct share_leader *share_leader_of(const struct partition *p);
/* Returns the partition's share_leader if its state is loaded, or else NULL. `p` may be NULL. */
struct share_leader *share_leader_active(const struct partition *p);

/* ---- hooks of a core (broker/core/module.h) ---- */

void share_leader_configure(struct partition *p);
void share_leaders_image_changed(struct core *c, const struct image *old);
void share_leaders_stop(struct core *c);
/* Must run before client requests and the broker's internal calls are freed. */
void share_leaders_close(struct core *c);
void share_leaders_free(struct core *c);
