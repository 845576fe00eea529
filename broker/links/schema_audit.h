/* broker/links/schema_audit.h: finds the ids that mirrored records may use, and that mean other schemas here than on a Weir source.
 *
 * Records may have arrived unchecked: under an older release, or while the step `schemas` was skipped. A conflict is listed
 * (missing_schemas.h), so it is still known when the source is lost. A link that names a registry has registry_job.h instead.
 * If records may have arrived without their schemas, the audit also copies the missing versions of the mirrors' subjects.
 * OWNER: the core of the step.
 */
#pragma once

#include "broker/links/missing_schemas.h"
#include "protocol/registry/client/registry_version.h"
#include "schema/api_versions.h"
#include "schema/registry_request.h"

/* The audit's position. It is kept between rounds, because a large registry takes several rounds.
 * Initially zero. */
struct schema_audit_progress {
    int64_t offset;  /* an index into the source's list of versions */
    uint64_t due_us; /* 0 until the list has been read once */
};

struct schema_audit {
    struct step_task step;
    struct schema_copy *copy; /* the step's release() passes it to schema_copy_cancel() */

    /* Private from here on. */
    task_step *done;
    struct schema_audit_progress *progress, final;
    uint64_t until_us;
    struct api_versions_request probe_request;
    struct api_versions_response probe_response;
    struct registry_request_request request;
    struct registry_request_response response;
    const struct json_node *page;
    size_t next; /* an index into `page` */
    struct registry_version version;
    char link_subject[MISSING_SCHEMA_SCOPE_BYTES];
};

/* a->step must be initialized. done() gets its task, now or later, with a failure if an id conflicts or was not compared. */
void schema_audit_start(struct schema_audit *a, struct schema_audit_progress *progress,
                        task_step *done);
