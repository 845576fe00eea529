/* tests/unit/store_work.h: random work on simulated stores, shared by the tests of many logs. */
#pragma once

#include "tests/sim/sim_storage.h"

/* Creates a host with small journals and segments, so that both roll often. A failing test prints the seed. */
struct storage_host *work_host(struct sim **sim, uint64_t seed, const struct sim_profile *profile);
void work_end(struct storage_host *h, struct sim *sim);

int work_below(struct storage_host *h, int n);
void work_append(struct storage_host *h);
void work_move_start(struct storage_host *h);
/* Runs a mix of operations determined by the seed. Returns early if the machine crashes. */
void work_script(struct storage_host *h);

/* Power losses keep some unsynced writes, and tear others. */
struct sim_profile work_rough(void);
/* Power losses discard all unsynced writes. */
struct sim_profile work_forgetful(void);
/* True if any file's path contains `part`. */
bool work_has_file(const struct storage_host *h, const char *part);

enum { WORK_DISK_BYTES = 24 << 20 }; /* a small disk that can be filled */
/* Fills the disk with an unrelated file, leaving `bytes` free. The disk's capacity must be set. */
void work_leave_free(struct storage_host *h, uint64_t bytes);
