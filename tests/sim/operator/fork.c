/* tests/sim/operator/fork.c: "Test a backup" of docs/runbooks.md. The fork must serve what the backup had.
 *
 * It must become healthy too, and its misuse must not harm the original.
 */
#include "tests/sim/operator/procedures.h"

bool run_fork(struct estate *e)
{
    struct site *fork = estate_add_site(e, e->primary->stage.count);

    backup_take(e);
    apps_work(e, 1000);
    backup_unpack(e, fork);
    backup_start_with(e, fork, "cluster fork drill --yes");
    apps_work(e, 1000);
    shell_await_health(e, fork);
    model_check_drill(e, fork, model_place(e->primary), e->backup.mark);
    drill_misuse(e, fork);
    site_free(fork);
    return true;
}
