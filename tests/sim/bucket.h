/* tests/sim/bucket.h: a simulated object store that all nodes of a simulation can share, with its faults.
 *
 *     struct bucket *b = bucket_new(sim);
 *     options.object_backend = bucket_backend(b);      in the node_options of each node; it replaces weir.remote.url
 *     bucket_faults_set(b, BUCKET_FAULTY);
 *     ...
 *     bucket_faults_set(b, BUCKET_CALM);
 *     bucket_free(b);                                  after the nodes, before sim_free()
 *
 * The bucket outlives crashes of nodes. A put or delete that timed out, was cancelled or was sent by a node that then died may take
 * effect up to late_us_max later.
 */
#pragma once

#include "broker/objects/object_backend.h"
#include "tests/sim/env_sim.h"

struct bucket;

/* Chances are per attempt, in parts per million. */
struct bucket_faults {
    uint32_t latency_us_min, latency_us_max;
    uint32_t busy_ppm;          /* 503: nothing happens */
    uint32_t lost_response_ppm; /* the request takes effect, but the node sees a failure */
    uint32_t stall_ppm;         /* no response until the request's timeout */
    uint32_t cut_ppm;     /* a get fails after part of its bytes; a delete after part of its keys */
    uint32_t corrupt_ppm; /* a get succeeds with one wrong bit; the stored object is intact */
    uint32_t short_page_ppm; /* a listing has fewer entries than requested */
    uint32_t late_us_max;
    bool is_down;      /* every attempt fails with ERR_AGAIN */
    bool is_denied;    /* every attempt fails with ERR_USAGE */
    bool is_read_only; /* puts and deletes fail with ERR_USAGE */
};

#define BUCKET_CALM ((struct bucket_faults){.latency_us_min = 2000, .latency_us_max = 30000})
#define BUCKET_FAULTY                                   \
    ((struct bucket_faults){.latency_us_min = 1000,     \
                            .latency_us_max = 300000,   \
                            .busy_ppm = 100000,         \
                            .lost_response_ppm = 50000, \
                            .stall_ppm = 10000,         \
                            .cut_ppm = 50000,           \
                            .corrupt_ppm = 30000,       \
                            .short_page_ppm = 300000,   \
                            .late_us_max = 60000000})

struct bucket_counts {
    uint64_t requests[OBJECT_LIST + 1]; /* attempts, by enum object_verb */
    uint64_t bytes_put, bytes_got;
};

/* The bucket is empty and BUCKET_CALM. */
struct bucket *bucket_new(struct sim *s);
void bucket_free(struct bucket *b);
const struct object_backend *bucket_backend(struct bucket *b);

/* Applies to the attempts that start from now on. */
void bucket_faults_set(struct bucket *b, struct bucket_faults faults);
/* Every attempt of the machine stalls while the machine is cut off. */
void bucket_cut_off(struct bucket *b, struct sim_node *machine, bool is_cut_off);

struct bucket_counts bucket_counts(const struct bucket *b);
/* Puts and deletes that have not taken effect yet, but will. */
uint32_t bucket_late_count(const struct bucket *b);
/* Calls changed() just before an object is written (or replaced), or deleted (content is BYTES_NULL): for invariants. */
void bucket_watch(struct bucket *b,
                  void (*changed)(void *context, struct bytes key, struct bytes content),
                  void *context);

/* Direct access for tests, without latency or faults. Objects are sorted by key. Slices are valid until the bucket changes. */
uint32_t bucket_object_count(const struct bucket *b);
struct bytes bucket_key_at(const struct bucket *b, uint32_t index);
/* Returns BYTES_NULL if there is no such object. */
struct bytes bucket_read(const struct bucket *b, struct bytes key);
void bucket_write(struct bucket *b, struct bytes key, struct bytes content);
/* These two functions damage an object, which must exist. They do not call the bucket_watch() callback. */
void bucket_lose(struct bucket *b, struct bytes key);
void bucket_flip_bit(struct bucket *b, struct bytes key, uint64_t position);
