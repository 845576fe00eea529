/* broker/partition/partition_observer.h: lets a module above partition/ follow one partition. Work queues use it.
 *
 * A partition without observers pays one pointer and a few tests for NULL. Everything runs on the partition's core.
 */
#pragma once

#include "base/err.h"
#include "schema/errors.h"

struct partition;
struct partition_observer;

/* Each may be NULL. A hook may add and remove any observers, its own included. */
struct partition_hooks {
    /* One of the log's ends moved; or, with an error, what was not committed is gone. */
    void (*moved)(struct partition_observer *o, enum err e);
    /* The replica began or ceased to serve, or has another epoch. */
    void (*role_changed)(struct partition_observer *o);
    /* p->settings may be different. */
    void (*settings_changed)(struct partition_observer *o);
    /* The partition is deleted, has moved away, or the node is taken apart (node->closing: answer nobody). The observer was
     * removed before the call. The log is still open: release its reads. */
    void (*closed)(struct partition_observer *o);
    /* Asked before a producer's batch is appended, unless it repeats one. An error refuses it; *message is for the producer,
     * and is copied at once. */
    enum kafka_error (*admit)(struct partition_observer *o, const char **message);
    /* Leadership is to move to this replica, or to any if `to` is 0. True: not yet. With 0 the caller asks again; otherwise the
     * observer starts the transfer itself within a second. Must not change the observers. */
    bool (*holds_transfer)(struct partition_observer *o, uint64_t to);
    /* Just before and just after retention or DeleteRecords on this node may move the log start. Must not change the observers. */
    void (*start_may_move)(struct partition_observer *o, bool is_after);
    /* retention.ms deletes nothing from this offset on. INT64_MAX: no objection. Must not change the observers. */
    int64_t (*retained_from)(struct partition_observer *o);
};

/* Embedded in its user's struct. */
struct partition_observer {
    const struct partition_hooks *hooks;
    struct partition_observer *next;
    unsigned pending; /* partition_observer.c's own */
};

/* Not for a partition that is deleted. */
void partition_observe(struct partition *p, struct partition_observer *o,
                       const struct partition_hooks *hooks);
/* Does nothing if it was removed already. */
void partition_unobserve(struct partition *p, struct partition_observer *o);
/* The observer with these hooks; NULL: none. */
struct partition_observer *partition_observer(const struct partition *p,
                                              const struct partition_hooks *hooks);

/* Called by the files of partition/. */
void observers_moved(struct partition *p, enum err e);
void observers_role_changed(struct partition *p);
void observers_settings_changed(struct partition *p);
void observers_closed(struct partition *p);
enum kafka_error observers_admit(struct partition *p, const char **message);
bool observers_hold_transfer(struct partition *p, uint64_t to);
int64_t observers_retained_from(struct partition *p);
void observers_start_may_move(struct partition *p, bool is_after);
