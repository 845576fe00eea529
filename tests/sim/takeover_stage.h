/* tests/sim/takeover_stage.h: what the scenarios of takeovers and forced recoveries share. All of it is about partition 0 of
 * the stage's topic, unless stated otherwise.
 */
#pragma once

#include "broker/replica/raft_group_internal.h"
#include "tests/sim/cluster_stage.h"

enum { TAKEOVER_PATIENCE_US = 120 * 1000 * 1000 };

/* Returns NULL if the broker is down or has no replica of the partition. */
const struct raft_group *takeover_group(const struct cluster_stage *s, int broker,
                                        int32_t partition);
/* Returns the broker that serves the partition in the highest term, or -1 if there is no such broker. */
int takeover_leader(const struct cluster_stage *s, int32_t partition);
/* Waits until all replicas of all partitions are voters and know it. Returns the leader of partition 0, and in `followers` the
 * other brokers that have it. */
int takeover_wait_whole(struct cluster_stage *s, int followers[CLUSTER_BROKERS_MAX]);
/* Waits until the writer of partition 0 has had `more` further values acknowledged, or all of them. */
void takeover_wait_written(struct cluster_stage *s, int32_t more);
/* Waits until this broker serves. */
void takeover_wait_leader(struct cluster_stage *s, int broker);
/* Runs the world for a while, during which no broker may serve. */
void takeover_check_leaderless(struct cluster_stage *s);
/* The machine loses power, and stays off. */
void takeover_power_off(struct cluster_stage *s, int broker);
void takeover_power_on(struct cluster_stage *s, int broker);
/* Cuts the broker's links to all other brokers, in both directions. */
void takeover_isolate(struct cluster_stage *s, int broker);
