/* broker/tiering/manifest_download.h: a step of a partition's job that downloads a manifest which a listing has shown. */
#pragma once

#include "broker/tiering/tiered_log.h"

/* Initially zero. */
struct manifest_download {
    /* The caller copies these two from the listing. */
    struct remote_manifest_name name;
    uint64_t bytes;

    struct arena arena; /* private */
};

/* Overwrites j->key. The job fails if the store does, or if memory runs out. */
void manifest_download_start(struct manifest_download *d, struct remote_job *j, remote_step *next);
/* Call it from `next`. *out is valid until the next download. ERR_NOT_FOUND, or an error of remote_manifest_parse(). */
enum err manifest_download_parse(struct manifest_download *d, const struct remote_job *j,
                                 struct remote_manifest *out);
void manifest_download_deinit(struct manifest_download *d);
