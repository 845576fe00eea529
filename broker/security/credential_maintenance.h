/* broker/security/credential_maintenance.h: background tasks that store a node's initial SCRAM users and delete expired tokens.
 *
 * Both run on core 0, and have a timer only while there is something to do. Only the controller deletes tokens.
 */
#pragma once

#include "broker/core/node.h"

/* Creates the state of both tasks. sasl_start() calls it, and the state is freed with node->sasl. */
enum err credential_maintenance_new(struct node *n);

/* Hooks of broker/core/module.h. */
enum err credential_maintenance_open(struct core *c);
void credential_maintenance_image_changed(struct core *c, const struct image *old);
void credential_maintenance_close(struct core *c);
