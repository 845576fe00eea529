/* broker/links/link_change.h: what the requests that change links and mirrors share. */
#pragma once

#include "broker/core/request.h"
#include "broker/image/cluster_links.h"
#include "broker/metadata/metadata.h"

/* Returns null if the fields that a user chooses are valid, and otherwise what is wrong. The text has no secret. Any core. */
struct bytes link_check(const struct image *image, const struct link_record *link,
                        struct arena *arena);
/* The part of link_check() that keeps secrets out of the addresses. Addresses are audited even if the outcome of a request is unknown, so
 * check them before the change is submitted. Either may be null. */
struct bytes link_check_addresses(struct bytes bootstrap_servers, struct bytes url);

/* What a change may have to check so that no group skips records. See upgrade_check.h and replay_search.h. */
enum skip_check {
    SKIP_CHECK_NONE,
    SKIP_CHECK_UPGRADE,
    SKIP_CHECK_MARKS,
    SKIP_CHECK_GAPS,
    SKIP_CHECK_COUNT
};

struct link_change {
    struct request *rq;
    /* Runs on the controller's core 0, and fills in rq->out. */
    void (*decide)(struct metadata *m, struct link_change *c);
    enum kafka_error *error; /* the response's top-level fields */
    struct bytes *message;
    int32_t *result_count; /* may be NULL; set to 0 if the change could not be written */
    /* May be NULL. Returns false for a topic that a failover leaves as it is. */
    bool (*fails_over)(const struct link_change *c, const struct mirror_record *mirror);

    bool is_waiting; /* set by the three checks below that make decide() run again */

    /* Private from here on. */
    struct metadata_change change;
    struct checkpoint_wait *wait;
    struct uuid link_id;
    int64_t applied_revision;
    bool has_asked, lacks_topics; /* the task has said whether it knows what all groups read */
    bool has_given_up, needs_survey;
    enum skip_check check; /* the one that decide() waits for */
    bool has_passed[SKIP_CHECK_COUNT];
    struct uuid_array promoted; /* the topics that this change would promote, sorted */
    int64_t settled_version; /* the coordinators have applied the promotions before this metadata */
};

/* Copies `c` into the request's arena, and holds the request until the audited change is done. */
void link_change_submit(struct link_change c);

/* ---- inside decide() ---- */

void link_change_refuse(struct link_change *c, enum kafka_error error, struct bytes message);
/* Returns the link from the draft. If there is none, refuses the request and returns NULL. */
const struct link_record *link_change_find(const struct metadata *m, struct link_change *c,
                                           struct bytes name);
/* For a failover. Returns false if the link's checkpoint may not be applied completely, or without one, if a running group may lack an
 * offset. decide() must then change nothing: it runs again when that is settled, or else the request is refused. */
bool link_change_is_applied(const struct metadata *m, struct link_change *c,
                            const struct link_record *link);
/* The same for a deletion. Returns false if a coordinator may still have a first offset of a promoted topic. Without the mirror record
 * it would keep that offset, as after a failover. Likewise for a first offset of -1 in any other topic, which it would delete. */
bool link_change_is_settled(const struct metadata *m, struct link_change *c,
                            const struct link_record *link);
/* The same for the promotion of these topics, which it sorts and keeps. Returns false if an older coordinator could leave a group at a
 * first offset (replay_search.h). The link's task checks that too, but either of the two may be an older version. */
bool link_change_may_promote(const struct metadata *m, struct link_change *c,
                             struct uuid_array topics);
/* Returns the record of a topic that becomes a mirror of the link with this change. */
struct mirror_record link_new_mirror(const struct metadata *m, const struct link_record *link,
                                     struct uuid topic_id, struct uuid source_topic_id);
/* Writes the record with a new revision. */
void link_put_mirror(struct metadata *m, struct mirror_record mirror);
/* Counts the link's mirrors that are neither promoted nor failed over. */
int32_t link_count_read_only(const struct image *image, const struct link_record *link);
