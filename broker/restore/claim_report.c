/* broker/restore/claim_report.c: the requests with which a check of the heartbeat changes the metadata.
 *
 * Their failures are not the check's, because they say nothing about the store.
 */
#include "broker/restore/claim_report.h"

#include "base/log.h"
#include "broker/restore/claim_marks.h"
#include "broker/restore/claim_watch.h"
#include "broker/restore/directory_location.h"
#include "schema/apis.h"

void claim_finish(struct store_claim *claim)
{
    const struct core *c = claim->store.task.core;

    claim_marks_image_changed(claim); /* it may have changed during the check */
    if (store_access(c) != STORE_GRANTED) {
        const char *why = store_access_failure(store_access(c));

        log_debug(
            "no write access to the object store yet",
            "is_writer=%d has_heartbeat=%d heartbeat_changes=%d is_metadata_old=%d cause=\"%s\"",
            claim->is_writer, claim->exists, claim->watch.changes, claim->watch.is_old,
            why == NULL ? "the heartbeat is being watched" : why);
    }
    directory_location_update(claim->store.task.core, store_access(c) == STORE_GRANTED
                                                          ? LOCATION_IS_DECIDED
                                                          : LOCATION_UNDECIDED);
    claim->step = CLAIM_IDLE;
    claim->done(&claim->store.task);
}

static task_step marked, recorded, schemas_added;

static void mark_as_copy(struct store_claim *claim)
{
    struct task *t = &claim->store.task;
    struct incremental_alter_configs_request_config setting = {
        .name = BYTES(REMOTE_COPY_SETTING), .value = cluster_own_name(t->core->image, t->arena)};
    struct incremental_alter_configs_request_resource cluster = {
        .resource_type = RESOURCE_BROKER, .resource_name = BYTES(""), .configs = {&setting, 1}};
    const struct incremental_alter_configs_request request = {.resources = {&cluster, 1}};

    claim->step = CLAIM_RECORDING;
    task_call(t,
              (struct task_call){.to = task_controller(),
                                 .api = API_INCREMENTAL_ALTER_CONFIGS,
                                 .in = &request,
                                 .out = &claim->altered},
              marked);
}

static void marked(struct task *t)
{
    t->err = OK;
    claim_finish(claim_at(t, CLAIM_RECORDING));
}

void claim_tell_controller(struct store_claim *claim, struct alter_remote_folders_request request)
{
    claim->is_reporting_old = request.is_old;
    if (image_allows(claim->store.task.core->image, FEATURE_LEVEL_5)) {
        claim->step = CLAIM_RECORDING;
        task_call(&claim->store.task,
                  (struct task_call){.to = task_controller(),
                                     .api = API_ALTER_REMOTE_FOLDERS,
                                     .in = &request,
                                     .out = &claim->response},
                  recorded);
    } else if (request.is_copy) {
        mark_as_copy(claim);
    } else {
        claim_finish(claim);
    }
}

static void recorded(struct task *t)
{
    struct store_claim *claim = claim_at(t, CLAIM_RECORDING);

    claim->has_reported_old |=
        claim->is_reporting_old && t->err == OK && claim->response.error_code == KAFKA_NONE;
    t->err = OK;
    claim_finish(claim);
}

void claim_add_newer_schemas(struct store_claim *claim)
{
    struct task *t = &claim->store.task;
    struct restore_remote_snapshot_request request = {
        .cluster = cluster_own_name(t->core->image, t->arena), .skips_acls = true};

    claim->step = CLAIM_RESTORING;
    task_call(t,
              (struct task_call){.to = task_node(t->core->node->broker_id),
                                 .api = API_RESTORE_REMOTE_SNAPSHOT,
                                 .in = &request,
                                 .out = &claim->restored},
              schemas_added);
}

static void schemas_added(struct task *t)
{
    struct store_claim *claim = claim_at(t, CLAIM_RESTORING);

    claim->has_newer_schemas = t->err == OK && claim->restored.error_code == KAFKA_NONE;
    t->err = OK;
    claim_finish(claim);
}
