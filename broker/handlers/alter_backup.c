/* broker/handlers/alter_backup.c: AlterBackup, one of Weir's own requests.
 *
 * The controller only records what the backup's writer is to do, so the work survives the client and the writer.
 */
#include "schema/alter_backup.h"
#include "broker/handlers/handler.h"

#include "broker/backup/backup.h"
#include "broker/backup/layout.h"
#include "broker/image/backup_restore.h"
#include "broker/objects/object_store.h"
#include "broker/security/audit_change.h"
#include "broker/tiering/store_access.h"

enum { KEEP_MS = 7 * 24 * 3600 * 1000, KEEP_MS_MIN = 1000, TOPIC_BYTES_MAX = 249 };

static const char may_be_copy[] =
    "This cluster has no access to the store yet, and may be a copy. Try again in two minutes, and "
    "see 'weir cluster health' if it persists.";

static const char cannot_erase[] = "Cannot erase anything: " BACKUP_NEEDS_STORE ".";

struct backup_change {
    struct metadata_change change;
    struct request *rq;
    const struct alter_backup_request *in;
    struct alter_backup_response *out;
};

/* A controller without the broker role never uses the store, so this tests the settings. */
static bool has_store(const struct core *c)
{
    return bytes_trim(config_text(c->config, CONFIG_WEIR_REMOTE_URL)).len > 0 &&
           store_has_heartbeats(c);
}

/* This and the next two functions change *r, or return why they refuse. */
static const char *enable(const struct core *c, int64_t keep_ms, struct backup_record *r)
{
    if (!has_store(c)) {
        return "Cannot enable the backup: " BACKUP_NEEDS_STORE ".";
    }
    if (keep_ms != 0 && (keep_ms < KEEP_MS_MIN || keep_ms > BACKUP_KEEP_MS_MAX)) {
        return "The backup's retention must be between 1 second and 100 years.";
    }
    if (keep_ms != 0 || r->state == BACKUP_OFF) {
        r->keep_ms = keep_ms != 0 ? keep_ms : KEEP_MS;
    }
    r->enabled_ms = r->state == BACKUP_ENABLED ? r->enabled_ms : MAX(env_wall_ms(c->env), 0);
    r->store_id = r->state == BACKUP_ENABLED ? r->store_id : 0; /* the store may be a new one */
    r->state = BACKUP_ENABLED;
    r->is_copy = false;
    return NULL;
}

static const char *purge(struct bytes topic, struct backup_record *r)
{
    if (r->state != BACKUP_ENABLED) {
        return "A purge needs a new checkpoint. Enable the backup, or erase all of it with 'weir "
               "backup purge --all'.";
    }
    if (topic.len > TOPIC_BYTES_MAX) {
        return "The topic's name is too long.";
    }
    if (r->purge > r->purged && !bytes_equal(topic, r->purge_topic)) {
        return "Another purge is running. Try again when it has finished.";
    }
    r->purge++;
    r->purge_topic = topic;
    return NULL;
}

static const char *alter(const struct backup_change *b, const struct image *image,
                         struct backup_record *r)
{
    struct bytes action = b->in->action;
    bool erases = bytes_equal(action, BYTES("erase"));

    if (r->state == BACKUP_ERASING && !erases && !bytes_equal(action, BYTES("disable"))) {
        return "The backup is being erased. Try again when 'weir backup status' shows that it is "
               "off.";
    }
    if (!r->is_copy && !bytes_equal(action, BYTES("disable")) &&
        object_store_exists(b->change.from->node) &&
        store_access(b->change.from) == STORE_MOVED_COPY) {
        return store_access_failure(STORE_MOVED_COPY);
    }
    if (bytes_equal(action, BYTES("enable"))) {
        return enable(b->change.from, b->in->keep_ms, r);
    }
    if (r->state == BACKUP_OFF) {
        return "This cluster has no backup. Run 'weir backup enable' to start one.";
    }
    if (bytes_equal(action, BYTES("disable"))) {
        r->state = BACKUP_DISABLED;
        r->purge = r->purged; /* it must not erase more at some later time */
        return NULL;
    }
    if (r->is_copy) {
        return "This cluster is a copy, and the backup belongs to the original.";
    }
    if (bytes_equal(action, BYTES("verify"))) {
        b->out->number = ++r->verify;
        return NULL;
    }
    if (image_running_restore(image) != NULL) {
        return "A restore is running, and may need what this would erase. Try again afterwards.";
    }
    if (bytes_equal(action, BYTES("purge"))) {
        b->out->number = r->purge + 1;
        return purge(b->in->topic, r);
    }
    if (!erases || r->state == BACKUP_ENABLED) {
        return erases ? "Run 'weir backup disable' before erasing the whole backup."
                      : "The action is unknown.";
    }
    r->state = BACKUP_ERASING;
    return NULL;
}

static void decide(struct metadata *m, struct metadata_change *change)
{
    const struct backup_change *b = CONTAINER_OF(change, struct backup_change, change);
    struct backup_record r = image_backup(metadata_draft(m));
    const struct backup_record old = r;
    bool is_allowed = image_allows(metadata_draft(m), FEATURE_LEVEL_7);
    const char *refusal = is_allowed ? alter(b, metadata_draft(m), &r)
                                     : "Cannot use backups: " FEATURE_LEVEL_ADVICE ".";

    if (refusal != NULL) {
        b->out->error_code = KAFKA_INVALID_REQUEST;
        b->out->error_message = bytes_of(refusal);
        return;
    }
    if (r.state != old.state || r.keep_ms != old.keep_ms) { /* ends the writer's session */
        r.term++;
        r.hold_ms = 0;
    }
    metadata_put_record(m, &backup_record_message, &r);
    if (r.state == BACKUP_ENABLED) {
        backup_share_folders(m);
    }
}

static void done(struct metadata_change *change)
{
    struct backup_change *b = CONTAINER_OF(change, struct backup_change, change);

    if (change->err != OK) {
        b->out->error_code = metadata_error_of(change->err);
    }
    request_release(b->rq);
}

void handle_alter_backup(struct request *rq, const struct alter_backup_request *in,
                         struct alter_backup_response *out)
{
    struct backup_change *b = ARENA_NEW(rq->arena, struct backup_change);

    if (backup_request_endangers_original(rq)) {
        out->error_code = KAFKA_INVALID_REQUEST;
        out->error_message = bytes_of(has_store(rq->core) ? may_be_copy : cannot_erase);
    } else if (b != NULL) {
        *b = (struct backup_change){
            .change = {.decide = decide, .done = done}, .rq = rq, .in = in, .out = out};
        request_hold(rq);
        audit_change_submit(rq, &b->change);
    }
}
