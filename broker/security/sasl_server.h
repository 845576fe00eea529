/* broker/security/sasl_server.h: what a node needs to authenticate clients with SASL.
 *
 * node->sasl exists only if the node has a SASL listener, initial SCRAM users or a secret for delegation tokens.
 */
#pragma once

#include "broker/core/node.h"

/* B. Reads and checks the settings of all SASL listeners, before any core runs. ERR_USAGE says what to change. */
enum err sasl_start(struct node *n);
/* No core runs any more. Waits for the jobs on its helper pools. */
void sasl_stop(struct node *n);
/* After sasl_stop() and core_deinit(). */
void sasl_free(struct node *n);
