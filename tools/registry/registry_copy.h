/* tools/registry/registry_copy.h: makes a registry contain everything of another, with the same ids. It prints nothing.
 *
 * A copy can be repeated, and then sends only what is missing. No other client may take an id meanwhile. Weir ensures that by
 * assigning ids from a range. In other registries the contexts that change are put in IMPORT mode, and their modes are restored at the end,
 * also after an error or an interrupt.
 */
#pragma once

#include "protocol/registry/client/copy_plan.h"
#include "tools/registry/registry_client.h"

struct registry_copy {
    const struct registry_contents *from; /* see registry_read.h and export_file.h */
    struct registry_client *to;
    struct arena *arena;                /* for the plan and the texts below */
    struct registry_progress *progress; /* may be NULL */
    bool is_dry_run;
    /* The user vouches that the source has the right schemas for the ids that records in the destination use, but
     * for which the destination has no schema. */
    bool supplies_missing;

    /* Results; the caller zeroes them. In a dry run they say what would happen. */
    size_t added, present, deleted, settings;
    /* ids that records in the destination use, and that get a schema */
    size_t missing_ids;
    size_t changed_guids;          /* added versions that got another GUID than they had */
    struct copy_problems problems; /* conflicts, or what the destination refused */
    /* The source's contexts and subjects that are left in IMPORT mode, for example by an earlier copy that was killed. */
    struct bytes *importing;
    size_t importing_count;
};

/* OK even if single versions or settings were refused; see `problems`. Returns ERR_EXISTS if there are conflicts,
 * or missing_ids without supplies_missing: then nothing was changed. Other errors as in schema_fetch.h. */
enum err registry_copy_run(struct registry_copy *copy);
