/* broker/partition/directory_moves.h: moves a core's replicas between the node's directories (storage/move/plog_move.h).
 *
 * A core copies one replica at a time, in the order of the requests; one that falls behind goes to the end. All cores share the throttle.
 * Functions run on the partition's core, and a request needs a node with several directories.
 */
#pragma once

#include "broker/partition/partition.h"

enum move_origin { MOVE_BY_OPERATOR, MOVE_BY_BALANCER };

/* Queues a move in place of any earlier one. Naming the replica's present directory cancels. Returns the answer of AlterReplicaLogDirs. */
enum kafka_error directory_move_request(const struct partition *p, int directory,
                                        enum move_origin origin);

enum { MOVE_ERROR_BYTES = 160 };

struct directory_move_status {
    int target;                   /* DIRECTORY_NONE if the replica is not moving */
    int64_t bytes, lag;           /* of the copy */
    char error[MOVE_ERROR_BYTES]; /* why its last move failed, or empty */
    bool is_pinned; /* it was moved or placed recently, so the balancer leaves it alone */
};
struct directory_move_status directory_move_status(const struct partition *p);

/* True from the end of a move until its unused folder has lost its name, or that disk is offline. No event follows. */
bool directory_move_has_unused_copy(const struct partition *p);

struct interrupted_move {
    struct plog_key partition;
    uint64_t replica_id;
    int target;
    int64_t id;
};
/* Returns a new id for a move with the same origin. */
int64_t directory_move_next_id(const struct core *c, int64_t id);
/* At startup: queues the move again. Returns false if its copy is not wanted. */
bool directory_move_resume(struct core *c, const struct interrupted_move *move);

/* ---- for the table in broker/node_modules.c ---- */

/* Before the logs are opened: completes or undoes the moves that the last run left (directory_moves_recover.c). */
enum err directory_moves_recover(struct core *c);
void directory_moves_recover_image_changed(struct core *c, const struct image *old);
void directory_moves_recover_release(struct core *c);
void directory_moves_turn(struct core *c);
bool directory_moves_turn_end(struct core *c);
void directory_moves_image_changed(struct core *c, const struct image *old);
void directory_moves_release(struct core *c);
