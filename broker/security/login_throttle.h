/* broker/security/login_throttle.h: limits how fast an address can guess passwords, on all cores, listeners and HTTP together.
 *
 * Only failures are counted. While a limit is used up, credentials are not checked at all: the login waits first, whether it will
 * succeed or not. So neither parallel connections nor response timing give a client more guesses.
 *
 *     limit for                  failures                                  applies to
 *     address and user name      weir.sasl.failures.per.minute             passwords
 *     address                    LOGIN_ADDRESS_FACTOR times as many        passwords, except of users that have logged in from it
 *     address                    its connection_creation_rate quota        all mechanisms
 *
 * SHARED   Many clients can share one address. A client with a wrong password uses up only the limit of its user name. A client that
 *          tries many names delays only the users that have not logged in from that address in the last day.
 * NODES    A user name that a node may log in with is not delayed by the failures of other names, and the quota applies to that name
 *          separately. Listeners that are reserved for nodes have their own limits.
 * IPV6     All addresses of one /64 network share their limits.
 * RACES    Cores that check at the same moment may each allow one more guess. All those guesses are counted, so later logins wait
 *          longer.
 * MEMORY   The state is in two fixed-size tables (quota_buckets.h). When they are full, the entries with the fewest failures are
 *          evicted.
 * OWNER    Any core.
 */
#pragma once

#include "broker/core/core.h"

enum { LOGIN_FAILURE_BURST = 20, LOGIN_ADDRESS_FACTOR = 4 };

/* One login attempt. The fields need to be valid only during the call that receives them. */
struct login_attempt {
    const struct env_address *peer;
    struct bytes listener;
    struct bytes
        user; /* the claimed user name; null for OAuth and Kerberos, whose credentials cannot be guessed */
};

/* Returns 0 if the credentials may be checked now, or else the microseconds to wait before calling this again. If out of memory, it
 * always returns a wait. */
uint64_t login_throttle_wait_us(struct core *c, const struct login_attempt *a);
void login_throttle_failed(struct core *c, const struct login_attempt *a);
void login_throttle_succeeded(struct core *c, const struct login_attempt *a);
