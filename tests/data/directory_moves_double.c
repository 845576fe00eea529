/* tests/data/directory_moves_double.c: a stub for moves between directories.
 *
 * No replica of these tests moves; tests/sim/log_dir_move_trims_scenario.c covers that.
 */
#include "broker/partition/directory_moves.h"

bool directory_move_has_unused_copy(const struct partition *p)
{
    (void)p;
    return false;
}
