/* tests/sim/everything/backup.c: a continuous backup of all parts' topics, with a short retention, to the store of the tiering part.
 *
 * CHECKED  The promises of tests/sim/backup_model.h. In the end the newest checkpoint has everything, and none is damaged.
 */
#include "broker/image/backup_state.h"
#include "tests/sim/backup_model.h"
#include "tests/sim/everything/replicas.h"

#define KEY "0123456789abcdef0123456789abcdef"

enum { KEEP_MS = 10000, ACT_PERCENT = 30, TRIM_PERCENT = 15, PENDING_SECONDS = 240 };

static void draw(struct world *w, void *state)
{
    if (world_option(w, "backup_key", 60)) {
        ((struct backup_model *)state)->key = BYTES(KEY);
        world_setting(w, "weir.backup.key", KEY);
    }
    world_setting(w, "weir.remote.heartbeat.interval.ms", "3000");
    world_setting(w, "weir.backup.interval.ms", "2000");
}

static void set_up(struct world *w, void *state)
{
    struct backup_model *m = state;

    if (image_allows(replicas_image(w), FEATURE_LEVEL_7)) {
        m->stage = &w->cluster;
        m->client = w->admin;
        backup_model_create_topics(m, w->replicas);
        SCENARIO_CHECK(backup_model_alter(m, "enable", KEEP_MS), "cannot enable the backup");
    }
}

static void act(struct world *w, void *state)
{
    struct backup_model *m = state;

    if (m->stage != NULL && world_chance(w, ACT_PERCENT)) {
        backup_model_write(m);
        if (world_chance(w, TRIM_PERCENT)) {
            (void)backup_model_trim(m, (int64_t)world_below(w, (uint64_t)m->journal.acked_end + 1));
        }
        (void)backup_model_check(m);
    }
}

static const char *pending(struct world *w, void *state)
{
    const struct backup_model *m = state;
    struct backup_record r = image_backup(replicas_image(w));

    if (r.failure.len > 0 || r.damaged_count > 0) {
        return world_text(w, "the backup has %d damaged checkpoints, and says: %.*s",
                          r.damaged_count, BYTES_ARG(r.failure));
    }
    if (m->stage == NULL) {
        return NULL;
    }
    if (!backup_model_check(m).is_current) {
        return "the backup lacks records";
    }
    const char *stale = replicas_image(w) == NULL
                            ? "definitions"
                            : backup_model_stale_definitions(m, replicas_image(w));

    return stale == NULL ? NULL : world_text(w, "the backup lacks the current %s", stale);
}

static uint32_t pending_seconds(const void *state)
{
    (void)state;
    return PENDING_SECONDS; /* tiering deletes its objects only after two sweeps of the backup */
}

const struct part backup_part = {.state_bytes = sizeof(struct backup_model),
                                 .draw = draw,
                                 .set_up = set_up,
                                 .act = act,
                                 .pending = pending,
                                 .pending_seconds = pending_seconds};
