/* broker/partition/fetch_part.h: one partition of a fetch: a look at it, a read, and the wait for more.
 *
 * A part goes from the fetch's core to the partition's and back, in two ways. A VISIT answers everything and
 * may read; whatever it read stays with the owner (struct fetch_data) and is lent until fetch_data_return().
 * A WAIT leaves the part in the partition's list; it comes back once when enough new bytes are visible or
 * the partition changed. The next visit ends a wait that has not come back.
 *
 * Nothing is lost between the two: a visit notes how many bytes were visible, and a wait that finds more
 * comes back at once.
 */
#pragma once

#include "broker/partition/partition_read.h"

/* Up to this many bytes, waking another core costs more than the records do. */
enum { FETCH_SMALL_BYTES = 16 << 10 };

/* What one read gave. On the owner's heap; borrowed by the fetch until the reply is sent. */
struct fetch_data {
    struct partition_read source; /* its results are for the borrower to look at */
    bool is_sent; /* set by the borrower: it is part of a response, and counts as traffic */
    struct core *home;
    struct partition *partition; /* kept by it */
    struct message message;
    struct fetch_data *next; /* way home */
    struct list_link
        out; /* core->partitions.fetches_out of its home, from the read's start to the release */
};

struct fetch_part {
    struct partition_op op; /* topic_id and partition are the caller's to set */

    /* The question. */
    int64_t offset;
    int32_t current_leader_epoch, last_fetched_epoch; /* -1: none */
    int32_t bytes_max;                                /* of the partition */
    bool any_replica;  /* one that follows may answer, with what it knows to be committed */
    struct bytes rack; /* of the consumer, if it may be sent to a replica there; else empty */
    bool committed;    /* nothing past the last stable offset */
    bool is_for_link;  /* the client is a cluster link */
    bool settled;      /* answered without a visit: `error` is set */
    /* For one visit. */
    size_t budget;    /* 0: do not read, unless first_whole */
    bool first_whole; /* KIP-74: one batch even past the budget */
    void (*visited)(struct fetch_part *part);
    /* For one wait. */
    uint64_t wanted; /* new bytes */
    void (*woken)(struct fetch_part *part);
    void (*outdated)(struct fetch_part *part); /* see tail_watch_join() */
    void *context;                             /* the caller's */

    /* The answer. With an error, and in these only, offsets are -1. */
    enum kafka_error error;
    int64_t high_watermark, last_stable, log_start; /* log_start may be LOG_START_UNKNOWN */
    int64_t transactions_end;                       /* transactions_noted_end() */
    int32_t diverging_epoch;                        /* -1: it does not diverge (KIP-595) */
    int64_t diverging_end;
    struct fetch_data *data; /* NULL: no bytes */
    int32_t near;            /* node of a replica to be read from instead; -1: this one */
    bool more;               /* there is something to read, but the budget was too small */
    bool is_downloading; /* the records are remote and not here yet; a wait ends when they are */
    bool ended_wait;     /* the visit took it out of its wait */
    bool changed;        /* woken: not because of bytes */
    uint64_t gained;     /* woken: new bytes */
    bool is_end_hidden;  /* set by a visit: the ends in the answer are only lower bounds */

    /* For tail_watch.h. Only the fetch's core uses these, except that a visit sets is_from_leader. */
    bool is_from_leader;
    bool has_wait;            /* a wait has neither come back nor been ended */
    bool is_at_tail;          /* the answer is from the watch, which also replaces the wait */
    struct tail_watch *watch; /* NULL: none */
    struct list_link watching;

    /* fetch_part.c's own. */
    struct replica_confirmation confirmation;
    bool confirmed; /* this replica led when that was asked */
    struct message wait;
    struct core *wait_from;   /* op.from may be set anew while it waits */
    struct list_link waiting; /* partition->fetch_waiting */
    struct partition *waits_at;
    struct remote_wait download;
    int64_t download_offset;
    uint64_t seen_bytes;
    int64_t seen_stable;
    bool seen_all; /* all that was visible was stable */
    int32_t seen_epoch;
};

static inline size_t fetch_part_bytes(const struct fetch_part *part)
{
    return part->data == NULL ? 0 : part->data->source.read.bytes;
}

/* On core `from`; part->data is NULL. visited() may be called within. */
void fetch_part_visit(struct core *from, struct fetch_part *part);
/* On core `from`, after a visit without error. woken() is never called within. */
void fetch_part_wait(struct core *from, struct fetch_part *part);

/* Gives back what parts[0..count) borrowed; their data is NULL then. On the core `from` of the fetch. */
void fetch_data_return(struct core *from, struct fetch_part *parts, int32_t count);

/* On the owner. Reads up to FETCH_SMALL_BYTES from `offset`, for a reader of either isolation level. Returns NULL if that takes a
 * wait, fails, or meets an aborted transaction. */
struct fetch_data *fetch_data_read_tail(struct partition *p, int64_t offset);
/* Gives back reads of one core, linked by `next`, that no part holds. `first` may be NULL. */
void fetch_data_return_chain(struct core *from, struct fetch_data *first);

/* No core runs any more and all connections are closed: frees what was being read or on its way back to this core. */
void fetch_data_drop(struct core *c);

/* On the owner, called by partition_events.c: the high watermark moved, or the partition changed. */
void fetches_wake(struct partition *p);
