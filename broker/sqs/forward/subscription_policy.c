/* broker/sqs/forward/subscription_policy.c: compiles a filter in a temporary arena, and keeps a packed copy.
 *
 * A small filter is always kept, because it takes less memory than its forwarder.
 */
#include "broker/sqs/forward/subscription_policy.h"

#include "base/mem.h"
#include "broker/sqs/forward/subscription_versions.h"

enum { COMPILE_BYTES_MAX = 64 << 20, SMALL_BYTES = 2048, MEMORY_PERCENT = 40 };

static enum err compile(struct subscription_policy *policy, struct core *c, struct arena *arena,
                        struct name_values attributes)
{
    const struct sns_filter *filter = NULL;

    TRY(subscription_filter(arena, attributes, &filter));
    policy->is_raw = name_values_is_true(attributes, "RawMessageDelivery");
    if (filter == NULL) {
        return OK;
    }
    policy->filter =
        mem_counted_alloc(&c->memory[MEMORY_QUEUES].bytes, sns_filter_copy(filter, NULL));
    if (policy->filter == NULL) {
        return fail(ERR_NOMEM, "out of memory for a filter policy");
    }
    policy->is_large = sns_filter_copy(filter, policy->filter) > SMALL_BYTES;
    return OK;
}

enum err subscription_policy_load(struct subscription_policy *policy, struct core *c,
                                  const struct forwarding_record *r, int32_t partition,
                                  int64_t offset)
{
    struct arena arena;

    if (offset >= policy->first && offset < policy->end) {
        return OK;
    }
    subscription_policy_forget(policy);
    arena_init(&arena, COMPILE_BYTES_MAX);
    const struct subscription_version version =
        subscription_version_at(&arena, NAME_VALUES(r->attributes), partition, offset);
    const enum err e = arena.exhausted ? fail(ERR_NOMEM, "out of memory for a filter policy")
                                       : compile(policy, c, &arena, version.attributes);

    if (e == OK) {
        policy->first = offset;
        policy->end = version.end;
    }
    arena_deinit(&arena);
    return e;
}

void subscription_policy_trim(struct subscription_policy *policy, const struct core *c)
{
    if (policy->is_large && policy->costly.state != COSTLY_PAUSED &&
        memory_excess(&c->memory[MEMORY_QUEUES], MEMORY_PERCENT) > 0) {
        subscription_policy_forget(policy);
    }
}

void subscription_policy_forget(struct subscription_policy *policy)
{
    mem_counted_free(policy->filter);
    *policy = (struct subscription_policy){0};
}
