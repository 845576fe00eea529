/* broker/tiering/cut_transactions.h: whether the search for transactions without a marker is complete. No I/O; any thread. */
#pragma once

#include "broker/tiering/remote_list.h"

#define CUT_TRANSACTIONS_LIMITED                                                              \
    "only the newest objects are searched for transactions that lack a marker; an older one " \
    "would not affect consumers, but would stop a link that copies the topic"

/* Returns true if a transaction without a marker may have all its records in objects that are not searched. */
bool cut_transactions_are_limited(const struct remote_list *l, const struct remote_range *range);
