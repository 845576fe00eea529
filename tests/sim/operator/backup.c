/* tests/sim/operator/backup.c: the operator's machine keeps one directory for each node. */
#include "tests/sim/operator/procedures.h"
#include "tests/sim/sim_disk_copy.h"

void backup_take(struct estate *e)
{
    struct site *s = e->primary;

    if (e->backup.of == s) {
        return;
    }
    const bool is_rolling = s->stage.count > 1 && draw_option(e->run, "rolling_backup", 30);
    const bool stops = !draw_option(e->run, "snapshots", 50);

    e->backup = (struct backup){s, model_mark(e), is_rolling};
    for (int i = 0; i < s->stage.count; i++) {
        if (stops) {
            site_stop(s, is_rolling ? i : SITE_ALL);
        }
        sim_disk_copy(site_disk(s, i), SITE_DATA, sim_node_disk(e->desk),
                      estate_text(e, "/backup/%d", i));
        if (is_rolling) {
            site_start(s, i);
            apps_work(e, 500);
            shell_await_health(e, s);
        }
    }
    site_start(s, SITE_ALL);
    apps_must_work(e);
}

void backup_unpack(struct estate *e, const struct site *to)
{
    for (int i = 0; i < to->stage.count; i++) {
        sim_disk_copy(sim_node_disk(e->desk), estate_text(e, "/backup/%d", i), site_disk(to, i),
                      SITE_DATA);
    }
}
