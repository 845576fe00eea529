/* tests/sim/everything/parts.c: all features and faults, and how often each is drawn.
 *
 * The order matters: logins come before the parts that add ACLs, and health is asked last.
 */
#include "tests/sim/everything/world.h"

extern const struct part tenants_part;
extern const struct part many_nodes_part, many_cores_part, balancer_part, voters_part, drains_part;
extern const struct part backup_part, log_dirs_part, metadata_disk_part, lost_end_part;
extern const struct part settings_part, levels_part, logins_part, switches_part, stream_part,
    idle_part, compaction_part, retention_part, tiering_part, transactions_part, streams_part,
    queue_part, sqs_part, sns_part, access_part, quotas_part, telemetry_part, registry_part,
    validation_part, links_part, reassignments_part, fetch_memory_part, stalls_part, splits_part,
    restarts_part, outages_part, derived_files_part, full_disks_part, bit_flips_part,
    new_disks_part, histories_part, replicas_part, health_part, restore_part, redrive_part,
    spills_part, memory_part, moves_part, connections_part;
extern const struct part applied_file_part;
extern const struct part unused_queues_part, letters_part;
extern const struct part standby_part, replay_part;
extern const struct part checkpoints_part, snapshots_part;

#define NEMESIS(kind) .nemesis = 1U << NEMESIS_##kind

/* clang-format off */
const struct part_row part_rows[] = {
    /* These options exclude some later rows. Due times and expiry follow the wall clock. */
    {.name = "level_0",        .percent = 4},
    {.name = "clock_jumps",    .percent = 6,   NEMESIS(WALL_JUMP)},

    /* Keys with many waiting jobs, at a new leader whose index is still far behind. */
    {.name = "cold_backlog",   .percent = 20,  .excludes = "level_0,clock_jumps",
     .favours = "queue,key_order,queue_topic,long_log,old_history,jobs=160,job_pause_ms=100,"
                "log.roll.ms=1500,outages,derived_files,slow_history"},

    /* Machines */
    {.name = "many_nodes",     .percent = 10,  .part = &many_nodes_part},
    {.name = "many_cores",     .percent = 25,  .part = &many_cores_part},
    {.name = "log_dirs",       .percent = 25,  .part = &log_dirs_part},

    /* Features */
    {.name = "four_nodes",     .percent = 20},
    {.name = "two_replicas",   .percent = 30,  .excludes = "level_0"},
    {.name = "balancer",       .percent = 20,  .part = &balancer_part, .excludes = "level_0"},
    {.name = "voters",         .percent = 25,  .part = &voters_part, .needs = "balancer"},
    {.name = "drains",         .percent = 35,  .part = &drains_part, .needs = "balancer"},
    {.name = "settings",       .percent = 100, .part = &settings_part},
    {.name = "levels",         .percent = 100, .part = &levels_part},
    {.name = "logins",         .percent = 60,  .part = &logins_part, .excludes = "level_0"},
    {.name = "switches",       .percent = 15,  .part = &switches_part, .excludes = "level_0"},
    {.name = "memory",         .percent = 100, .part = &memory_part},
    {.name = "stream",         .percent = 100, .part = &stream_part},
    {.name = "idle",           .percent = 60,  .part = &idle_part},
    {.name = "compaction",     .percent = 50,  .part = &compaction_part},
    {.name = "retention",      .percent = 35,  .part = &retention_part, .excludes = "clock_jumps"},
    {.name = "tiering",        .percent = 30,  .part = &tiering_part, .excludes = "level_0,clock_jumps"},
    {.name = "restore",        .percent = 60,  .part = &restore_part, .needs = "tiering"},
    {.name = "backup",         .percent = 50,  .part = &backup_part, .needs = "tiering"},
    {.name = "snapshots",      .percent = 25,  .part = &snapshots_part, .needs = "tiering"},
    {.name = "transactions",   .percent = 30,  .part = &transactions_part},
    {.name = "streams",        .percent = 25,  .part = &streams_part, .excludes = "level_0"},
    {.name = "queue",          .percent = 75,  .part = &queue_part, .excludes = "level_0,clock_jumps"},
    {.name = "unused_queues",  .percent = 15,  .part = &unused_queues_part, .excludes = "level_0"},
    {.name = "letters",        .percent = 20,  .part = &letters_part, .excludes = "level_0"},
    {.name = "redrive",        .percent = 20,  .part = &redrive_part, .excludes = "level_0,clock_jumps"},
    {.name = "sqs",            .percent = 25,  .part = &sqs_part, .excludes = "level_0,clock_jumps"},
    {.name = "tenants",        .percent = 25,  .part = &tenants_part, .excludes = "level_0,clock_jumps"},
    {.name = "sns",            .percent = 20,  .part = &sns_part, .excludes = "level_0,clock_jumps"},
    {.name = "moves",          .percent = 12,  .part = &moves_part, .excludes = "level_0,clock_jumps"},
    {.name = "checkpoints",    .percent = 30,  .part = &checkpoints_part, .excludes = "level_0"},
    {.name = "access",         .percent = 60,  .part = &access_part, .needs = "logins", .excludes = "clock_jumps"},
    {.name = "quotas",         .percent = 25,  .part = &quotas_part, .excludes = "level_0"},
    {.name = "applied_file",   .percent = 15,  .part = &applied_file_part, .excludes = "level_0"},
    {.name = "telemetry",      .percent = 15,  .part = &telemetry_part, .excludes = "level_0"},
    {.name = "registry",       .percent = 30,  .part = &registry_part},
    {.name = "validation",     .percent = 25,  .part = &validation_part, .excludes = "level_0"},
    {.name = "links",          .percent = 25,  .part = &links_part, .excludes = "level_0"},
    {.name = "standby",        .percent = 20,  .part = &standby_part, .excludes = "level_0"},
    {.name = "replay",         .percent = 15,  .part = &replay_part, .excludes = "level_0"},
    {.name = "reassignments",  .percent = 30,  .part = &reassignments_part},
    {.name = "tie_breaks",     .percent = 40,  .needs = "reassignments"},
    {.name = "fetch_memory",   .percent = 25,  .part = &fetch_memory_part},
    {.name = "crowds",         .percent = 30,  .part = &connections_part, .needs = "fetch_memory"},
    {.name = "spills",         .percent = 25,  .part = &spills_part, .excludes = "clock_jumps"},

    /* Faults */
    {.name = "slow_world",     .percent = 50}, /* the delays and network errors of sim_profile.h */
    {.name = "cuts",           .percent = 30,  NEMESIS(CUT)},
    {.name = "isolation",      .percent = 30,  NEMESIS(ISOLATE)},
    {.name = "clogs",          .percent = 30,  NEMESIS(CLOG)},
    {.name = "resets",         .percent = 30,  NEMESIS(RESET)},
    {.name = "pauses",         .percent = 30,  NEMESIS(PAUSE)},
    {.name = "kills",          .percent = 35,  NEMESIS(KILL)},
    {.name = "power_losses",   .percent = 35,  NEMESIS(POWER_OFF)},
    {.name = "crash_points",   .percent = 30,  NEMESIS(CRASH_POINT)},
    {.name = "no_room",        .percent = 20,  NEMESIS(NO_ROOM)},
    {.name = "slow_syncs",     .percent = 30,  NEMESIS(SLOW_SYNC)},
    {.name = "stalls",         .percent = 40,  .part = &stalls_part},
    {.name = "splits",         .percent = 35,  .part = &splits_part},
    {.name = "restarts",       .percent = 35,  .part = &restarts_part},
    {.name = "outages",        .percent = 30,  .part = &outages_part},
    {.name = "derived_files",  .percent = 45,  .part = &derived_files_part},
    {.name = "full_disks",     .percent = 20,  .part = &full_disks_part, .excludes = "level_0"},
    {.name = "bit_flips",      .percent = 35,  .part = &bit_flips_part, .excludes = "level_0"},
    {.name = "new_disks",      .percent = 25,  .part = &new_disks_part},
    /* The balancer would move its sole replica, and a clock jump would time its transactions out. */
    {.name = "metadata_disk",  .percent = 50,  .part = &metadata_disk_part, .needs = "log_dirs",
     .excludes = "level_0,clock_jumps,balancer"},
    /* It uses the same topic as metadata_disk. A clock jump could expire its records and its group. The leader epoch jumps
     * before the recovery is recorded, which histories.c accepts only with bit_flips. */
    {.name = "lost_end",       .percent = 35,  .part = &lost_end_part, .needs = "bit_flips",
     .excludes = "level_0,clock_jumps,balancer,metadata_disk"},
    {.name = "blackout",       .percent = 20}, /* after the first convergence */

    /* Checks of the whole cluster */
    {.name = "histories",      .percent = 100, .part = &histories_part},
    {.name = "replicas",       .percent = 100, .part = &replicas_part},
    {.name = "health",         .percent = 100, .part = &health_part},
    {.name = NULL},
};
/* clang-format on */
