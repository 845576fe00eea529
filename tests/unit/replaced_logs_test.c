/* tests/unit/replaced_logs_test.c: the search for replaced logs without memory, or on a failing disk. */
#include "base/durable_file.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/cluster/directory_roster.h"
#include "broker/cluster/inventory.h"
#include "broker/cluster/replaced_logs.h"
#include "tests/harness/test.h"
#include "tests/sim/env_sim.h"

#define HOME_LOG  "/data/topics/t/a-0"
#define OTHER_LOG "/other/topics/t/a-1"
#define KEPT_LOG  "/other/topics/t/a-2"

/* A node with two directories, each with one replaced log. */
struct stopped_node {
    struct sim *sim;
    struct sim_disk *disk;
    struct node *node;
    int32_t home_tag;
};

static struct stopped_node set_up(struct arena *arena)
{
    struct stopped_node s = {.sim = sim_new(1, NULL), .node = ARENA_NEW(arena, struct node)};
    struct sim_node *machine = sim_node_add(s.sim, "10.0.0.1");
    struct directories *all = ARENA_NEW(arena, struct directories);

    s.disk = sim_node_disk(machine);
    s.node->env = sim_node_env(machine);
    CHECK_OK(bytes_to_cstr(BYTES("/data"), s.node->data_dir, sizeof(s.node->data_dir)));
    s.node->directories = all;
    all->count = 2;
    all->at[0] = (struct directory){.path = "/data"};
    all->at[1] = (struct directory){.path = "/other"};
    all->roster = ARENA_NEW(arena, struct directory_roster);
    sim_disk_put(s.disk, HOME_LOG "/0.log", BYTES("old and new"));
    sim_disk_put(s.disk, OTHER_LOG "/0.log", BYTES("old and new"));
    sim_disk_put(s.disk, KEPT_LOG "/0.log", BYTES("old"));
    CHECK_OK(inventory_save(s.node->env, "/data", &s.home_tag));
    CHECK_OK(inventory_save(s.node->env, "/other", &all->roster->members[1].inventory));
    sim_disk_put(s.disk, HOME_LOG "/0.log", BYTES("old"));
    sim_disk_put(s.disk, OTHER_LOG "/0.log", BYTES("old"));
    return s;
}

static void set_offline(struct directory *d, const char *why)
{
    CHECK(strstr(why, OTHER_LOG) != NULL);
    d->status.is_offline = true;
}

static enum err mark(const struct stopped_node *s)
{
    return replaced_logs_mark(s->node, s->home_tag, set_offline);
}

static bool is_marked(const struct stopped_node *s, const char *log)
{
    return small_file_exists(s->node->env, log, "lost-end");
}

static void fail_once(const struct stopped_node *s, enum sim_disk_op op, const char *path)
{
    sim_disk_fault_add(
        s->disk, &(struct sim_disk_fault){.op = op, .path_part = path, .nth = 1, .err = ERR_IO});
}

TEST(a_replaced_log_that_cannot_be_marked_is_not_opened)
{
    const struct stopped_node s = set_up(arena);

    fail_once(&s, SIM_DISK_WRITE, HOME_LOG);
    CHECK_ERR(mark(&s), ERR_IO);
    fail_once(&s, SIM_DISK_WRITE, OTHER_LOG);
    CHECK_OK(mark(&s));
    CHECK(is_marked(&s, HOME_LOG) && s.node->directories->at[1].status.is_offline);
    sim_free(s.sim);
}

TEST(a_lack_of_memory_hides_no_replaced_log)
{
    const struct stopped_node s = set_up(arena);

    for (uint64_t nth = 1;; nth++) {
        CHECK(nth < 1000);
        (void)mem_fail_nth(nth);
        const enum err e = mark(&s);

        if (mem_fail_nth(0) > 0) {
            CHECK(e == OK && nth > 1);
            break;
        }
        CHECK_ERR(e, ERR_NOMEM);
    }
    CHECK(is_marked(&s, HOME_LOG) && is_marked(&s, OTHER_LOG) && !is_marked(&s, KEPT_LOG));
    sim_free(s.sim);
}

static void count_warning(void *count, const char *text, size_t len)
{
    *(int *)count += bytes_starts_with((struct bytes){(const uint8_t *)text, len},
                                       BYTES("warn \"cannot read the inventory"));
}

TEST(an_unreadable_inventory_is_reported_and_marks_no_log)
{
    const struct stopped_node s = set_up(arena);
    int warnings = 0;

    log_level_set(LOG_WARN);
    log_sink(count_warning, &warnings);
    fail_once(&s, SIM_DISK_READ, "/other/" INVENTORY_FILE);
    CHECK_OK(mark(&s));
    sim_disk_put(s.disk, "/other/" INVENTORY_FILE, BYTES("damaged"));
    CHECK_OK(mark(&s));
    CHECK_EQ(warnings, 2);
    CHECK(is_marked(&s, HOME_LOG) && !is_marked(&s, KEPT_LOG));
    sim_free(s.sim);
}
