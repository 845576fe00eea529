/* tests/sim/returned_disk_stage.h: a cluster in which one node has sole replicas, and changes between numbered disks. */
#pragma once

#include "tests/sim/script_client.h"

#define DISK_STAGE_TOPIC "sole"

enum { DISK_STAGE_BROKERS = 3, DISK_STAGE_PARTITIONS = 2 };

struct disk_stage {
    struct cluster_stage cluster;
    struct script_client *client;
    int broker; /* the one with the sole replicas */
};

/* Forms the cluster, and creates DISK_STAGE_TOPIC on a random broker. */
void disk_stage_begin(struct disk_stage *s, struct scenario_run *run);
/* Runs the checks of the cluster, and tears it down. */
void disk_stage_end(struct disk_stage *s);
int disk_stage_current(const struct disk_stage *s);
void disk_stage_power_off(struct disk_stage *s);
/* The node must be down. A disk that it has not used yet is empty. */
void disk_stage_restart_with(struct disk_stage *s, int disk);
/* Waits until the node has registered, and leads DISK_STAGE_TOPIC. */
void disk_stage_settle(struct disk_stage *s);
