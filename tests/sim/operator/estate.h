/* tests/sim/operator/estate.h: everything that the simulated operator looks after, and how a procedure joins the scenario.
 *
 * A procedure is a function in a file of its own, and a row in procedures.c. It starts with healthy clusters, injects its disaster,
 * tells the model what that destroyed, and follows the manual. The scenario then checks the clusters against the model.
 */
#pragma once

#include "tests/sim/bucket.h"
#include "tests/sim/draws.h"
#include "tests/sim/site.h"

enum {
    SECOND_US = 1000 * 1000,
    WINDOW_MS = 4000,              /* every retention and expiry that the scenario shortens */
    PATIENCE_US = 150 * SECOND_US, /* after two timeouts, a step of a link pauses for 80 s */
    PARTITIONS_MAX = 2,
    SITES_MAX = 14,
    RIGHTS_COUNT = 4,
};

enum topic { PLAIN, TIERED, COMPACTED, TRANSACTIONAL, EXPIRING, TOPIC_COUNT };

#define NEWCOMER_PREFIX "newcomers-" /* of the groups that never commit (newcomers.h) */

struct estate {
    struct scenario_run *run;
    struct sim *sim;
    struct arena scratch; /* reset between procedures */
    struct bucket *bucket;
    /* the operator's machine: runs the commands, and stores saved records and backups */
    struct sim_node *desk;
    struct site *primary; /* where the applications write */
    struct site *standby; /* mirrors the primary; may be NULL */
    struct model *model;
    struct apps *apps;
    int site_count; /* created so far */

    struct backup {
        const struct site *of; /* the cluster that was backed up; NULL if there is no backup */
        int32_t mark;          /* model_mark() before the first node was copied */
        bool is_rolling;
        bool has_old_addresses; /* the cluster has left the location in its files */
    } backup;

    struct rights {
        uint32_t present, unknown;        /* one bit for each ACL of rights.h */
        int32_t changed_at[RIGHTS_COUNT]; /* the model's record count when each ACL last changed */
    } rights;

    struct bucket_faults store_faults; /* the store's faults between outages */
    struct sim_event *store_event;     /* begins or ends an outage; NULL: none is pending */
    bool has_unmarked_backup;          /* a backup was put back without `weir cluster restore` */
    /* all clusters stay at feature level 4 until the procedure "upgrade" */
    bool is_level_4;
    bool
        has_unrecorded_restore; /* a cluster was restored at level 4, which cannot record its snapshot */

    /* Drawn for the whole seed. */
    bool has_topic[TOPIC_COUNT];
    int32_t partition_count;
    bool uses_seeds, has_schemas, has_group, has_acls, has_flaky_store, interrupts, crashes,
        repeats;
};

struct procedure {
    const char *name;
    uint32_t percent; /* the percentage of seeds that may use the procedure */
    /* Runs the procedure. Returns false and does nothing if the procedure does not apply in the
     * current state. */
    bool (*run)(struct estate *e);
};

/* Ends with a row without a name. */
extern const struct procedure procedures[];
extern const char *const topic_names[TOPIC_COUNT];

/* A further cluster that uses the bucket. It is not started. */
struct site *estate_add_site(struct estate *e, int node_count);
/* Creates the topics that the primary lacks. */
void estate_create_topics(struct estate *e);
/* Gives all topics of the primary a replica on each node. Restores and links keep the replica count of a smaller cluster. */
void estate_replicate(struct estate *e);
/* Whether this cluster uploads the topic TIERED. A mirror of it does not. */
bool estate_is_tiered(const struct site *s);
/* True if a node of the site may write to the bucket. It can be the condition of sim_run_until(). */
bool estate_has_store_access(void *site);

/* Random choices without names, which --with cannot force. */
int estate_below(struct estate *e, int below);
bool estate_chance(struct estate *e, int percent);
enum topic estate_any_topic(struct estate *e);

void estate_sleep(struct estate *e, int ms);
/* Formats a string in the scratch arena. */
#define estate_text(e_, ...) ((const char *)arena_format(&(e_)->scratch, __VA_ARGS__).at)
