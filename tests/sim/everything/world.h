/* tests/sim/everything/world.h: what the features and faults of the all-features scenario share, and how one joins it.
 *
 * A feature or a fault is a `struct part` in a file of its own, and one row in parts.c. A seed goes through these phases. In each,
 * the scenario calls that function of every drawn part, in the order of the table:
 *
 *     draw -> (the cluster forms) -> set_up -> start -> act, act, ... -> calm -> quiet -> pending, ... -> verify -> free
 *             \______________ without faults ________/  \_ faults __/           \________ without faults _________/
 *
 * Every function may be NULL. All but draw(), starting(), watch() and problems() may run the world.
 */
#pragma once

#include "tests/sim/nemesis.h"
#include "tests/sim/script_records.h"

enum {
    MS_US = 1000,
    SECOND_US = 1000 * MS_US,
    WORLD_PARTS_MAX = 96,
    WORLD_SETTINGS_MAX = 64,
    WORLD_PROBLEMS_MAX = 256,
    WORLD_PROBLEM_BYTES = 160,
};

/* With logins: a super user, and the user of ordinary clients, whom ACLs allow everything. */
#define WORLD_ADMIN "admin"
#define WORLD_APP   "app"

struct world;

struct part {
    size_t state_bytes; /* size of the zeroed state passed to each function */
    /* Chooses the part's options and the brokers' settings. */
    void (*draw)(struct world *w, void *state);
    /* Called before each startup of a broker, the first one included. It may change that broker's settings and files. */
    void (*starting)(struct world *w, void *state, int broker);
    /* Called when a broker has exited at startup because its disk is full. Frees the space that the part has taken. */
    void (*free_space)(struct world *w, void *state, int broker);
    /* Creates the part's topics, groups and users. */
    void (*set_up)(struct world *w, void *state);
    /* Starts the part's clients. */
    void (*start)(struct world *w, void *state);
    /* Called a few times a second. Sends requests or injects a fault, and checks what its clients have seen. Any
     * node may be down. */
    void (*act)(struct world *w, void *state);
    /* Called after every event from start() on, for invariants. It must be cheap. */
    void (*watch)(struct world *w, void *state);
    /* Calls world_problem() for everything that `weir cluster health` must report. Runs ten times a second. */
    void (*problems)(struct world *w, void *state);
    /* Stops the faults that the part injects. */
    void (*calm)(struct world *w, void *state);
    /* Lets the part's clients finish. */
    void (*quiet)(struct world *w, void *state);
    /* Returns NULL when the part has converged, and otherwise what is missing. Must not write or
     * wake idle partitions. */
    const char *(*pending)(struct world *w, void *state);
    /* The time allowed to converge, if longer than for the cluster itself. */
    uint32_t (*pending_seconds)(const void *state);
    /* Compares everything with its model, once all parts have converged. It may be called again after a blackout. */
    void (*verify)(struct world *w, void *state);
    /* The last step, after all other checks. It may break what the models expect. */
    void (*finish)(struct world *w, void *state);
    void (*free)(struct world *w, void *state);
};

struct part_row {
    const char *name;
    /* the percentage of seeds that use the part; at 100 it cannot be turned off */
    uint32_t percent;
    const struct part *part;      /* NULL: only a flag that others test with world_has() */
    const char *needs, *excludes; /* earlier rows, separated by commas; may be NULL */
    /* Later draws that become likely, written as for `weir_sim --with`; may be NULL. It is for states that need many draws at once. */
    const char *favours;
    uint32_t
        /* kinds of faults that the nemesis injects for the part: bits 1 << enum nemesis_kind */
        nemesis;
};

/* Ends with a row without a name. */
extern const struct part_row part_rows[];

struct world_problem {
    char text[WORLD_PROBLEM_BYTES];
    uint64_t due_us; /* the health check must report the problem from this time on */
    bool is_seen;
};

struct world {
    struct scenario_run *run;
    struct sim *sim;
    struct sim_random *random;
    struct cluster_stage cluster;
    int32_t replicas;            /* replication factor of the parts' topics */
    struct script_client *admin; /* valid from set_up() on */
    struct nemesis *nemesis;     /* from the first act() on; it restarts the brokers */
    struct arena scratch; /* for requests, responses and strings; reset between calls of parts */
    /* A disk has lost data that may not be restored yet, so no other disk may lose any. */
    bool has_damage;
    bool floods_memory;         /* a client fills the brokers' memory with offsets */
    int unanswered_acl_changes; /* ACL changes without a response, which may still take effect */

    /* Private to the scenario. */
    struct drawn_part {
        const struct part_row *row;
        void *state;
    } drawn[WORLD_PARTS_MAX];
    int drawn_count;
    const char *settings[2 * WORLD_SETTINGS_MAX + 1];
    int setting_count;
    struct world_problem problems[WORLD_PROBLEMS_MAX];
    int problem_count;
};

/* Calls the named hook of every drawn part that has one. */
#define WORLD_CALL(w_, function_, ...)                                    \
    for (int i_ = 0; i_ < (w_)->drawn_count; i_++) {                      \
        const struct part *part_ = (w_)->drawn[i_].row->part;             \
        if (part_ != NULL && part_->function_ != NULL) {                  \
            part_->function_((w_), (w_)->drawn[i_].state, ##__VA_ARGS__); \
        }                                                                 \
    }

/* ---- drawing ----
 * Named draws are printed when a seed fails. Each depends only on the seed and its name, so forcing one leaves the others alone,
 * except for those that it favours. */

/* Draws the rows of the table. */
void world_draw_parts(struct world *w);
bool world_has(const struct world *w, const char *row);
/* True in the given percentage of the seeds. `weir_sim --with NAME` and `--without NAME` force
 * it. */
bool world_option(struct world *w, const char *name, uint32_t percent);
/* Returns one of the values, with equal probability. `--with NAME=VALUE` forces it. */
int64_t world_pick_from(struct world *w, const char *name, const int64_t *values, size_t count);
#define world_pick(w_, name_, ...)                                 \
    world_pick_from((w_), (name_), (const int64_t[]){__VA_ARGS__}, \
                    sizeof((const int64_t[]){__VA_ARGS__}) / sizeof(int64_t))
/* Sets a setting for all brokers; call in draw(). The strings must outlive the seed. */
void world_setting(struct world *w, const char *key, const char *value);
/* Like world_setting(), with a value picked from the arguments. */
#define world_pick_setting(w_, key_, ...) \
    world_setting((w_), (key_), world_number((w_), world_pick((w_), (key_), __VA_ARGS__)))

/* Random choices for act(). They have no names, so --with cannot force them. */
bool world_chance(struct world *w, uint32_t percent);
uint64_t world_below(struct world *w, uint64_t below);
int world_any_broker(struct world *w);

/* ---- helpers ---- */

/* Formats a number as a string that lasts for the whole seed. */
const char *world_number(struct world *w, int64_t number);
/* Formats a string in the scratch arena. */
const char *world_text(struct world *w, const char *format, ...) PRINTF_LIKE(2, 3);
/* Returns `name` if clients log in, and otherwise NULL. */
const char *world_user(const struct world *w, const char *name);
/* A further client that uses the scratch arena. The caller frees it. */
struct script_client *world_client(struct world *w, const char *host, const char *user);
struct sim_disk *world_disk(const struct world *w, int broker);
bool world_is_up(const struct world *w, int broker);
/* Shuts a running broker down cleanly. It restarts within `within_us`, or at once if there is no nemesis. */
void world_restart(struct world *w, int broker, uint64_t within_us);

/* ---- health ---- */

/* Call in problems(). Health may miss the problem for `grace_us`, measured from when this text began to be reported continuously. */
void world_problem(struct world *w, uint64_t grace_us, const char *format, ...) PRINTF_LIKE(3, 4);
/* Calls problems() of all parts. */
void world_find_problems(struct world *w);
/* Returns a current problem whose grace period had ended at that time, or NULL. */
const char *world_overdue_problem(const struct world *w, uint64_t at_us);
