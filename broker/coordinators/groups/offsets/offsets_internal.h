/* broker/coordinators/groups/offsets/offsets_internal.h: the store of committed offsets, as the files offsets_*.c see it.
 *
 *     group.offsets.topics -> offsets_topic (by name) -> partitions -> committed_offset (by partition)
 *
 * Nothing here outlives the next record: who shows it in an answer copies it into the call's arena.
 */
#pragma once

#include "broker/coordinators/groups/classic/classic.h"
#include "broker/coordinators/groups/offsets/offsets.h"

struct offset_commit_request;
struct offset_commit_response;

struct offsets_topic {
    struct map_link link;  /* group_offsets.topics */
    struct map partitions; /* struct committed_offset; never empty */
    struct bytes name;     /* behind the struct */
};

struct committed_offset {
    struct map_link link; /* offsets_topic.partitions */
    struct uuid topic_id; /* zero: not known */
    int64_t offset;
    int64_t stamp_ms;     /* of the commit, by the expiry clock */
    int64_t retention_ms; /* that commits of old versions ask for; OFFSET_NO_RETENTION */
    int32_t partition;
    int32_t leader_epoch; /* of the last record read; -1: not known */
    uint32_t metadata_len;
    uint32_t metadata_max : 29; /* sharing a word saves 16 bytes in the allocator */
    bool is_copied : 1;         /* by a cluster link */
    bool
        may_be_promoted : 1; /* a copied -1 that the end of its link must not move to the log start */
    bool has_mark : 1;       /* few offsets have one, so it follows the metadata */
    uint8_t metadata[];
};

enum { OFFSET_VALUE_VERSION = 4 };
enum { OFFSET_NONE = -1, OFFSET_NO_EXPIRY = -1, OFFSET_NO_RETENTION = -1, OFFSET_NO_EPOCH = -1 };

/* Offsets to be committed, by themselves or within a transaction. */
struct offsets_commit {
    const struct offset_commit_request *in;
    struct offset_commit_response *out;  /* at its defaults */
    const struct coordinator_call *call; /* for its topic_errors */
    struct group_committer by;
    bool is_import;      /* from a checkpoint, so the group may have members */
    int64_t producer_id; /* by.transactional only, with the next one */
    int16_t producer_epoch;
};
/* Within an operation. The group, NULL: there is none. */
struct group *offsets_commit(struct groups *g, struct arena *a, const struct offsets_commit *what);

/* NULL when there is none. */
const struct offsets_topic *offsets_topic_find(const struct groups *g, const struct group *group,
                                               struct bytes name);
const struct committed_offset *offsets_find(const struct groups *g, const struct group *group,
                                            struct bytes topic, int32_t partition);
static inline struct bytes offsets_metadata(const struct committed_offset *o)
{
    return (struct bytes){o->metadata, o->metadata_len};
}

/* What an offset has in addition once its partition has had a forced recovery (offsets_rewind.h). */
struct offset_mark {
    int32_t epoch; /* the commit's weir_partition_epoch */
    /* The last check, kept only in memory: after the recovery in `forced_term`, `last_epoch` ends at the offset `end`. */
    int32_t forced_term, last_epoch;
    int64_t end;
};

/* Returns zeros if `o` is NULL or has no mark. */
static inline struct offset_mark offsets_mark(const struct committed_offset *o)
{
    struct offset_mark mark = {0};

    if (o != NULL && o->has_mark) {
        memcpy(&mark, o->metadata + o->metadata_len, sizeof(mark));
    }
    return mark;
}
/* Replaces the mark of a stored offset, if it has one. */
void offsets_set_mark(struct groups *g, const struct offset_commit_key *key,
                      struct offset_mark mark);
/* Was it committed for another topic of that name? */
static inline bool offsets_of_other_topic(const struct committed_offset *o, struct uuid topic_id)
{
    return !uuid_is_zero(o->topic_id) && !uuid_is_zero(topic_id) &&
           !uuid_equal(o->topic_id, topic_id);
}

/* Returns the weir_partition_epoch for a new commit (offsets_rewind.h). */
int32_t offsets_current_epoch(const struct image_topic *t, int32_t partition);
/* Makes a new commit unchecked if its leader epoch shows that it may refer to a lost record. `old` is the stored offset, or NULL. */
void offsets_mark_late_commit(struct groups *g, const struct offset_commit_key *key,
                              const struct committed_offset *old,
                              struct offset_commit_value *value);
/* Returns true if the offset is unchecked (offsets_rewind.h). `t` and `o` may be NULL. */
bool offsets_is_unchecked(const struct groups *g, const struct image_topic *t,
                          const struct committed_offset *o);

/* All topics in order of name, all partitions in order of number; in `a`. NULL: exhausted, or there are none. */
const struct offsets_topic **offsets_topics_sorted(struct arena *a, const struct group *group);
const struct committed_offset **offsets_sorted(struct arena *a, const struct offsets_topic *t);

/* Writes the record that deletes it; it is gone when this returns, and its topic if it was the last one. */
void offsets_put_tombstone(struct groups *g, struct group *group, struct bytes topic,
                           int32_t partition);

/* Like group_take(), but counted as offsets. */
static inline void *offsets_take(struct groups *g, size_t bytes)
{
    return mem_counted_alloc(&g->base.host.memory[MEMORY_OFFSETS].bytes, bytes);
}
