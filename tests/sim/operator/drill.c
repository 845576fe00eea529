/* tests/sim/operator/drill.c: what people do to a cluster that they take for a harmless copy.
 *
 * The applications keep writing to the primary, so that the drill's state becomes older.
 */
#include "tests/sim/operator/procedures.h"

void drill_misuse(struct estate *e, const struct site *drill)
{
    const char *topic = topic_names[e->has_topic[TIERED] ? TIERED : PLAIN];

    if (draw_option(e->run, "drill_writes", 60)) {
        apps_write_to_drill(e, drill);
        apps_work(e, 800);
    }
    if (draw_option(e->run, "drill_trims", 50)) {
        (void)shell_try(e, drill, estate_text(e, "topic trim %s --to end --yes", topic));
        apps_work(e, 800);
    }
    if (draw_option(e->run, "drill_deletes", 50)) {
        (void)shell_try(e, drill, estate_text(e, "topic delete %s --yes", topic));
        apps_work(e, 1500);
    }
}
