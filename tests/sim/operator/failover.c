/* tests/sim/operator/failover.c: "Fail over" and "Go back" of docs/disaster-recovery.md.
 *
 * The old primary keeps its disks, so nothing may be lost: what the standby lacks must stay there or be saved.
 */
#include "tests/sim/operator/procedures.h"
#include "tests/sim/operator/survey.h"

enum { FILE_BYTES_MAX = 16 << 20 };

/* From now on the primary must serve each record of the file once, at a new offset. */
static void append_file(struct estate *e, enum topic topic, const char *path)
{
    struct buf content;
    const char *line = estate_text(e, "link append %s %s", topic_names[topic], path);

    if (e->has_schemas &&
        strstr(shell_try(e, e->primary, line).err, "weir schema import") != NULL) {
        schemas_copy(e, e->standby, e->primary);
    }
    shell_step(e, e->primary, line);
    buf_init(&content, FILE_BYTES_MAX);
    ASSERT(sim_disk_peek(sim_node_disk(e->desk), path, &content) == OK);
    struct bytes text = buf_view(&content);

    for (struct model_record *r; (r = survey_next_record(e, &text)) != NULL;) {
        schemas_require(e, e->primary, r);
        r->offset = -1;
        r->places |= model_place(e->primary);
    }
    buf_deinit(&content);
}

/* The model cannot represent a record that replaces a newer value, or that has two offsets in the
 * bucket. */
static void append_saved(struct estate *e)
{
    static const enum topic topics[] = {PLAIN, TRANSACTIONAL};
    struct buf paths;

    standby_catch_up(e);
    buf_init(&paths, FILE_BYTES_MAX);
    ASSERT(sim_disk_files(sim_node_disk(e->desk), &paths) == OK);
    for (struct bytes rest = buf_view(&paths); rest.len > 0;) {
        const struct bytes path = bytes_take_until(&rest, 0);

        for (size_t i = 0; i < COUNT_OF(topics); i++) {
            const char *folder = estate_text(e, MODEL_SAVED "/%s/", topic_names[topics[i]]);

            if (bytes_starts_with(path, bytes_of(folder)) &&
                bytes_ends_with(path, BYTES(".jsonl"))) {
                append_file(e, topics[i], (const char *)path.at);
            }
        }
    }
    buf_deinit(&paths);
    model_check(e);
}

bool run_failover(struct estate *e)
{
    standby_prepare(e);
    if (e->has_schemas && draw_option(e->run, "binary_data", 40)) {
        schemas_mix_with_binary_data(e);
    }
    if (draw_option(e->run, "short_standby", 40)) {
        trim_somewhere(e, e->standby, estate_any_topic(e));
    }
    const bool has_newcomer = e->is_level_4 && draw_option(e->run, "uncommitted_group", 50);
    const struct newcomer newcomer = has_newcomer ? newcomer_add(e, false) : (struct newcomer){0};

    apps_work(e, 500);
    apps_begin_transaction(e);
    if (draw_option(e->run, "uncopied_records", 70)) {
        estate_sleep(e, 100);
        site_cut(e->primary, e->standby);
        apps_work(e, 1000);
    }
    site_power_off(e->primary, SITE_ALL);
    sim_net_heal_all(e->sim);
    const bool upgrades = e->is_level_4 && draw_option(e->run, "late_upgrade", 30);

    if (upgrades) {
        newcomer_upgrade_too_late(e);
    } else if (has_newcomer) {
        newcomer_prepare_failover(e, &newcomer);
    }
    shell_step(e, e->standby, "link failover dr --yes");
    if (has_newcomer) {
        newcomer_check(e, &newcomer);
    }
    if (upgrades) {
        newcomer_check_unknown(e);
    }
    struct site *old = standby_take_over(e);

    apps_must_work(e);
    if (draw_option(e->run, "late_return", 25)) {
        apps_work(e, 2 * WINDOW_MS);
    }
    site_power_on(old, SITE_ALL);
    const bool has_earlier_files = sim_disk_exists(sim_node_disk(e->desk), MODEL_SAVED);

    standby_reverse(e, old);
    if (!has_earlier_files && draw_option(e->run, "append_saved", 60)) {
        append_saved(e);
    }
    return true;
}
