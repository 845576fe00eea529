/* broker/tiering/manifest_download.c: downloads and parses one manifest.
 *
 * A manifest that names another partition or revision than its key counts as corrupt.
 */
#include "broker/tiering/manifest_download.h"

enum { ARENA_BYTES = 2 * REMOTE_MANIFEST_BYTES_MAX };

void manifest_download_start(struct manifest_download *d, struct remote_job *j, remote_step *next)
{
    size_t len = (size_t)MIN(d->bytes, (uint64_t)REMOTE_MANIFEST_BYTES_MAX) + 1;

    arena_deinit(&d->arena);
    arena_init(&d->arena, ARENA_BYTES);
    j->request = (struct object_request){.verb = OBJECT_GET,
                                         .get = {.len = len, .to = arena_alloc(&d->arena, len)}};
    if (d->arena.exhausted) {
        remote_job_fail(j, "out of memory");
        return;
    }
    j->key = ((struct tiered_log *)j->owner)->session->folder;
    remote_key_add_manifest(&j->key, d->name);
    remote_job_submit(j, next);
}

enum err manifest_download_parse(struct manifest_download *d, const struct remote_job *j,
                                 struct remote_manifest *out)
{
    const struct partition *p = ((struct tiered_log *)j->owner)->partition;

    if (j->request.err != OK) {
        return fail(ERR_NOT_FOUND, "the manifest was replaced while it was read");
    }
    TRY(remote_manifest_parse((struct bytes){j->request.get.to, j->request.get.got}, &d->arena,
                              out));
    if (!uuid_equal(out->topic_id, p->key.topic_id) || out->partition != p->key.partition ||
        out->revision != d->name.revision) {
        return fail(ERR_CORRUPT, "the manifest belongs to another partition");
    }
    return OK;
}

void manifest_download_deinit(struct manifest_download *d)
{
    arena_deinit(&d->arena);
}
