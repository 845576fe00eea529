/* protocol/fork_id.h: how brokers and commands recognize a cluster that `weir cluster fork` has made. */
#pragma once

/* A fork's cluster id is this prefix and a UUID. */
#define FORK_ID_PREFIX "fork-"
