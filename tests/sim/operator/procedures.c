/* tests/sim/operator/procedures.c: all procedures, and how often each is drawn.
 *
 * Each step of a seed runs one of its drawn procedures. tests/sim/runs.py lists seeds that cover them all.
 */
#include "tests/sim/operator/procedures.h"

/* clang-format off */
const struct procedure procedures[] = {
    {.name = "put_back",        .percent = 35, .run = run_put_back},
    {.name = "copy_beside",     .percent = 30, .run = run_copy_beside},
    {.name = "fork",            .percent = 20, .run = run_fork},
    {.name = "one_old_disk",    .percent = 15, .run = run_one_old_disk},
    {.name = "new_addresses",   .percent = 15, .run = run_new_addresses},
    {.name = "forced_recovery", .percent = 30, .run = run_forced_recovery},
    {.name = "lost_majority",   .percent = 35, .run = run_lost_majority},
    {.name = "restore",         .percent = 30, .run = run_restore},
    {.name = "restore_drill",   .percent = 20, .run = run_restore_drill},
    {.name = "reclaim",         .percent = 15, .run = run_reclaim},
    {.name = "switch_over",     .percent = 35, .run = run_switch_over},
    {.name = "failover",        .percent = 35, .run = run_failover},
    {.name = "trim",            .percent = 25, .run = run_trim},
    {.name = "link_outage",     .percent = 30, .run = run_link_outage},
    {.name = "blackout",        .percent = 15, .run = run_blackout},
    {.name = "fifo_outage",     .percent = 8,  .run = run_fifo_outage},
    {.name = "store_outage",    .percent = 15, .run = run_store_outage},
    {.name = "upgrade",         .percent = 50, .run = run_upgrade},
    {.name = NULL},
};
/* clang-format on */
