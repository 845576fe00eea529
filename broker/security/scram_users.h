/* broker/security/scram_users.h: where SCRAM credentials come from.
 *
 * Credentials are stored in the metadata. Weir has no format step that could put the first credentials there, so a node also has
 * initial users. These are the users in weir.sasl.scram.initial.users, and the user that the node itself logs in with. The node
 * accepts them from its settings until the metadata has them, which covers the time before the cluster has formed. The node asks the
 * controller to store them (credential_maintenance.h), and they then become ordinary users. A node with a new disk
 * first finds out whether the cluster has them already; see EMPTY in peer_login.h.
 *
 * Each initial credential is stored only once, so that a deleted user does not come back at the next startup. A marker records that it
 * was stored. The marker is a credential record with the same name and the negated mechanism number, which no login or API can reach.
 */
#pragma once

#include "broker/image/image_records.h"
#include "broker/metadata/metadata.h"
#include "broker/security/sasl_settings.h"
#include "protocol/sasl/scram.h"
#include "schema/alter_user_scram_credentials.h"

enum { SCRAM_NAME_BYTES_MAX = 1024, SCRAM_SALT_BYTES_MAX = 1024 };

bool scram_user_name_is_valid(struct bytes name);

/* Reads weir.sasl.scram.initial.users at startup. It blocks, and returns ERR_USAGE if the setting is invalid. */
enum err scram_users_start(struct node *n);
/* Adds the JAAS entry's user as an initial user, if nodes log in with this listener and mechanism. Blocks; for startup. */
enum err scram_users_add_node(const struct sasl_scope *scope, const struct jaas_module *module);

/* Sets x->credential to the credential for x->username and x->mechanism. Returns false if there is none. `image` may be NULL. */
bool scram_users_find(const struct node *n, const struct image *image, struct scram_exchange *x);
/* Sets x->credential to a decoy that no password matches, for x->username and x->mechanism. Like a real salt, the decoy's salt is the
 * same at every attempt and on every node. `image` may be NULL. */
enum err scram_users_decoy(const struct node *n, const struct image *image,
                           struct scram_exchange *x);
/* True if this login is checked against the password that the node itself uses, according to the listener's JAAS entry (may be NULL).
 * Unlike other initial passwords, that one is known to be current. */
bool scram_users_is_own_login(const struct node *n, const struct image *image,
                              const struct scram_exchange *x, const struct jaas_module *module);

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

/* Writes this node's initial credentials that the controller has not seen yet to `out`, and returns their number. If `out` is NULL, it
 * only counts them. Otherwise `out` must have room for that many. */
int32_t scram_users_unstored(const struct node *n, const struct image *image,
                             struct alter_user_scram_credentials_request_upsertion *out);
