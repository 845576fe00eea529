/* broker/core/core.h: one thread, one loop, and everything that belongs to it.
 *
 * A core owns its connections, its partitions with their logs (one storage/store.h), its timers and its
 * memory budget. Nothing of it is touched by another core; what crosses is a message (broker/core/mailbox.h).
 *
 * ONE TURN  1 read the clock  2 drain the mailboxes (bounded)  3 env_poll: sockets, finished jobs
 *           4 the mailboxes again, and timers  5 local messages  6 store_commit(): one journal group for everything appended in this
 *           turn  7 flush mailboxes (one wake per core) and sockets (one send per connection)
 *           8 background quanta. While there was traffic between cores within the last millisecond it
 *           watches its mailboxes for up to node.spin_us before it sleeps; idle, it costs nothing.
 */
#pragma once

#include "base/env.h"
#include "base/hash_map.h"
#include "base/list.h"
#include "base/memory_budget.h"
#include "base/timer_wheel.h"
#include "broker/cluster/core_state.h"
#include "broker/core/feature_level.h"
#include "broker/core/fetch_memory.h"
#include "broker/core/mailbox.h"
#include "broker/core/memory_held.h"
#include "broker/core/metrics.h"
#include "broker/partition/core_state.h"
#include "broker/replica/core_state.h"

struct compression;
struct config;
struct connections; /* broker/clients/connection.h */
struct image;       /* broker/image/image.h */
struct listeners;   /* broker/clients/listener.h */
struct node;        /* broker/core/node.h */
struct peers;       /* broker/peers/peers.h */
struct store;

/* Bounds of one turn. */
enum {
    CORE_MESSAGES_PER_TURN = 256,
    CORE_EVENTS_PER_TURN = 256,
    CORE_TIMERS_PER_TURN = 256,
    CORE_TURN_HOOKS_MAX = 15,
};

/* A socket of this core: what env_watch() gets as its tag. */
struct core_socket {
    void (*ready)(struct core *c, struct core_socket *s, uint32_t ready);
    int socket;
};

/* A job for a helper lane; done() runs on the core whose poller is job.home. */
struct core_job {
    struct env_job job;
    void (*done)(struct core *c, struct core_job *job);
};

/* broker/core/spare_memory.c's own. */
struct core_spare {
    struct timer timer; /* pending: the core is busy */
    uint64_t turns_seen;
    struct core_job job; /* while `giving` */
    bool giving;
};

/* What the node uses of its machine: broker/core/resources.h. */
struct resources {
    bool has_disk, has_process;      /* false: the next line, or the one after it, is unknown */
    struct env_disk_space disk;      /* the file system of the data directory */
    uint64_t resident_bytes, cpu_ms; /* of the process */
};

/* broker/core/resources.c's own. */
struct core_resources {
    struct resources last, next; /* `next` is the job's */
    struct core_job job;
    bool is_measuring;
    struct list waiters;
    struct timer timer;
};

enum { CORE_CHORE_US = 500, CORE_DISK_WHY_BYTES = 256 };

/* broker/clients/admission.c's own. */
struct admission {
    struct list waiting;
    struct timer timer;
    bool closed;
    bool outside; /* others have a cluster that does not know this disk */
};

/* broker/controller/readiness.c's own. */
struct readiness {
    uint64_t opened_us;
    bool started_in_cluster; /* fixed before the cores run, so any thread may read it */
    bool announced;
};

struct core {
    int index;
    struct node *node;
    struct env *env;
    const struct config *config; /* immutable, shared by all cores */
    struct env_poller *poller;
    struct mailbox mailbox;
    struct timer_wheel timers;
    struct store *store;              /* NULL: this node keeps nothing (tests of the engine) */
    const struct image *image;        /* newest metadata this core has seen; broker/image/image.h */
    enum feature_level feature_level; /* of `image`, for modules that cannot see images */
    uint64_t image_us;                /* when it came; 0: with the start */
    uint64_t now_us;                  /* read once per turn, and again after a wait */
    int64_t wall_ms;
    struct core_stats stats; /* broker/core/metrics.h */

    /* What modules keep here, each its own: the core looks at none of it. */
    char disk_why
        [CORE_DISK_WHY_BYTES]; /* node_life.c: why the store refuses appends, "" while it does not */
    struct core_raft raft;
    struct core_partitions partitions;
    struct core_cluster cluster;
    struct restore_core *restore; /* restore/restore_core.h; NULL without a store */
    struct backup_writer *backup; /* backup/writer.h; on core 0, while there is a backup */
    struct list durable_maps;     /* maps/durable_map.c */
    struct tiering *tiering;      /* tiering/tiering.h; NULL until needed */
    struct cluster_backup
        *cluster_backup; /* restore/cluster_backup.h; on core 0, if there is a store */
    struct directory_location *location; /* restore/directory_location.h; on core 0 */
    struct list markings; /* coordinators/marking.h: ends of transactions under way */
    struct list
        transaction_checks; /* coordinators/transaction_check.h: in the order of their requests */
    struct list transactions_asked; /* coordinators/transaction_call.h: questions of other nodes */
    struct peers *peers;            /* peers/peers.h; NULL: the node is in no cluster */
    struct fetch_memory fetch_memory;
    struct share_core *share_core;         /* queues/share_core.h; NULL until needed */
    struct share_sessions *share_sessions; /* coordinators/share/share_session.h */
    struct compression *compression;       /* handlers/produce.c; NULL until needed */
    struct admission admission;            /* clients/admission.h */
    struct readiness readiness;            /* controller/readiness.h */
    struct connections *connections;       /* clients/connection.h */
    struct handshakes *handshakes;         /* security/handshake.h; NULL until needed */
    struct listeners *listeners;           /* core 0 only: clients/listener.h */
    struct metadata *metadata;             /* core 0 only: metadata/metadata.h */
    struct list forwarded;                 /* clients/forward_serve.c */
    struct list kept_responses;            /* clients/kept_responses.c */
    struct list broker_calls; /* calls/broker_call.h: requests that are being served here */
    struct audit *audit;      /* security/audit.c; NULL: there is no audit trail */
    struct internal_growth *internal_growth; /* core 0 only: internal_growth.c */
    struct registering *registering;         /* core 0 only: metadata/registration.c */
    struct broker_watch *broker_watch;       /* core 0 only: metadata/broker_watch.c */
    struct queue_expirer *queue_expirer;     /* core 0 only: queues/limits/queue_expirer.h */
    struct balancer *balancer;               /* core 0 only: balancer/balancer.h */
    const struct disk_reports *disk_reports; /* core 0 only: controller/disk_reports.h */
    struct list auto_creations;              /* metadata/auto_create.c, with the next two */
    struct map auto_topics;
    uint64_t auto_seed;
    struct http_listeners *http;           /* core 0 only: http/http_listeners.h; NULL: none */
    bool is_diagnosing;                    /* core 0 only: handlers/describe_diagnostics.c */
    struct metadata_syncs *metadata_syncs; /* calls/metadata_sync.c; NULL after shutdown began */
    struct registry_core *registry;        /* registry/registry_service.h */
    struct validation_core *validation;    /* registry/validation/; NULL until needed */
    struct link_tasks *link_tasks;         /* core 0 only: links/link_task.c; NULL until needed */
    struct mirror_core *mirrors;           /* links/: the fetchers of mirror partitions; likewise */
    struct outbound_core *outbound;        /* outbound/outbound.h; likewise */
    struct telemetry_core *telemetry;      /* telemetry/telemetry_core.h; likewise */
    struct sqs_router *sqs_router;         /* sqs/route/; likewise */
    struct sqs_forwarders *sqs_forwarders; /* sqs/sns/; likewise */
    struct core_spare spare;               /* core/spare_memory.c */
    struct core_resources resources;       /* core/resources.c */
    struct memory_seen memory_seen;        /* core/memory_held.h */
    size_t memory_held;                    /* when its bounds were last set */
    struct memory_account memory[MEMORY_KIND_COUNT]; /* of node->memory */

    struct checkpoint_core *checkpoints; /* checkpoint/local_cut.h; NULL until needed */
    /* While a checkpoint is taken, no transaction is committed, and no forwarder or dead letter begins a write. */
    uint64_t commits_held_until_us, copies_held_until_us;

    /* The loop's own from here on. */
    struct list chores; /* those that want to run now */
    struct timer stop_timer;
    uint64_t busy_us;    /* total time not spent waiting for events */
    uint64_t crossed_us; /* when a message of another core was last seen */
    int watch_trust;     /* rises when watching the mailboxes pays, falls when it does not */
    int watch_skipped;
    bool again;        /* there is work for the next turn */
    bool mailbox_full; /* a ring was full: flush soon */
    bool stop_begun;   /* core 0 */
    bool retiring, parting, stopping, stopped;
    /* The few modules that run in every turn, so that a turn need not search all modules. Each list ends with NULL. */
    const struct core_module *hooks_from;
    void (*turn_hooks[CORE_TURN_HOOKS_MAX + 1])(struct core *c);
    bool (*turn_end_hooks[CORE_TURN_HOOKS_MAX + 1])(struct core *c);
};

#define ASSERT_ON_CORE(core) ASSERT(core_is_current(core))

/* Is this the core whose turn runs on this thread? */
bool core_is_current(const struct core *c);
/* Start and end of a node: what follows on this thread is done in the name of core c, whose loop does not
 * run; NULL: of none. Returns whose name it was. */
const struct core *core_act_as(const struct core *c);

/* Which core owns a partition (broker/core/partition_cores.h). The result can change once, before this node first has a replica of
 * the partition. The node's own logs (the zero topic id) belong to core 0. */
struct uuid;
int core_of_partition(const struct node *n, const struct uuid *topic_id, int32_t partition);

/* Metadata changed: c->image is the new one, and every module is told (broker/core/module.h). The old one is the
 * caller's again. */
void core_image_set(struct core *c, const struct image *image);

/* Runs m->run once, later in this turn or in the next, on this core. */
void core_later(struct core *c, struct message *m);

/* Calls t->fire on this core after the delay; cancel with timer_wheel_cancel(&c->timers, t). */
void core_timer(struct core *c, struct timer *t, uint64_t delay_us);

/* Runs chore->run at the end of this turn, or of the next. */
void core_chore_add(struct core *c, struct core_chore *chore);
/* The same for one that waits, whatever it said before. */
void core_chore_wake(struct core_chore *chore);
void core_chore_cancel(struct core_chore *chore);

/* Mailbox, clock and poller; node, index, env and config are set. Half-built after an error:
 * core_deinit() is right in any case. */
enum err core_init(struct core *c, struct core *const *peers, int count);
/* No core of the node runs any more, and the lanes with jobs of this one have ended. */
void core_deinit(struct core *c);
/* The same, for a module that is about to free its jobs: those that ended after the core's last turn are forgotten. Call it only
 * from the free() hook: it also forgets the store's jobs, and closing the store would wait for them for ever. */
void core_jobs_drop(struct core *c);

/* One turn (env_thread_start's step); false once the core has stopped. */
bool core_turn(void *core);
