/* broker/broker_main.h: a broker as a process: what `weir broker` and `weir dev` run. */
#pragma once

#include "base/bytes.h"

struct api_exchange;
struct arena;
struct config;
struct env;

struct broker_options {
    struct config *config; /* checked; node.id and cluster.id may follow from other nodes */
    struct bytes data_dir; /* null: log.dirs, else log.dir, one of which is set */
    const char *hint; /* how `weir` is called here: commands to try follow "ready"; NULL: none */
    void (*api_serve)(struct api_exchange *x); /* broker/http/api_exchange.h */
};

enum { BROKER_EXIT_OK = 0, BROKER_EXIT_FAILED = 1, BROKER_EXIT_USAGE = 2 };

/* Runs until SIGTERM or SIGINT, then stops cleanly. Prints one line on standard output when it is ready:
 *
 *     ready in 14 ms  kafka 0.0.0.0:9092  data /var/lib/weir
 *
 * Returns the exit code; why it failed stands in a log line. */
int broker_main(const struct broker_options *options);
/* Validates what config_complete() does not: the object store's settings and weir.initial.features.
 * It creates nothing and sends no request. ERR_USAGE, ERR_NOMEM. */
enum err broker_check_settings(struct env *env, struct arena *arena, const struct config *config);
