/* broker/maps/durable_map_table.h: the record format of a state topic, and the store's in-memory table built from it.
 *
 *     record     key after its type (2)              value
 *     PARTITION  topic id (16), partition (4)        version (2), struct durable_map_session
 *     GROUP      topic id (16), partition (4), name  version (2), group id (8)
 *     ENTRY      group id (8), key (8)               opaque bytes
 *
 * The numbers are sizes in bytes. A null value is a tombstone. Entries refer to their group by a random id, so a single tombstone
 * drops a whole group. The group's entries are then orphans, and get their own tombstones later. These record types are Weir's own.
 * Records of other types are skipped.
 *
 * Only durable_map_table_apply() changes the table, both while the log is loaded and while it is written. No I/O; not thread-safe.
 */
#pragma once

#include "base/hash_map.h"
#include "base/list.h"
#include "broker/maps/durable_map_wire.h"

/* The newest session of a partition's map. Each OPEN starts one. */
struct durable_map_session {
    uint64_t id, sequence;
    int32_t leader_epoch;
    int64_t image_version;
    struct durable_map_log_mark log;
};

struct stored_partition {
    struct map_link link;
    struct uuid topic_id;
    int32_t partition;
    struct durable_map_session session;
    bool readable;      /* set by OPEN, and cleared by a write or a reload; not stored */
    struct list groups; /* list of struct stored_group */
};

struct stored_group {
    struct map_link by_id, by_name;
    struct list_link link;              /* in its partition's `groups`, or the table's `orphans` */
    struct stored_partition *partition; /* NULL if the group was dropped */
    uint64_t id;
    struct map entries;
    struct bytes name;
};

struct stored_entry {
    struct map_link link;
    uint64_t key;
    uint32_t len;
    uint8_t value[];
};

struct durable_map_table {
    struct map partitions, groups_by_id, groups_by_name;
    struct list orphans; /* dropped groups that still have entries */
    uint64_t seed;
    size_t *bytes; /* counts the table's memory */
};

void durable_map_table_init(struct durable_map_table *t, uint64_t seed, size_t *bytes);
void durable_map_table_deinit(struct durable_map_table *t);

/* These lookups return NULL if there is no match. */
struct stored_partition *durable_map_table_partition(const struct durable_map_table *t,
                                                     struct uuid topic_id, int32_t partition);
struct stored_group *durable_map_table_group(const struct durable_map_table *t,
                                             const struct stored_partition *p, struct bytes name);
struct stored_group *durable_map_table_group_by_id(const struct durable_map_table *t, uint64_t id);
struct stored_entry *durable_map_table_entry(const struct durable_map_table *t,
                                             const struct stored_group *g, uint64_t key);

enum durable_map_record_type {
    DURABLE_MAP_RECORD_PARTITION = 0x5700,
    DURABLE_MAP_RECORD_GROUP = 0x5701,
    DURABLE_MAP_RECORD_ENTRY = 0x5702,
};

struct durable_map_record {
    enum durable_map_record_type type;
    bool is_tombstone;
    struct uuid topic_id;
    int32_t partition;
    struct durable_map_session session;
    uint64_t group_id, key;
    struct bytes bytes; /* the group's name, or the entry's value */
};

/* Encodes a record, replacing the content of `memory`. *key and *value point into `memory`. May return ERR_LIMIT or ERR_NOMEM. */
enum err durable_map_record_encode(const struct durable_map_record *in, struct buf *memory,
                                   struct bytes *key, struct bytes *value);
/* Decodes a record. Returns ERR_NOT_FOUND if its type is unknown, or ERR_CORRUPT if it is malformed. */
enum err durable_map_record_decode(struct bytes key, struct bytes value,
                                   struct durable_map_record *out);

/* May free the partition, group or entry that a tombstone names. After ERR_NOMEM or ERR_CORRUPT the table must be discarded. */
enum err durable_map_table_apply(struct durable_map_table *t, const struct durable_map_record *r);
