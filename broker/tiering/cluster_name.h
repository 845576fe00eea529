/* broker/tiering/cluster_name.h: the name under which a cluster writes its own objects (broker/restore/cluster_files.h). Any thread. */
#pragma once

#include "base/arena.h"
#include "broker/image/image.h"

#define CLUSTERS_FOLDER BYTES("clusters/")

/* BYTES_NULL until __remote_log_state exists. */
struct bytes cluster_own_name(const struct image *image, struct arena *arena);
struct bytes cluster_heartbeat_key(struct arena *arena, struct bytes name);
