/* tests/sim/backup_model.h: a trimmed and a compacted topic, and what each checkpoint in the bucket must have of them.
 *
 * PROMISES  At any moment, every checkpoint in the newest index can be read whole, for all topics. It has each acknowledged record of
 *           JOURNAL_TOPIC between its start and its end. Of TABLE_TOPIC it has each key's last value, and no deleted key.
 *           Once the cluster is quiet, the newest checkpoint has its current definitions. Without a key, it is marked as lacking the secrets.
 */
#pragma once

#include "tests/sim/bucket.h"
#include "tests/sim/script_records.h"

#define JOURNAL_TOPIC "journal"
#define TABLE_TOPIC   "backed-table"

enum { BACKUP_OFFSETS_MAX = 8192 };

struct backup_model {
    struct cluster_stage *stage;
    struct script_client *client; /* its arena must be reset now and then */
    int64_t since_id;             /* earlier checkpoints have another history, or were purged */
    struct bytes key;             /* weir.backup.key; empty: none */
    int32_t serial;
    struct backed_log {
        int32_t serials[BACKUP_OFFSETS_MAX]; /* of the acknowledged records; 0: none */
        int64_t acked_end;
    } journal, table;
};

/* What the newest index in the bucket has. */
struct backup_summary {
    int32_t checkpoints, pieces, shared_pieces;
    int64_t oldest_id, newest_id;
    bool is_current; /* the newest checkpoint has all acknowledged records */
};

void backup_model_create_topics(struct backup_model *m, int32_t replicas);
/* These make one attempt each. Any node may be down. */
bool backup_model_alter(struct backup_model *m, const char *action, int64_t keep_ms);
void backup_model_write(struct backup_model *m);
bool backup_model_trim(struct backup_model *m, int64_t offset);
/* Checks the oldest and the newest checkpoint, and a random one. */
struct backup_summary backup_model_check(const struct backup_model *m);
/* Returns NULL if the newest checkpoint has exactly the definitions of `image`, and otherwise the kind that differs. */
const char *backup_model_stale_definitions(const struct backup_model *m, const struct image *image);
/* Returns the key of an object that has this record of JOURNAL_TOPIC, or BYTES_NULL. */
struct bytes backup_model_find(const struct backup_model *m, int64_t offset);
