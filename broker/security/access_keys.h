/* broker/security/access_keys.h: the long-lived keys with which users sign SQS and SNS requests.
 *
 * A key (struct access_key_record) belongs to a principal, which needs no SCRAM credential. The secret is stored in the metadata of every
 * node, because a signature cannot be verified with a hash of it. No response, log line, audit record or backup contains it.
 */
#pragma once

#include "broker/image/sqs_catalog.h"
#include "broker/metadata/metadata.h"

#define ACCESS_KEY_USER_PREFIX "User:"

enum { ACCESS_KEYS_MAX = 10000, ACCESS_KEYS_PER_USER_MAX = 10 };

/* The principal's name without its prefix. It points into the record. */
struct bytes access_key_user(const struct access_key_record *key);
/* These functions scan the keys of all users. */
int32_t access_keys_count(const struct image *image, struct bytes user);
/* Inside decide(): removes the keys of the users for which `matches` is true, and returns their number. */
int32_t access_keys_remove(struct metadata *m,
                           bool (*matches)(const void *context, struct bytes user),
                           const void *context);
void access_key_remove(struct metadata *m, struct bytes key_id);
