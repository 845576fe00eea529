/* broker/peers/quorum_term.h: the number that distinguishes a rebuilt metadata quorum from the previous one.
 *
 * It is the Raft term in which the rebuilt metadata log begins, and 0 in a cluster that was never rebuilt. Its high bits count the
 * rebuilds, so it is above every term that the old quorum can reach. Its low bits are random, so two rebuilds of the same quorum differ.
 */
#pragma once

#include "base/base.h"

enum {
    QUORUM_GENERATION_SHIFT = 22,
    QUORUM_RANDOM_MASK = (1 << 20) - 1, /* leaves three million terms to each generation */
    QUORUM_GENERATION_MAX = INT32_MAX >> QUORUM_GENERATION_SHIFT,
};

/* The number of rebuilds before this term of the metadata log. */
static inline uint32_t quorum_generation(uint32_t term)
{
    return term >> QUORUM_GENERATION_SHIFT;
}

/* Returns the first term of the next rebuild. The generation of `term` must be below QUORUM_GENERATION_MAX. */
static inline uint32_t quorum_term_after(uint32_t term, uint64_t random)
{
    return (quorum_generation(term) + 1) << QUORUM_GENERATION_SHIFT |
           (uint32_t)(random & QUORUM_RANDOM_MASK);
}
