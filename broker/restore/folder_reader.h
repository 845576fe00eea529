/* broker/restore/folder_reader.h: reads a topic's folder in the object store, one partition at a time. It downloads no records. */
#pragma once

#include "broker/restore/other_clusters.h"
#include "broker/tiering/remote_list.h"

enum { FOLDER_READER_HELPERS = 16 };

struct folder_reader {
    struct other_clusters clusters; /* also contains the reader's task */
    struct remote_folder_record folder;

    struct bytes owner; /* the first line of the owner file, or null */
    int32_t owner_term; /* its reclaim term, or 0 */

    uint32_t history; /* if not 0, a manifest of this history is preferred to newer ones */

    /* The results for one partition, valid until the next read. */
    bool has_manifest;
    struct remote_manifest manifest;
    struct buf entries;     /* array of struct remote_entry */
    int64_t archived_count; /* how many of the entries cannot be read before they are retrieved */

    struct folder_reader *parent;  /* of a helper */
    struct folder_reader *helpers; /* FOLDER_READER_HELPERS of them, or NULL */

    /* Private. */
    task_step *done;
    int32_t partition;
    struct remote_key key, after;
    struct remote_manifest_name newest;
    uint64_t newest_bytes;
    struct arena manifest_arena;
    bool wants_entries;
    int attempts;
};

static inline struct folder_reader *folder_reader_of(struct task *t)
{
    return CONTAINER_OF(t, struct folder_reader, clusters.store.task);
}

/* Initializes a zeroed reader for a request, like store_task_serve(). */
void folder_reader_serve(struct folder_reader *r, struct request *rq);
/* Parses a folder's name, which must stay valid, into r->folder. A long topic name is truncated there. Returns false if the name is
 * invalid. */
bool folder_reader_select(struct folder_reader *r, struct bytes name);
/* Adds readers of the selected folder, which divide the memory of one and are freed with `r`. None may be reading when the request is
 * answered. Returns ERR_NOMEM. */
enum err folder_reader_add_helpers(struct folder_reader *r);
/* Reads the folder's owner file into r->owner and r->owner_term. */
void folder_reader_read_owner(struct folder_reader *r, task_step *done);
/* True if the owner file that was read gives the folder to another cluster. `own` is this cluster's record of the folder. */
bool folder_reader_is_taken(const struct folder_reader *r, const struct image *image,
                            const struct remote_folder_record *own);
/* Reads the partition's newest manifest, and if `wants_entries`, the names of all its objects. The task fails with ERR_CORRUPT or
 * ERR_UNSUPPORTED if that manifest cannot be used. */
void folder_reader_read(struct folder_reader *r, int32_t partition, bool wants_entries,
                        task_step *done);
/* Is the topic's name in r->folder certain to be complete? */
bool folder_reader_has_whole_name(const struct folder_reader *r);
/* Returns the folder's record if this cluster has deleted its topic and not yet emptied it, and otherwise NULL. */
const struct remote_folder_record *folder_deleted_here(const struct image *image,
                                                       const struct remote_folder_record *folder);
