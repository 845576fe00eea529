/* tests/unit/unknown_space_test.c: a store on a file system that does not report its size, such as ramfs. */
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/unit/store_work.h"

static enum err no_space_known(__attribute__((unused)) struct env *e, const char *path,
                               __attribute__((unused)) struct env_disk_space *out)
{
    return fail(ERR_UNSUPPORTED, "%s has no size", path);
}

TEST(a_store_works_without_knowing_the_size_of_its_disk)
{
    struct sim *sim;
    struct sim_profile profile = work_forgetful();
    struct storage_host *h = work_host(&sim, 1, &profile);
    struct env *env = sim_node_env(h->node);
    const struct env_vtable *original = env->v;
    struct env_vtable *table = ARENA_NEW(arena, struct env_vtable);

    *table = *original;
    table->space = no_space_known;
    env->v = table;
    CHECK_OK(storage_start(h, 1));
    CHECK(h->env == env);
    work_script(h);
    storage_settle(h);
    CHECK(h->stores[0]->reserve.there);
    CHECK_OK(reserve_refusal(h->stores[0], PLOG_OFFSETS));
    CHECK(!h->stores[0]->reserve.lent);
    env->v = original;
    work_end(h, sim);
}
