/* tests/sim/operator/procedures.c: all procedures, and how often each is drawn. */
#include "tests/sim/operator/procedures.h"

/* clang-format off */
const struct procedure procedures[] = {
    {"put_back",        35, run_put_back},
    {"copy_beside",     35, run_copy_beside},
    {"new_addresses",   15, run_new_addresses},
    {"forced_recovery", 30, run_forced_recovery},
    {"lost_majority",   35, run_lost_majority},
    {"restore",         30, run_restore},
    {"restore_drill",   25, run_restore_drill},
    {"switch_over",     35, run_switch_over},
    {"failover",        35, run_failover},
    {"trim",            25, run_trim},
    {"link_outage",     30, run_link_outage},
    {"blackout",        15, run_blackout},
    {"fifo_outage",      8, run_fifo_outage},
    {NULL, 0, NULL},
};
/* clang-format on */
