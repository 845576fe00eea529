/* tools/commands/consume_internal.h: the parts of `weir consume`.
 *
 *     cmd_consume.c       options and the read loop
 *     consume_sources.c   which topics and partitions are read, and from which offset
 *     consume_count.c     positions that count records: -N and +N
 *     consume_offline.c   partitions that have no leader when the command starts
 *     consume_filter.c    which records are printed
 *     consume_group.c     --group: rebalances and commits
 *     consume_print.c     records on standard output
 *
 * Functions that return int print their errors and return an exit code.
 */
#pragma once

#include "tools/cli/cli.h"
#include "tools/cli/cli_pattern.h"
#include "tools/client/consumer.h"
#include "tools/client/group_session.h"
#include "tools/registry/record_decoder.h"

/* A set of partitions of one topic, and the reader for them. Partitions that are added to the topic later get a new source. */
struct consume_source {
    struct consume_source *next;
    struct bytes topic;
    struct uuid topic_id;
    int32_t topic_partitions; /* the topic's partition count when this source was opened */
    struct consumer_partition *partitions;
    int64_t *committed; /* parallel to `partitions`; -1: no committed offset */
    int32_t count;
    struct consumer *reader; /* NULL while no partition is left to read */
    /* Parallel to `partitions`: true while the partition is waiting for a leader. Its `at` and `to` then both equal its committed
     * offset, so the partition is neither read nor committed. */
    bool *waits;
    int32_t waiting_count;
    uint64_t opened_us;
    bool reported_waiting;
};

struct consume {
    struct cli *cli;
    /* Options. */
    struct cli_position from, to;
    bool has_to; /* --to or -e */
    bool read_committed;
    int64_t count_max, idle_ms; /* -1: no limit */
    struct bytes null_text;     /* printed for a null key or value */
    struct cli_pattern regexes, grep;
    bool has_filter;
    /* The partitions being read. */
    struct consume_source *sources, *last_source;
    struct arena source_arena; /* reset by consume_close_sources() */
    struct arena scratch;      /* reset at each turn of the read loop */
    bool has_started;          /* some partition has had a leader */
    /* State for --group. */
    struct group_session *session; /* NULL: no group */
    uint64_t layout;               /* topics_layout() of the subscription at the last join */
    /* Output. */
    struct record_decoder *decoder; /* NULL: records are printed as they are */
    struct arena record;
    int64_t count;      /* number of records printed */
    int64_t read_count; /* number of records read, including those that the filter dropped */
    bool explained_null;
};

/* ---- consume_sources.c ---- */

/* Do the arguments contain a glob, or is there a --regex? */
bool consume_has_patterns(const struct consume *k);
/* Current metadata of the selected topics, in k->scratch. With `strict`, topics named in full must exist. */
int consume_topics(struct consume *k, bool strict, struct metadata_response_topics *out);
/* For use without a group. Opens a source for the selected partitions that have none, and finishes the sources of deleted topics.
 * Unless `first` is true, new partitions are read from their start. */
int consume_update_sources(struct consume *k, bool first);
/* Opens a source for these partitions. `committed` has each partition's starting offset, or -1 to start at --from. */
int consume_open_source(struct consume *k, const struct metadata_response_topic *topic,
                        struct int32_array partitions, const int64_t *committed);
/* Sets the bounds of all partitions of `s`, and where to start and stop in them. */
int consume_choose_offsets(struct consume *k, struct consume_source *s);
/* Creates a reader for these partitions of the source's topic. */
int consume_new_reader(struct consume *k, const struct consume_source *s,
                       struct consumer_partition *partitions, struct consumer **out);
void consume_finish_source(struct consume_source *s);
void consume_close_sources(struct consume *k);
/* Handles ERR_USAGE from the source's reader. Returns CLI_OK if it has moved the position so that reading can continue. */
int consume_refused(struct consume *k, struct consume_source *s);

/* ---- consume_count.c ---- */

/* Converts a position -N or +N to offsets[i] for each partition of `s`. If `wanted` is not NULL, skips the partitions with
 * wanted[i] >= 0. It has to read the records to count them, because markers, aborted records and compaction leave gaps in the
 * offsets. */
int consume_count_records(struct consume *k, const struct consume_source *s,
                          const struct cli_position *position, const int64_t *wanted,
                          int64_t *offsets);

/* ---- consume_offline.c ---- */

/* Sets the leader and both epochs of a partition that has no position yet. */
void consume_set_leader(struct consumer_partition *p, const struct metadata_response_topic *topic);
/* Starts reading each waiting partition whose last known leader responds. It does not retry. After a wait it fetches the
 * group's offsets again, because a forced recovery may have moved them back. */
int consume_start_waiting(struct consume *k, struct consume_source *s, bool has_waited);
/* Called every second. Retries the waiting partitions with their current leaders, and warns once if some keep waiting. */
int consume_retry_waiting(struct consume *k);
/* Called when all other partitions have been read. Waits a few seconds for the waiting partitions to get leaders. Sets *found if one
 * of them can be read now. Otherwise fails if any partition is still waiting. */
int consume_finish_waiting(struct consume *k, bool *found);
int32_t consume_waiting_count(const struct consume *k);

/* ---- consume_filter.c ---- */

/* Reads -k, -H and --grep. */
int consume_filter_init(struct consume *k);
/* Allocates in the arena k->record. The caller must check whether that arena is exhausted. */
bool consume_filter_matches(struct consume *k, const struct consumed *record,
                            const struct record_json *shown);

/* ---- consume_group.c ---- */

/* Replaces all sources by the partitions that the group assigns. */
int consume_group_join(struct consume *k);
/* Fetches s->committed again. */
int consume_group_reload(struct consume *k, const struct consume_source *s);
/* Commits and sends a heartbeat. Rejoins the group if it is rebalancing, or if `check_topics` is true and the topics have changed.
 * Sets *rejoined in both cases. */
int consume_group_maintain(struct consume *k, bool check_topics, bool *rejoined);
/* Commits and leaves, also after Ctrl-C. */
int consume_group_leave(struct consume *k);

/* ---- consume_print.c ---- */

void consume_print_begin(const struct consume *k);
/* Prints one record in the selected format, if it passes the filter. Fails with ERR_NOMEM. */
enum err consume_print(struct consume *k, struct bytes topic, const struct consumed *record);
void consume_print_end(const struct consume *k);
