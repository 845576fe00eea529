/* broker/tiering/tiering.h: what the rest of the broker sees of tiered storage, apart from reads (broker/partition/remote_log.h). */
#pragma once

#include "broker/partition/partition.h"

struct remote_folder_record;

enum { TIERING_FAILURE_BYTES = 400 };

/* A tiered partition, as its leader sees it. */
struct tiering_status {
    bool is_loaded; /* false: only the next two fields are valid */
    /* Why some work is failing, or NULL. Valid until the event loop continues. */
    const char *failure;
    int64_t failing_ms;
    const char *read_failure; /* why consumers' reads are failing, or NULL */
    int64_t read_failing_ms;
    bool is_read_only; /* this cluster neither uploads nor deletes */
    int64_t start;
    int64_t end; /* the manifest covers all offsets before this one */
    int64_t bytes, objects;
    int64_t missing_offsets; /* offsets known to be in neither tier */
    /* the approximate size, and the age, of the records from `end` on */
    int64_t lag_bytes, lag_ms;
    int64_t delete_lag_offsets; /* offsets before `start` whose objects may still exist */
    bool is_erased;             /* no object has deleted records, unless the backup needs them */
};

/* Returns false if the partition is not tiered, or this replica is not its leader. On the partition's core. */
bool tiering_status(const struct partition *p, struct tiering_status *out);
/* Like plog_retained_ms(), but for both tiers of any partition. INT64_MAX also if the log start is unknown. On the partition's core. */
int64_t tiering_next_deletion_ms(const struct partition *p, bool *by_size);
/* Why this node's last attempt to empty the folder of a deleted topic failed, or NULL. On core 0. */
const char *tiering_purge_failure(const struct core *c);
/* On core 0. A deleted folder with an owner file may still have another user, so it is emptied only after broker/restore/ has checked
 * that. The first function says whether a folder waits for that check, and the second ends the wait. */
bool tiering_purge_awaits(const struct core *c, const struct remote_folder_record *folder);
void tiering_purge_allow(struct core *c, const struct remote_folder_record *folder);
/* The version of the metadata with which this process began: all later changes were made while it ran. INT64_MAX until it has registered. */
int64_t tiering_startup_version(const struct core *c);
/* Is an upload or deletion running, or a sweep planned? For tests, on any core. */
bool tiering_is_busy(const struct core *c);

/* retention.ms and retention.bytes. A negative value means no limit. */
struct retention_limits {
    int64_t ms, bytes;
};

/* Returns the longest limits that any broker gives a topic that sets none. If `image` is NULL, only the node's configuration counts. Any core. */
struct retention_limits retention_defaults(const struct core *c, const struct image *image);
bool retention_defaults_differ(const struct core *c, const struct image *a, const struct image *b);
/* Returns true if `a` may keep records that `b` deletes. */
bool retention_keeps_more(struct retention_limits a, struct retention_limits b);

/* The hooks of broker/core/module.h. tiering_free() comes after partitions_close(). */
enum err tiering_open(struct core *c);
void tiering_configure(struct partition *p);
void tiering_image_changed(struct core *c, const struct image *old);
void tiering_release(struct core *c);
void tiering_free(struct core *c);
