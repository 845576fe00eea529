/* broker/replica/copy_nonce.h: marks the replicas that a reassignment has added, in the nonce of their id (replica_id.h).
 *
 * Such a replica gets its log from another one. If it is a partition's only replica and has no log, its directory is from before the
 * move, so it must not start empty. Its nonce is even. A partition's first replicas have nonce 0, and all others an odd one.
 */
#pragma once

#include "base/base.h"

static inline uint32_t copy_nonce_make(uint64_t random)
{
    return ((uint32_t)random | 2U) & ~1U;
}

static inline bool nonce_is_of_copy(uint32_t nonce)
{
    return nonce != 0 && nonce % 2 == 0;
}
