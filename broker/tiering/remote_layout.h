/* broker/tiering/remote_layout.h: the names of everything that tiered storage writes to the object store.
 *
 *     topics/NAME-TOPICID-FOLDERID/                       the folder of a tiered topic
 *         PARTITION/BASE-END-EPOCH-REST.data              records (storage/remote_object.h)
 *         PARTITION/manifest-REVISION-HISTORY             remote_manifest.h; the highest revision counts
 *         owner                                           written by a cluster that takes the folder over
 *
 * A data key contains the object's whole entry, so a listing is enough to rebuild a partition's list (remote_rebuild.h). No key of
 * a partition is written twice, so a request that takes effect late cannot replace or delete anything newer. No I/O; any thread.
 */
#pragma once

#include "broker/objects/object_store.h"
#include "schema/metadata_records.h"
#include "storage/remote_object.h"

#define REMOTE_TOPICS_FOLDER "topics/"

/* One object of a partition. */
struct remote_entry {
    struct remote_summary summary;
    int64_t end;          /* summary.end_offset, or less after a truncation; not in the key */
    int64_t append_ms;    /* none of its records was appended later */
    uint32_t history;     /* random; a partition gets a new one when its offsets may be reused */
    uint32_t id;          /* random; a rewritten object keeps it */
    uint32_t previous_id; /* the id of the preceding object */
    uint32_t nonce;       /* random for each upload */
};

struct remote_manifest_name {
    int64_t revision;
    uint32_t history;
};

struct remote_key {
    size_t len;
    char at[OBJECT_KEY_BYTES_MAX];
};

static inline struct bytes remote_key_view(const struct remote_key *k)
{
    return (struct bytes){(const uint8_t *)k->at, k->len};
}

/* Folder names end with '/'. A long topic name is shortened. */
void remote_topic_folder(const struct remote_folder_record *r, struct remote_key *out);
void remote_partition_folder(const struct remote_folder_record *r, int32_t partition,
                             struct remote_key *out);

/* These append a name to a partition's folder. */
void remote_key_add_entry(struct remote_key *k, const struct remote_entry *e);
void remote_key_add_manifest(struct remote_key *k, struct remote_manifest_name name);
/* The result sorts after the objects that begin before `offset`, and before all other keys of the partition. */
void remote_key_add_offset(struct remote_key *k, int64_t offset);

enum remote_name_kind {
    REMOTE_NAME_UNKNOWN,
    REMOTE_NAME_ENTRY,
    REMOTE_NAME_MANIFEST,
    REMOTE_NAME_PARTIAL, /* left by an unfinished write to a directory store */
};

struct remote_name {
    enum remote_name_kind kind;
    struct remote_entry entry;
    struct remote_manifest_name manifest;
};

/* `name` is a key without its partition's folder. It is untrusted. */
struct remote_name remote_name_parse(struct bytes name);

enum {
    REMOTE_OWNER_BYTES = 17,                              /* the line with the id */
    REMOTE_OWNER_FILE_BYTES_MAX = REMOTE_OWNER_BYTES + 11 /* with a term */
};

/* The owner file of a restored topic that was deleted. It stays, so that a former owner does not use the folder again. */
#define REMOTE_OWNER_NOBODY BYTES("0000000000000000\n")

/* The owner file holds remote_folder_record.owner_id. A folder without the file belongs to the cluster that created it. */
void remote_owner_key(const struct remote_folder_record *r, struct remote_key *out);
struct bytes remote_owner_text(int64_t owner_id, char room[REMOTE_OWNER_BYTES + 1]);
/* A copy has its original's id, so a reclaim adds a second line with the reclaim term. A term of 0 adds none. */
struct bytes remote_owner_text_with_term(int64_t owner_id, int32_t term,
                                         char room[REMOTE_OWNER_FILE_BYTES_MAX + 1]);
/* Returns the term in the content of an owner file, and removes its line from `text`. Returns 0 if there is no such line. */
int32_t remote_owner_take_term(struct bytes *text);

enum { REMOTE_ENTRY_BYTES = 72 };

/* An entry as __remote_log_state stores it. */
void remote_entry_put(const struct remote_entry *e, uint8_t out[REMOTE_ENTRY_BYTES]);
/* Returns false if the entry is impossible. */
bool remote_entry_read(const uint8_t in[REMOTE_ENTRY_BYTES], struct remote_entry *out);
