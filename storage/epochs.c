/* storage/epochs.c: verifies the leader epoch of a batch that was read from a file.
 *
 * LOOKUP   A data batch is found by its offset. An internal entry is found by its ordinal number, which its checksum covers, because
 *          several entries of different epochs can share one offset.
 */
#include "storage/epochs.h"

#include "base/mem.h"
#include "base/sort.h"

struct epochs epochs_of(const struct plog *l)
{
    return (struct epochs){.at = l->epochs,
                           .count = l->epoch_count,
                           .internal = l->raft == NULL ? NULL : l->raft->internal,
                           .internal_count = l->raft == NULL ? 0 : l->raft->internal_count,
                           .internal_total = l->end.delta};
}

enum err epochs_copy(const struct plog *l, struct epochs *out)
{
    const struct epochs view = epochs_of(l);
    struct epochs copy = view;

    copy.at = mem_zalloc(view.count + 1, sizeof(*copy.at));
    copy.internal = mem_zalloc(view.internal_count + 1, sizeof(*copy.internal));
    if (copy.at == NULL || copy.internal == NULL) {
        epochs_free(&copy);
        return fail(ERR_NOMEM, "out of memory for a copy of a log's leader epochs");
    }
    for (uint32_t i = 0; i < view.count; i++) {
        copy.at[i] = view.at[i];
    }
    for (uint32_t i = 0; i < view.internal_count; i++) {
        copy.internal[i] = view.internal[i];
    }
    *out = copy;
    return OK;
}

void epochs_free(struct epochs *copy)
{
    mem_free(copy->at);
    mem_free(copy->internal);
    *copy = (struct epochs){0};
}

uint32_t epochs_up_to(const struct epochs *epochs, int64_t offset)
{
    return LOWER_BOUND(i, epochs->count, epochs->at[i].offset <= offset);
}

static bool internal_matches(const struct epochs *epochs, const struct batch_header *h)
{
    const int64_t ordinal = batch_internal_ordinal(h); /* 0 for a segment header */
    const int64_t forgotten = epochs->internal_total - epochs->internal_count;
    const uint64_t index = (uint64_t)h->base_offset + (uint64_t)ordinal;

    if (ordinal <= forgotten) {
        return true;
    }
    if (ordinal > epochs->internal_total || epochs->internal[ordinal - forgotten - 1] != index) {
        return false;
    }
    const uint32_t count = LOWER_BOUND(i, epochs->count, run_index(&epochs->at[i]) < index);

    return count == 0 || epochs->at[count - 1].epoch == h->leader_epoch;
}

bool epochs_match(const struct epochs *epochs, const struct batch_header *h)
{
    if (batch_is_internal(h)) {
        return internal_matches(epochs, h);
    }
    const uint32_t i = epochs_up_to(epochs, h->base_offset);

    return i == 0 || epochs->at[i - 1].epoch == h->leader_epoch;
}
