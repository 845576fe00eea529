/* broker/core/node.h: one broker: its cores, its data directory, its place in the cluster.
 *
 * Everything the broker has is reached from struct node; there are no globals, so several nodes live in one
 * process (tests/sim). How it comes to be and ends: broker/node_life.h.
 */
#pragma once

#include "base/limits.h"
#include "base/memory_budget.h"
#include "base/network.h"
#include "base/uuid.h"
#include "broker/config/descriptors.h"
#include "broker/config/endpoints.h"
#include "broker/config/voters.h"
#include "broker/core/clock_file.h"
#include "broker/core/collect.h"
#include "broker/core/memory_reserve.h"
#include "broker/core/partition_cores.h"

struct api_exchange;
struct core_module;
struct machine_kind;
struct object_backend;
struct peer_handler;
struct quota_buckets;
struct dispatch_row;
struct sasl_server;
struct store_recovery;

enum { CLUSTER_ID_BYTES_MAX = 249 };

/* How long a clean stop waits for requests that are being served. */
enum { NODE_STOP_US = 5 * 1000 * 1000, NODE_RETIRE_US = 3 * 1000 * 1000 };

struct node_options {
    struct env *env;
    const struct config *config;
    struct bytes
        data_dir; /* null: nothing is stored and there is no metadata (tests of the engine) */
    /* data_dir as an absolute path without links; outlives the node. NULL: the same as data_dir. */
    const char *resolved_data_dir;
    int core_count;        /* 1 .. CORE_COUNT_MAX */
    uint64_t memory_bytes; /* that the process may use */
    uint64_t files_max;    /* descriptors that it may have; 0: any number */
    /* Those that begin the cluster together, this node among them, by number; they outlive the node. */
    const struct node_voter *voters;
    int voter_count;
    const struct env_endpoint *seeds; /* of the cluster that it is to join; they outlive the node */
    int seed_count;
    /* This node and the seeds begin a cluster of this name together; outlives the node. NULL: it joins theirs. */
    const struct uuid *seeds_begin;
    bool clustered;     /* there are other nodes, or will be */
    int node_count_max; /* of the cluster; 0: NODE_COUNT_MAX. For tests, to which that is a lot */
    const struct network
        *network; /* where others reach this machine; outlives the node. NULL: not known */
    struct env_poller *owner; /* woken when a node that mends stops by itself; may be NULL */
    uint64_t spin_us;         /* 0 with one processor and in simulation */
    /* Which APIs are served; NULL: dispatch_find, all that have a handler. */
    const struct dispatch_row *(*api_find)(int16_t api_key);
    void (*api_serve)(struct api_exchange *x); /* broker/http/api_exchange.h; NULL: no HTTP API */
    /* broker/objects/object_backend.h; NULL: the store that the settings name, if any */
    const struct object_backend *object_backend;
};

struct client_view;
struct request;

struct node {
    struct env *env;
    const struct config *config;
    struct node_options options;
    char data_dir[ENV_PATH_BYTES];
    const char *resolved_data_dir; /* see node_options; never NULL */
    int32_t broker_id;
    bool is_broker, is_controller; /* process.roles; at least one */
    char cluster_id[CLUSTER_ID_BYTES_MAX + 1];
    struct uuid directory_id; /* of the data directory */
    struct uuid founder;      /* of its cluster, as broker/cluster/identity.h has it; core 0 */
    uint32_t quorum_term;     /* likewise */
    bool is_quorum_source;    /* likewise */
    uint64_t incarnation;     /* of this process */
    struct endpoints endpoints;
    bool has_moved;               /* at startup, the metadata had another address for this node */
    struct peer_history *history; /* broker/peers/peer_history.h; NULL without a data directory */
    /* Core 0 sets these three (broker/cluster/history_keeper.h). */
    _Atomic uint32_t history_step;         /* the last saved step of this run */
    _Atomic bool is_cut_off;               /* it is giving up, and talks to no other node */
    _Atomic bool has_unconfirmed_location; /* broker/restore/directory_location.h */
    _Atomic bool is_restoring;             /* restored or forked, and has not fully rejoined */
    _Atomic size_t peer_granted_bytes;     /* broker/peers/peer_capacity.c */
    _Atomic size_t fetch_session_count;    /* broker/partition/fetch_session.c */
    /* See broker/coordinators/share/share_session.h. The second counts requests that are opening a session. */
    _Atomic uint32_t share_session_serial, share_sessions_opening;
    _Atomic size_t telemetry_points_bytes; /* broker/telemetry/telemetry_core.c */
    struct descriptors descriptors;
    struct memory_budget memory;
    struct memory_reserve memory_reserve;
    _Atomic bool validation_is_overdrawn; /* a job runs beyond the limit of MEMORY_VALIDATION */
    /* broker/memory_follow.c: the earliest times of the next log line, and of the next wake-up of all cores. */
    _Atomic uint64_t memory_log_us[MEMORY_KIND_COUNT], memory_wake_us;
    struct sasl_server *sasl; /* broker/security/sasl_server.h; NULL: SASL is not used */
    struct core *cores[CORE_COUNT_MAX];
    int core_count;
    struct partition_cores partition_cores;
    const struct core_module *parts; /* what the modules do in the life of a core */
    int part_count;
    const struct machine_kind *const *machines; /* broker/partition/machine.h */
    int machine_count;
    const struct peer_handler *peer_takers; /* broker/peers/peers.h */
    int peer_handler_count;
    const struct call_checks *call_checks; /* broker/calls/broker_call.h */
    /* True if this node must serve a request for the controller itself, in order to refuse it. Any core. */
    bool (*refuses_locally)(const struct request *rq);
    /* client_list_visit() of broker/clients/client_list.h */
    void (*visit_clients)(struct core *c,
                          void (*each)(void *context, const struct client_view *one),
                          void *context);
    int32_t
        unclean_ends; /* of the data directory, this start's included; broker/cluster/identity.h */
    bool had_unclean_end; /* directly before this startup */
    bool ends_unsaved;    /* this start's is not in the directory yet */
    uint32_t starts;      /* of this node in a cluster, this one included: never the same twice */
    struct env_thread *threads[CORE_COUNT_MAX];
    struct env_lane *read_lane, *slow_lane; /* of all cores */
    struct node_tls *tls; /* broker/security/node_tls.h; NULL: every listener is PLAINTEXT */
    const struct peer_guard
        *peer_guard; /* broker/peers/peer_guard.h; NULL: nodes are not authenticated */
    struct object_store *object_stores[CORE_COUNT_MAX]; /* broker/objects/object_store.h */
    struct store_recovery *recovery;                    /* while it starts */
    uint16_t port;                                      /* of the first listener */
    _Atomic(struct quota_buckets *)
        quota_buckets; /* broker/security/quota_buckets.h; NULL until needed */
    struct clock_file clock;
    struct core_broadcast retire, part, stop, leave; /* broker/core/core.c's own */
    bool has_data;
    bool repairs; /* it has started only to repair its metadata: broker/node_life.h */
    _Atomic int remote_cache_users; /* cores whose remote cache is not empty */
    _Atomic bool rejoins; /* it stops by itself, to be started again: broker/cluster/rejoin.h */
    bool closing; /* no core runs any more, one thread takes all apart: nobody reads messages */
    bool start_failed;               /* some core has no thread: the others leave at once */
    struct directories *directories; /* broker/core/directories.h; NULL: only data_dir */
};

/* Do the settings name other nodes? Then it does not begin with metadata of its own. */
static inline bool node_has_others(const struct node *n)
{
    return n->options.seed_count > 0 ||
           voters_name_others(n->options.voters, n->options.voter_count, n->broker_id);
}

static inline int node_core_count(const struct node *n)
{
    return n->core_count;
}

static inline struct core *node_core(const struct node *n, int index)
{
    ASSERT(index >= 0 && index < n->core_count);
    return n->cores[index];
}

/* Where the first listener listens: clients connect here when port 0 was configured. */
static inline uint16_t node_port(const struct node *n)
{
    return n->port;
}
