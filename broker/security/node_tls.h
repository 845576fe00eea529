/* broker/security/node_tls.h: the TLS contexts of a node's listeners, and their reload.
 *
 * Each TLS listener that this node opens has a server context. Each listener that this node connects to on other nodes has a client
 * context, made from the same settings. Once a second, and after a configuration change, a helper thread looks for changed files and
 * settings. It loads and validates them, and only then do the cores switch to the new contexts. Open connections keep their old
 * contexts, but get the new revocation lists.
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
/* Returns what an operator must fix on TLS listener number `at`: rejected files or settings, or an expired revocation list. The text
 * is empty if nothing is wrong, and null if `at` is past the last listener. It is valid until the end of the event loop iteration. */
struct bytes node_tls_problem(const struct core *c, int at);
/* Returns the listener's principal mapping rules, or NULL unless it is an SSL listener of this node. */
const struct principal_rules *node_tls_rules(const struct node *n, struct bytes listener);

/* These return the two lanes (pools of helper threads). The handshake lane runs the CPU-bound handshakes of clients. The waiting lane
 * runs work that may block on a file or a server. */
struct env_lane *node_tls_handshake_lane(const struct node *n);
struct env_lane *node_tls_waiting_lane(const struct node *n);
/* Blocks until the jobs of both lanes are done, and frees the lanes. Call when no core runs. */
void node_tls_end_lanes(struct node *n);

/* Checks that a reload would accept the settings `next`. They must also keep the subject and names of the `current` certificate,
 * unless ssl.allow.dn.changes and ssl.allow.san.changes allow a change. Returns ERR_USAGE with a reason if a check fails. It blocks,
 * and may run on any thread. */
enum err node_tls_validate(const struct node *n, const struct image *image,
                           const struct config_view *next, struct bytes listener,
                           struct tls_pair current);
/* This core's pending validations; see tls_validation.h. */
struct list *node_tls_validations(const struct core *c);

/* Core lifecycle hooks. node_tls_open() fails with ERR_USAGE if a listener's settings cannot be used. */
enum err node_tls_open(struct core *c);
void node_tls_image_changed(struct core *c, const struct image *old);
void node_tls_free(struct core *c);
