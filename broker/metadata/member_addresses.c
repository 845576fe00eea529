/* broker/metadata/member_addresses.c: lists the unregistered members in struct metadata until they leave.
 *
 * RESTART  The list is not stored. After a restart, such a member reports its own address (broker/cluster/formation_answer.c).
 */
#include "broker/metadata/member_addresses.h"

#include "broker/image/peer_addresses.h"
#include "broker/metadata/metadata_internal.h"
#include "broker/metadata/metadata_members.h"

void member_addresses_log_moved(struct core *core_0)
{
    struct metadata *m = core_0->metadata;
    int kept = 0;

    if (m == NULL || core_0->peers == NULL) {
        return;
    }
    for (int i = 0; i < m->leaving_count; i++) {
        const int32_t node = m->leaving[i];

        if (image_broker_find(core_0->image, node) == NULL && metadata_has_member(core_0, node)) {
            m->leaving[kept++] = node;
        } else {
            peer_addresses_forget(core_0, node);
        }
    }
    m->leaving_count = kept;
}

void member_addresses_image_changed(struct core *c, const struct image *old)
{
    struct metadata *m = c->index == 0 ? c->metadata : NULL;

    if (c->peers == NULL || old == NULL) {
        return;
    }
    if (m != NULL) { /* drops the nodes that have registered again, so that none is listed twice */
        member_addresses_log_moved(c);
    }
    for (int32_t i = 0; i < image_broker_count(old); i++) {
        const int32_t node = image_broker_at(old, i)->id;

        if (image_broker_find(c->image, node) != NULL) {
            continue;
        }
        if (m != NULL && metadata_has_member(c, node)) {
            ASSERT(m->leaving_count < (int)COUNT_OF(m->leaving));
            m->leaving[m->leaving_count++] = node;
        } else {
            peer_addresses_forget(c, node);
        }
    }
}
