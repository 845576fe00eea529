/* broker/security/node_tls.h: the TLS contexts of a node's listeners, and their reload.
 *
 * A TLS listener that the node opens has a server context. One that it dials on other nodes has a client context, made from the same
 * settings. Once a second, and after a configuration change, a helper thread looks for changed files and settings. It loads and
 * validates them, and only then do the cores switch to the new contexts. Open connections keep the old ones, but get the
 * new revocation lists.
 *
 * A node with only PLAINTEXT listeners has no state here: node->tls is NULL.
 *
 * OWNER  Core 0 reloads. Each core has its own references to the contexts.
 */
#pragma once

#include "base/tls.h"
#include "broker/core/core.h"
#include "broker/image/config_view.h"
#include "broker/security/principal_rules.h"

enum { TLS_RELOAD_US = 1000 * 1000 };

/* The contexts of one listener. Either may be NULL. */
struct tls_pair {
    struct tls_context *server, *client;
};

/* Returns this core's current contexts for a listener. They are borrowed until the end of the event loop iteration. */
struct tls_pair node_tls_pair(const struct core *c, struct bytes listener);
/* Describes what an operator must fix on the TLS listener with this index: rejected files or settings, or an expired revocation list.
 * Empty if nothing is wrong; null after the last listener. Borrowed until the end of the event loop iteration. */
struct bytes node_tls_problem(const struct core *c, int at);
/* Returns the listener's principal mapping rules, or NULL unless it is an SSL listener of this node. */
const struct principal_rules *node_tls_rules(const struct node *n, struct bytes listener);

/* The lane for CPU-bound client handshakes, and the one for work that may block on a file or a server. */
struct env_lane *node_tls_handshake_lane(const struct node *n);
struct env_lane *node_tls_waiting_lane(const struct node *n);
/* Blocks until the jobs of both lanes are done, and frees the lanes. Call when no core runs. */
void node_tls_end_lanes(struct node *n);

/* Checks that a reload would accept these settings, and that they keep the subject and names of the `current` certificate, as
 * ssl.allow.dn.changes and ssl.allow.san.changes demand. Otherwise ERR_USAGE with a reason. Blocks; runs on any thread. */
enum err node_tls_validate(const struct node *n, const struct image *image,
                           const struct config_view *next, struct bytes listener,
                           struct tls_pair current);
/* This core's pending validations; see tls_validation.h. */
struct list *node_tls_validations(const struct core *c);

/* Core lifecycle hooks. node_tls_open() fails with ERR_USAGE if a listener's settings cannot be used. */
enum err node_tls_open(struct core *c);
void node_tls_image_changed(struct core *c, const struct image *old);
void node_tls_free(struct core *c);
