/* base/env_linux.h: the real world behind base/env.h: epoll, threads, files, getrandom. */
#pragma once

#include "base/env.h"
#include "base/network.h"

/* One per process. Free it after every poller, lane and thread of it is gone. */
enum err env_linux_new(struct env **out);
void env_linux_free(struct env *e);

/* Processors this process may use: the affinity mask cut by the cgroup's cpu.max; at least 1. */
int env_linux_core_count(void);
/* Memory this process may use: physical memory cut by the cgroup's limit. */
uint64_t env_linux_memory_bytes(void);
/* For a process that may use little: from now on freed blocks of 64 KiB and more go back to the system at once, and
 * the rest soon; that costs time with each of them. Before any thread starts. */
void env_linux_memory_return_early(void);
/* SIGTERM and SIGINT set a flag and wake the poller; SIGPIPE is ignored. */
enum err env_linux_on_stop(struct env *e, struct env_poller *wake);
bool env_linux_stop_asked(void);
/* Tells the service manager, if there is one: "READY=1", "STOPPING=1" (sd_notify(3)). */
void env_linux_notify(const char *state);
/* Does standard error go to systemd's journal? */
bool env_linux_logs_to_journal(void);
/* B. The addresses by which others reach this machine, and its gateway. */
void env_linux_network(struct network *out);
/* Raises the soft limit of open files to the hard one; returns it. */
uint64_t env_linux_files_max(void);

/* Standard input, for programs around a broker: its descriptor (env_watch() it where that is possible) and what
 * is there: waits for at least one byte; *got 0 is the end. ERR_IO. */
int env_linux_standard_input(void);
enum err env_linux_read_input(void *to, size_t len, size_t *got);
