/* broker/tiering/remote_import.c: reads a partition's list of objects from the bucket, when its map may have lost it.
 *
 * That takes one listing of the folder, and the newest manifest. A partition that is tiered for the first time cannot be told from
 * one whose map is lost, so it also gets here if it has deleted records before. It finds an empty folder. A restored
 * partition must find its objects.
 */
#include "broker/tiering/tiered_log.h"

#include "base/mem.h"
#include "broker/image/restored_topics.h"
#include "broker/tiering/remote_rebuild.h"

enum { FOUND_BYTES_MAX = 1 << 30, ARENA_BYTES = 64 << 10 };

struct import {
    struct remote_job job;
    struct buf found; /* struct remote_entry */
    struct remote_manifest_name newest;
    uint8_t *manifest;
};

static void adopt(struct import *im, const struct remote_range *range)
{
    struct remote_job *j = &im->job;
    struct remote_list list = {0};
    enum err e = remote_rebuild((struct remote_entry *)(void *)im->found.at,
                                im->found.len / sizeof(struct remote_entry), range, &list);
    struct remote_state state = {
        .range = *range, .sequence = list.count, .revision = im->newest.revision, .sweep_from = 0};

    if (im->newest.revision != 0) {
        state.published =
            (struct remote_published){.name = im->newest, .start = range->start, .end = range->end};
    }
    if (e == OK) {
        tiered_session_adopt(j->owner, &state, &list);
    }
    remote_list_deinit(&list);
    remote_job_fail(j, e == OK ? NULL : "out of memory");
}

static void manifest_read(struct remote_job *j)
{
    struct import *im = (struct import *)j;
    const struct partition *p = ((struct tiered_log *)j->owner)->partition;
    struct remote_manifest m;
    struct arena arena;

    if (j->request.err != OK) {
        remote_job_fail(j, "the manifest was replaced while it was read");
        return;
    }
    arena_init(&arena, ARENA_BYTES);
    enum err e =
        remote_manifest_parse((struct bytes){im->manifest, j->request.get.got}, &arena, &m);

    arena_deinit(&arena);
    if (e == OK && uuid_equal(m.topic_id, p->key.topic_id) && m.partition == p->key.partition &&
        m.revision == im->newest.revision) {
        adopt(im, &m.range);
    } else if (e == OK || e == ERR_CORRUPT) {
        remote_job_fail(j,
                        "the newest manifest is corrupt; if this lasts, delete it from the store");
    } else {
        remote_job_fail(j, err_cause(e));
    }
}

static void read_manifest(struct import *im)
{
    struct remote_job *j = &im->job;

    im->manifest = mem_alloc(REMOTE_MANIFEST_BYTES_MAX);
    if (im->manifest == NULL) {
        remote_job_fail(j, "out of memory");
        return;
    }
    remote_key_add_manifest(&j->key, im->newest);
    j->request = (struct object_request){
        .verb = OBJECT_GET, .get = {.len = REMOTE_MANIFEST_BYTES_MAX, .to = im->manifest}};
    remote_job_submit(j, manifest_read);
}

static void listed(struct remote_job *j)
{
    struct import *im = (struct import *)j;
    const struct object_list *page = &j->request.list;
    const struct partition *p = ((struct tiered_log *)j->owner)->partition;
    enum err e = OK;

    for (uint32_t i = 0; e == OK && i < page->entry_count; i++) {
        struct bytes key = page->entries[i].key;
        struct remote_name name =
            remote_name_parse(bytes_slice(key, j->key.len, key.len - j->key.len));

        if (name.kind == REMOTE_NAME_ENTRY) {
            e = buf_add(&im->found,
                        (struct bytes){(const uint8_t *)&name.entry, sizeof(name.entry)});
        } else if (name.kind == REMOTE_NAME_MANIFEST) {
            im->newest = name.manifest;
        }
    }
    if (e != OK) {
        remote_job_fail(j, "out of memory");
    } else if (j->after.len > 0) {
        remote_job_list(j, 0, listed);
    } else if (im->newest.revision != 0) {
        read_manifest(im);
    } else if (im->found.len > 0) {
        struct remote_range range =
            remote_rebuild_guess((struct remote_entry *)(void *)im->found.at,
                                 im->found.len / sizeof(struct remote_entry));

        adopt(im, &range);
    } else if (image_restored_end(j->image, p->key.topic_id, p->key.partition) > 0) {
        remote_job_fail(j, TIERED_WRONG_STORE);
    } else {
        tiered_session_adopt(j->owner, NULL, NULL);
        remote_job_succeed(j);
    }
}

static void start(struct remote_job *j)
{
    buf_init(&((struct import *)j)->found, FOUND_BYTES_MAX);
    j->key = ((struct tiered_log *)j->owner)->session->folder;
    remote_job_list(j, 0, listed);
}

static void deinit(struct remote_job *j)
{
    buf_deinit(&((struct import *)j)->found);
    mem_free(((struct import *)j)->manifest);
}

const struct remote_job_kind remote_import_job = {"list the object store", sizeof(struct import),
                                                  start, NULL, deinit};
