/* tests/data/object_store_double.c: stubs for what only tiered partitions call.
 *
 * No topic of these tests is tiered; tests/unit/remote_read_test.c covers those.
 */
#include "broker/core/core.h"
#include "broker/objects/object_store.h"

void object_store_submit(struct core *c, struct object_request *r)
{
    (void)c;
    (void)r;
    UNREACHABLE();
}

void core_jobs_drop(struct core *c)
{
    (void)c;
    UNREACHABLE();
}
