/* broker/security/scram_users.h: where SCRAM credentials come from.
 *
 * Credentials live in the metadata. Weir has no format step that could put the first ones there, so a node also knows initial
 * users: those of weir.sasl.scram.initial.users, and the one that the node itself logs in with. They are valid exactly while the
 * metadata has no SCRAM credential at all, which includes the time before the cluster has formed. The controller then writes them
 * to the metadata (credential_maintenance.h), where they become ordinary users.
 */
#pragma once

#include "broker/image/image_records.h"
#include "broker/metadata/metadata.h"
#include "broker/security/sasl_settings.h"
#include "protocol/sasl/scram.h"

/* B, at startup. Reads weir.sasl.scram.initial.users. ERR_USAGE. */
enum err scram_users_start(struct node *n);
/* B, at startup. Adds the entry's username and password, if nodes log in with this listener and mechanism. */
enum err scram_users_add_node(const struct sasl_scope *scope, const struct jaas_module *module);

/* Both set x->credential for x->username and x->mechanism. `image` may be NULL. */
bool scram_users_find(const struct node *n, const struct image *image, struct scram_exchange *x);
/* A credential that no password matches. Its salt is the same at every attempt and on every node, like a real one. */
enum err scram_users_decoy(const struct node *n, const struct image *image,
                           struct scram_exchange *x);

/* The stored credential, or NULL. */
const struct user_scram_credential_record *scram_user_stored(const struct image *image,
                                                             struct bytes name, int8_t type);
/* Inside decide(). */
void scram_user_put(struct metadata *m, struct bytes name, enum sasl_mechanism mechanism,
                    const struct scram_credential *credential);

/* Does this node have initial users that the metadata lacks and could store? */
bool scram_users_initial_due(const struct node *n, const struct image *image);
/* Inside decide(). Returns how many credentials it wrote. */
int scram_users_put_initial(struct metadata *m);
