/* broker/checkpoint/positions.h: where the groups of a checkpoint are in each partition. Any core.
 *
 * Both functions fail with ERR_CORRUPT, ERR_LIMIT or ERR_NOMEM, and use the arena only as scratch space.
 */
#pragma once

#include "broker/checkpoint/checkpoint.h"

struct saved_position {
    struct bytes group;
    struct uuid topic_id;
    int32_t partition;
    int64_t offset; /* the group has finished all earlier records; negative: it has no position */
    bool is_share;
    struct bytes detail; /* the offset's metadata, or the entries of a share group */
};

enum err checkpoint_each_position(const struct cluster_checkpoint *cp, struct arena *arena,
                                  void (*visit)(void *context, const struct saved_position *p),
                                  void *context);

struct later_positions {
    const struct cluster_checkpoint *later;
    /* Returns the offset at which to add the position, or -1 to leave it out. */
    int64_t (*start_of)(void *context, const struct saved_position *p);
    /* May be NULL. Should a consumer group that reads the topic also get positions where it has committed nothing? */
    bool (*wants_uncommitted)(void *context, const struct saved_position *p);
    void *context;
    struct arena *arena; /* is reset after each section */
    bool marks_offsets;  /* see protocol/first_offsets.h */
};

/* Adds the positions that only a later checkpoint of the same cluster has. After a failure `cp` is unchanged. */
enum err checkpoint_add_positions(struct core *c, struct cluster_checkpoint *cp,
                                  const struct later_positions *from);
