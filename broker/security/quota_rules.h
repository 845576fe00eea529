/* broker/security/quota_rules.h: the kinds of quota, and which configured quota applies to a client.
 *
 * Quotas are the records of RECORDS_QUOTA in the image. An entity is stored as (user), (client-id), (user, client-id) or (ip), with
 * its parts in that order. A null name is the default. Any core.
 */
#pragma once

#include "base/env.h"
#include "broker/image/image_records.h"

#define QUOTA_USER      BYTES("user")
#define QUOTA_CLIENT_ID BYTES("client-id")
#define QUOTA_IP        BYTES("ip")

enum quota_kind {
    QUOTA_PRODUCE,
    QUOTA_FETCH,
    QUOTA_REQUEST,
    QUOTA_MUTATION,
    QUOTA_CONNECTION, /* the only kind that applies to a QUOTA_IP entity */
    QUOTA_KIND_COUNT,
};

/* Looks up a kind by Kafka's name, such as "producer_byte_rate". Returns QUOTA_KIND_COUNT for an unknown name. */
enum quota_kind quota_kind_find(struct bytes key);
const char *quota_kind_name(enum quota_kind kind);
/* Returns the maximum for a kind whose values must be whole numbers, or 0 if any finite number is allowed. */
double quota_whole_max(enum quota_kind kind);
/* Returns true for an IPv4 or IPv6 address, and for "localhost", which stands for both loopback addresses. */
bool quota_address_is_valid(struct bytes name);

/* Returns true if any quota is configured. If not, no lookup below can find anything. `image` may be NULL. */
static inline bool quotas_exist(const struct image *image)
{
    return image != NULL && image_records_of(image, RECORDS_QUOTA) != NULL &&
           image_record_count(image, RECORDS_QUOTA) > 0;
}

struct quota_match {
    double rate; /* 0: there is no quota */
    /* These names identify the bucket. Clients share one quota if they have the same values in the fields that are not null. */
    struct bytes user, client_id;
};

/* Returns the client's quota of this kind. It comes from the first of Kafka's eight levels that sets the kind: (user, client),
 * (user, default), (user), (default, client), (default, default), (default user), (client), (default client). `user` has no "User:"
 * prefix. */
struct quota_match quota_of_client(const struct image *image, enum quota_kind kind,
                                   struct bytes user, struct bytes client_id);
/* Connections per second from this address; 0: no quota. */
double quota_of_address(const struct image *image, const struct env_address *peer);
