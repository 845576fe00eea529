/* tests/sim/everything/bit_flips.c: one bit flips in a batch that every replica has on disk. One flip at a time.
 *
 * CHECKED  In the end the file has its old byte again, or is gone. Health reports the flip once the scrubber has had time to find it.
 */
#include "tests/sim/everything/replicas.h"

#include <stdio.h>

enum {
    FLIP_PERCENT = 15,
    LAST_FLIP_TRIES = 20,
    LAST_FLIP_EVERY_US = 200 * MS_US,
    BYTES_MAX = 64 << 20,
    SCRUB_GRACE_US = 20 * SECOND_US
};

struct bit_flips {
    uint64_t scrub_us;
    bool is_flipped;
    int broker;
    char path[ENV_PATH_BYTES];
    uint64_t position, hash; /* the hash covers the file up to and including the flipped byte */
    struct buf files, content;
};

static void draw(struct world *w, void *state)
{
    struct bit_flips *f = state;
    const int64_t scrub_ms = world_pick(w, "scrub_ms", 500, 3000, 10000);

    f->scrub_us = (uint64_t)scrub_ms * MS_US;
    world_setting(w, "weir.scrub.interval.ms", world_number(w, scrub_ms));
    buf_init(&f->files, BYTES_MAX);
    buf_init(&f->content, BYTES_MAX);
}

/* Returns 0 if the file is gone or shorter. */
static uint64_t hash_now(struct world *w, struct bit_flips *f)
{
    buf_reset(&f->content);
    if (sim_disk_peek(world_disk(w, f->broker), f->path, &f->content) != OK ||
        f->content.len <= f->position) {
        return 0;
    }
    return bytes_hash(bytes_slice(buf_view(&f->content), 0, f->position + 1), 0);
}

/* The offset below which every replica has the partition on disk. */
static int64_t safe_end(struct world *w, const char *topic, int32_t partition)
{
    const struct partition *leader = replicas_leader(w, topic, partition);
    int64_t end = leader == NULL ? 0 : partition_high_watermark(leader);

    for (int i = 0; i < w->cluster.count; i++) {
        const struct partition *p = script_replica(w->admin, i, topic, partition);

        end = p == NULL ? end : MIN(end, plog_durable_end(p->log));
    }
    return end;
}

/* Picks a random segment file of the replica. */
static bool choose_file(struct world *w, struct bit_flips *f, const char *topic, int32_t partition)
{
    const char *folder = world_text(w, "/topics/%s/", topic),
               *number = world_text(w, "-%d/", partition);
    uint64_t count = 0;

    buf_reset(&f->files);
    ASSERT(sim_disk_files(world_disk(w, f->broker), &f->files) == OK);
    for (size_t at = 0; at < f->files.len; at += strlen((const char *)f->files.at + at) + 1) {
        const char *path = (const char *)f->files.at + at, *suffix = strrchr(path, '.');

        if (strstr(path, folder) != NULL && strstr(path, number) != NULL && suffix != NULL &&
            strcmp(suffix, ".log") == 0 && world_below(w, ++count) == 0) {
            (void)snprintf(f->path, sizeof(f->path), "%s", path);
        }
    }
    return count > 0;
}

/* No checksum covers the leader epoch, so compaction would carry a flip there into a new file, where this part cannot follow it. */
static uint64_t draw_byte(struct world *w, size_t len, bool is_compacted)
{
    const uint64_t at = world_below(w, len);
    bool is_epoch = at >= BATCH_OVERHEAD_BYTES && at < BATCH_OVERHEAD_BYTES + sizeof(int32_t);

    return is_epoch && is_compacted ? at + sizeof(int32_t) : at;
}

/* Picks a random byte in a record batch below `end`. */
static bool choose_byte(struct world *w, struct bit_flips *f, int64_t end, bool is_compacted)
{
    uint64_t count = 0;
    struct batch b;

    buf_reset(&f->content);
    ASSERT(sim_disk_peek(world_disk(w, f->broker), f->path, &f->content) == OK);
    for (struct bytes rest = buf_view(&f->content); batch_next(&rest, &b) == OK;) {
        if (!batch_is_internal(&b.header) && b.header.record_count > 0 &&
            batch_next_offset(&b.header) <= end && world_below(w, ++count) == 0) {
            f->position =
                (uint64_t)(b.bytes.at - f->content.at) + draw_byte(w, b.bytes.len, is_compacted);
        }
    }
    return count > 0;
}

/* Compacted topics are drawn more often, because their replicas differ and cannot always repair each other. */
static const struct image_topic *choose_topic(struct world *w)
{
    const struct image *image = replicas_image(w);
    const struct image_topic *t = NULL;

    for (int i = 0; i < 3 && (t == NULL || (t->settings.cleanup & CLEANUP_COMPACT) == 0); i++) {
        t = image_topic_at(image, (int32_t)world_below(w, (uint64_t)image_topic_count(image)));
    }
    return t;
}

static void flip(struct world *w, struct bit_flips *f)
{
    const struct image_topic *t = choose_topic(w);
    const int32_t partition = (int32_t)world_below(w, (uint64_t)t->partition_count);
    const struct image_partition *p = &t->partitions[partition];
    const char *topic = world_text(w, "%.*s", BYTES_ARG(t->name));

    f->broker = p->replicas[world_chance(w, 50) ? 0 : world_below(w, (uint64_t)p->replica_count)];
    if (choose_file(w, f, topic, partition) &&
        choose_byte(w, f, safe_end(w, topic, partition),
                    (t->settings.cleanup & CLEANUP_COMPACT) != 0) &&
        sim_disk_flip(world_disk(w, f->broker), f->path, f->position,
                      (uint8_t)(1U << world_below(w, 8)))) {
        sim_note(w->sim, "a bit flips on broker %d at byte %" PRIu64 " of %s", f->broker,
                 f->position, f->path);
        f->is_flipped = w->has_damage = true;
        f->hash = hash_now(w, f);
    }
}

static void follow(struct world *w, struct bit_flips *f)
{
    if (f->is_flipped && hash_now(w, f) != f->hash) {
        f->is_flipped = w->has_damage = false;
    }
}

static void act(struct world *w, void *state)
{
    follow(w, state);
    if (!w->has_damage && world_chance(w, FLIP_PERCENT) && replicas_are_redundant(w)) {
        flip(w, state);
    }
}

/* Flips one last bit. By now compaction has made the replicas differ most, and no other fault will
 * trigger a repair. */
static void quiet(struct world *w, void *state)
{
    for (int i = 0; i < LAST_FLIP_TRIES && !w->has_damage; i++) {
        if (replicas_are_redundant(w)) {
            flip(w, state);
        }
        sim_run_for(w->sim, LAST_FLIP_EVERY_US);
    }
}

static void problems(struct world *w, void *state)
{
    struct bit_flips *f = state;

    follow(w, f);
    if (f->is_flipped) {
        world_problem(w, f->scrub_us + SCRUB_GRACE_US,
                      "broker %d has had a flipped bit since its start number %d in %s", f->broker,
                      w->cluster.brokers[f->broker].starts, f->path);
    }
}

static const char *pending(struct world *w, void *state)
{
    struct bit_flips *f = state;

    follow(w, f);
    return f->is_flipped ? world_text(w, "broker %d has a flipped bit at byte %" PRIu64 " of %s",
                                      f->broker, f->position, f->path)
                         : NULL;
}

static void release(struct world *w, void *state)
{
    struct bit_flips *f = state;

    (void)w;
    buf_deinit(&f->files);
    buf_deinit(&f->content);
}

const struct part bit_flips_part = {.state_bytes = sizeof(struct bit_flips),
                                    .draw = draw,
                                    .act = act,
                                    .problems = problems,
                                    .quiet = quiet,
                                    .pending = pending,
                                    .free = release};
