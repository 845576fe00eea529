/* broker/controller/reassignment_complete.h: the leaders of partitions have changed their members as the metadata wanted it.
 *
 * The controller takes it over: those that were to join are replicas now, those that were to leave are none. What was wanted in
 * another epoch of the partition is not: then its leader is at work again. Each row is answered with the partition's newest epoch,
 * and a leader may ask for that alone.
 */
#pragma once

#include "broker/controller/takeover.h"
#include "broker/metadata/metadata.h"

struct reassignment_complete_row {
    struct uuid topic;
    int32_t partition, epoch; /* image_partition.epoch */
    bool lost; /* nothing is done: the node's replica is to be replaced by one of another name */
    struct takeover_request
        takeover;         /* with a replica id: the row asks for this and nothing else */
    int32_t newest_epoch; /* the answer; -1: there is no such partition */
};

/* In AlterPartition a lost replica has this partition_epoch, which older controllers ignore, and the real one in leader_epoch. */
enum { REASSIGNED_LOST = -2 };
/* The epoch of a row that only asks. */
enum { REASSIGNED_ASKS = -1 };

/* Embedded in what lives until change.done() is called. */
struct reassignment_complete {
    struct metadata_change change; /* done is set */
    int32_t node;                  /* that says so */
    struct reassignment_complete_row *rows;
    int32_t row_count;
};
/* On any core of the controller. */
void reassignment_complete_submit(struct core *from, struct reassignment_complete *r);
