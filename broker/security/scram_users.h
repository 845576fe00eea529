/* broker/security/scram_users.h: where SCRAM credentials come from.
 *
 * Credentials live in the metadata. Weir has no format step that could put the first ones there, so a node also knows initial
 * users: those of weir.sasl.scram.initial.users, and the one that the node itself logs in with. It accepts them from its settings
 * until the metadata has them, which covers the time before the cluster has formed. It asks the controller to store them
 * (credential_maintenance.h), and they become ordinary users.
 *
 * Each initial credential is stored only once, so that a deleted user does not come back at the next start. A marker remembers
 * that: a credential record with the same name and the negated mechanism number, which no login or API can reach.
 */
#pragma once

#include "broker/image/image_records.h"
#include "broker/metadata/metadata.h"
#include "broker/security/sasl_settings.h"
#include "protocol/sasl/scram.h"
#include "schema/alter_user_scram_credentials.h"

enum { SCRAM_NAME_BYTES_MAX = 1024, SCRAM_SALT_BYTES_MAX = 1024 };

bool scram_user_name_is_valid(struct bytes name);

/* Reads weir.sasl.scram.initial.users. Blocks; for startup. ERR_USAGE. */
enum err scram_users_start(struct node *n);
/* Adds the JAAS entry's user as an initial user, if nodes log in with this listener and mechanism. Blocks; for startup. */
enum err scram_users_add_node(const struct sasl_scope *scope, const struct jaas_module *module);

/* This function and the next set x->credential for x->username and x->mechanism. `image` may be NULL. */
bool scram_users_find(const struct node *n, const struct image *image, struct scram_exchange *x);
/* A credential that no password matches. Its salt is the same at every attempt and on every node, like a real one. */
enum err scram_users_decoy(const struct node *n, const struct image *image,
                           struct scram_exchange *x);

/* The stored credential, or NULL. */
const struct user_scram_credential_record *scram_user_stored(const struct image *image,
                                                             struct bytes name, int8_t type);
/* Stores a credential. Call from a metadata change's decide(). */
void scram_user_put(struct metadata *m, struct bytes name, enum sasl_mechanism mechanism,
                    const struct scram_credential *credential);

/* Like scram_user_put(), but does nothing if the credential exists or was stored as an initial one before. */
void scram_user_put_initial(struct metadata *m, struct bytes name, enum sasl_mechanism mechanism,
                            const struct scram_credential *credential);

static inline bool scram_record_is_marker(const struct user_scram_credential_record *r)
{
    return r->mechanism < 0;
}

/* The initial credentials of this node that the controller has not seen yet. With `out` NULL it only counts them; otherwise `out`
 * must have room for that many. */
int32_t scram_users_unstored(const struct node *n, const struct image *image,
                             struct alter_user_scram_credentials_request_upsertion *out);
