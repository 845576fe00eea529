/* broker/queues/share_rights.h: authorizes what a share group does on a partition without a request (broker/security/owner.h).
 *
 * OWNER     The user who last changed the group's settings. Dead letters need its Read on the partition's topic and its Write on
 *           the dead-letter topic. The group's time to live and filter need its Read, unless a worker is fetching anyway.
 * CONSUMER  The user who attached the group to this partition, by a fetch or by setting its offsets. Records expire or are filtered
 *           without a fetch only while that user has Read; otherwise a user who once had Read could leave a topic attached to the
 *           group of a more powerful owner. Whoever fetches next replaces a consumer that has lost Read.
 * NO OWNER  Settings from before feature level 2. Rejected and exhausted records are copied unchecked, because a worker with Read
 *           has had them. Expired records are not copied while a user of the group could read the copies but not the topic.
 * NO CONSUMER  State from before feature level 2, which a mere subscription could attach. The same holds until its next fetch.
 *
 * Answers are cached until the next metadata image. The partition's core; the group must be refreshed.
 */
#pragma once

#include "broker/core/caller.h"
#include "broker/queues/share_stored.h"

/* The key of the consumer among the group's stored entries. */
#define SHARE_ENTRY_CONSUMER (SHARE_ENTRY_HEAD + 1)

struct share_partition;

/* Part of a share_partition; all zero at first. */
struct share_rights {
    struct buf consumer; /* as owner_write() makes it; empty: not known */
    bool is_consumer_unsaved;
    /* Private to share_rights.c. */
    uint64_t image_number; /* for which the rest is valid, plus one */
    bool owner_reads, consumer_reads, knows_outsider;
    struct bytes outsider; /* a principal in the image; null: there is none */
};

enum share_denial {
    SHARE_ALLOWED,
    SHARE_OWNER_CANNOT_READ,
    SHARE_OWNER_CANNOT_WRITE,
    SHARE_OWNER_CANNOT_CREATE,
    SHARE_CONSUMER_CANNOT_READ,
    SHARE_OWNER_NEEDED,    /* see NO OWNER */
    SHARE_CONSUMER_NEEDED, /* see NO CONSUMER */
};

void share_rights_deinit(struct share_rights *r);

/* A caller with Read on the topic fetches. NULL: a node. Sets state.failed if memory is short. */
void share_rights_fetched(struct share_partition *sp, const struct caller *caller);
/* The consumer of a state that was just created or is being loaded. An empty text changes nothing. */
void share_rights_set_consumer(struct share_partition *sp, struct bytes text);

/* May records expire and be filtered now, without a fetch? */
enum share_denial share_rights_of_sweep(struct share_partition *sp);
/* May the dead letter of a record that died of this cause be written now? */
enum share_denial share_rights_of_letter(struct share_partition *sp, enum share_cause cause);
/* True: the group has no owner, although it needs one on this cluster. */
bool share_rights_lack_owner(const struct share_partition *sp);

/* Who lacks which right, and what to do, in at most `size` bytes with the terminator. SHARE_ALLOWED: how to set an owner. */
void share_rights_explain(struct share_partition *sp, enum share_denial denial, char *out,
                          size_t size);
/* Records a denial of the owner's or the consumer's right in the audit trail. */
void share_rights_audit(const struct share_partition *sp, enum share_denial denial);
