/* tests/fuzz/group_undo_fuzz.c: the undo file of `group seek`, after manual editing.
 *
 * PASSES   A file that parses has the same meaning after being written out and parsed again.
 */
#include "tests/sim/env_sim.h"
#include "tools/admin/group_plan.h"

enum { ARENA_BYTES = 64 << 20, SIZE_MAX_BYTES = 1 << 16 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_written(struct cli *c, struct group_plan *p)
{
    struct group_plan again = {.coordinator = p->coordinator};
    struct bytes name;

    for (int32_t i = 0; i < p->count; i++) {
        ASSERT(p->moves[i].partition >= 0 && p->moves[i].to >= -1);
        p->moves[i].old = p->moves[i].to;
        p->moves[i].old_metadata = p->moves[i].to_metadata;
    }
    enum err e = group_undo_write(c, p, &name);
    ASSERT(e == OK);
    e = group_undo_read(c, name, &again);
    ASSERT(e == OK && again.count == p->count && bytes_equal(again.group, p->group));
    for (int32_t i = 0; i < p->count; i++) {
        const struct group_move *a = &p->moves[i], *b = &again.moves[i];
        ASSERT(bytes_equal(a->topic, b->topic) && a->partition == b->partition && a->to == b->to);
        ASSERT(bytes_equal(a->to_metadata, b->to_metadata));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena arena;
    struct group_plan p = {.coordinator = 0};

    if (size > SIZE_MAX_BYTES) {
        return 0;
    }
    arena_init(&arena, ARENA_BYTES);
    struct sim *s = sim_new(1, NULL);
    struct sim_node *n = sim_node_add(s, "10.0.0.1");
    sim_disk_put(sim_node_disk(n), "/undo.jsonl", (struct bytes){data, size});
    struct cli c = {.env = sim_node_env(n), .arena = &arena};
    if (group_undo_read(&c, BYTES("/undo.jsonl"), &p) == OK) {
        check_written(&c, &p);
    }
    sim_free(s);
    arena_deinit(&arena);
    return 0;
}
