/* broker/queues/share_hidden.h: stored locks, as part of struct share_spans. No I/O and no clock.
 *
 * A span with a stored lock is HIDDEN until a time on the monotonic clock, which `now_ms` is on too. It is hidden either for a member of a group with
 * weir.share.lock.ms, which acknowledges it like any other lock, or by a receipt (share_receipt.h). Every change requests a save, and
 * the caller must not report it before that save is committed. Needs FEATURE_LEVEL_4.
 */
#pragma once

#include "broker/queues/share_holders.h"
#include "broker/queues/share_receipt.h"

/* A new stored lock. */
struct share_hiding {
    bool is_receipt;
    struct bytes holder; /* the member; for a receipt the attempt id, which may be empty */
    struct bytes client_id;
    int64_t now_ms, hide_ms;
    int64_t wall_ms; /* reported as the time of the first receive */
};

/* Hides an available span and counts the delivery. */
void share_hidden_lock(struct share_spans *s, struct share_span *span,
                       const struct share_hiding *hiding);
/* Makes a hidden or locked span available again, as if its last delivery had not happened. */
void share_hidden_undo(struct share_spans *s, struct share_span *span);
/* Applies a receipt of the group's current state epoch. If memory runs out, sets s->failed, and the result has no meaning. */
enum share_receipt_result
share_hidden_use(struct share_spans *s, const struct share_receipt *receipt, struct share_time now);

/* If the receive with this attempt id can be repeated, stores its offsets in ascending order and returns their number. Otherwise
 * forgets the id and returns 0. */
int share_hidden_attempt(struct share_spans *s, struct bytes attempt_id, int64_t now_ms,
                         int64_t offsets[SHARE_ATTEMPT_RECORDS_MAX]);
/* Hides the records of a receive for `hide_ms` from now. share_hidden_attempt() must have just found them. */
void share_hidden_repeat(struct share_spans *s, struct bytes attempt_id, int64_t now_ms,
                         int64_t hide_ms);
/* Forgets the attempt id, so that the next receive with this id gets new records. */
void share_hidden_forget(struct share_spans *s, struct bytes attempt_id);
