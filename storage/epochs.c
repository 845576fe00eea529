/* storage/epochs.c: verifies the leader epoch of a batch that was read from a file. */
#include "storage/epochs.h"

#include "base/mem.h"
#include "base/sort.h"

struct epochs epochs_of(const struct plog *l)
{
    return (struct epochs){l->epochs, l->epoch_count};
}

enum err epochs_copy(const struct plog *l, struct epochs *out)
{
    struct epoch_run *at = mem_zalloc(l->epoch_count + 1, sizeof(*at));

    if (at == NULL) {
        return fail(ERR_NOMEM, "out of memory for a copy of a log's leader epochs");
    }
    for (uint32_t i = 0; i < l->epoch_count; i++) {
        at[i] = l->epochs[i];
    }
    *out = (struct epochs){at, l->epoch_count};
    return OK;
}

void epochs_free(struct epochs *copy)
{
    mem_free(copy->at);
    *copy = (struct epochs){0};
}

uint32_t epochs_up_to(const struct epochs *epochs, int64_t offset)
{
    return LOWER_BOUND(i, epochs->count, epochs->at[i].offset <= offset);
}

bool epochs_match(const struct epochs *epochs, const struct batch_header *h)
{
    const uint32_t i = epochs_up_to(epochs, h->base_offset);

    return i == 0 || batch_is_internal(h) || epochs->at[i - 1].epoch == h->leader_epoch;
}
