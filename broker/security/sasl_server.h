/* broker/security/sasl_server.h: what a node needs to authenticate clients with SASL.
 *
 * node->sasl exists only if the node has a SASL listener, initial SCRAM users or a secret for delegation tokens.
 */
#pragma once

#include "broker/core/node.h"

/* Reads and checks the settings of all SASL listeners. Blocks; call before any core runs. After ERR_USAGE, err_reason() has advice. */
enum err sasl_start(struct node *n);
/* Waits for the jobs on the SASL lanes. Call when no core runs. */
void sasl_stop(struct node *n);
/* Frees the node's SASL state. Call it after sasl_stop() and core_deinit(). */
void sasl_free(struct node *n);
