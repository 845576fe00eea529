/* broker/restore/claim_sign.c: fills in the fields of a new heartbeat that later checks read (store_claim.h).
 *
 * Below feature level 5 a heartbeat has none of them, because older releases write the same object.
 */
#include "broker/restore/store_claim.h"

#include "broker/image/backup_state.h"
#include "broker/image/remote_folders.h"
#include "broker/image/schema_ids.h"
#include "broker/restore/claim_watch.h"
#include "broker/restore/directory_location.h"
#include "broker/security/authorizer.h"
#include "broker/tiering/tiering.h"

static void list_processes(struct task *t, struct cluster_heartbeat *h)
{
    const struct core *c = t->core;

    h->processes = int64_array_new(t->arena, image_broker_count(c->image));
    h->unseen_processes.at = int64_array_new(t->arena, h->processes.len).at;
    for (int32_t i = 0; !t->arena->exhausted && i < h->processes.len; i++) {
        const struct image_broker *b = image_broker_at(c->image, i);

        h->processes.at[i] = store_process_of(c, b);
        if (!claim_has_seen_process(c, b)) {
            h->unseen_processes.at[h->unseen_processes.len++] = h->processes.at[i];
        }
    }
}

void store_claim_sign(struct store_claim *claim, struct cluster_heartbeat *h)
{
    struct core *c = claim->store.task.core;
    struct remote_folders_summary folders = remote_folders_summarize(c->image);

    ASSERT(claim->may_write && claim->is_writer);
    claim->holds = true;
    directory_note_heartbeat(c, h->written_ms);
    directory_location_update(c, LOCATION_UNDECIDED);
    if (!image_allows(c->image, FEATURE_LEVEL_5)) {
        return;
    }
    if (folders.reclaim_term > claim->reclaim_term) {
        claim->reclaim_term = folders.reclaim_term;
        claim->takeovers = 0;
    }
    claim->store_id = claim->store_id != 0 ? claim->store_id : (int64_t)(env_random(c->env) | 1);
    h->store_id = folders.store_id != 0 ? folders.store_id : claim->store_id;
    h->reclaim_term = claim->reclaim_term;
    h->takeovers = claim->takeovers;
    h->writer_id = c->node->broker_id;
    h->has_no_authorizer = !access_is_enabled(c->config);
    h->is_retention_static = !retention_defaults_differ(c, c->image, NULL);
    h->schema_versions = schema_versions_ever(image_schemas(c->image));
    h->metadata_offset = image_version(c->image);
    const struct backup_record backup = image_backup(c->image);

    if (backup.state == BACKUP_ENABLED || backup.state == BACKUP_DISABLED) {
        h->backup_term = backup.term;
        h->backup_keep_ms = backup.keep_ms;
        h->is_backup_enabled = backup.state == BACKUP_ENABLED;
    }
    list_processes(&claim->store.task, h);
}
