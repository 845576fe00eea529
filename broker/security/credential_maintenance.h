/* broker/security/credential_maintenance.h: the controller stores the initial SCRAM users and deletes expired delegation tokens.
 *
 * It runs on core 0, and has a timer only while there are initial users to store or tokens that may expire.
 */
#pragma once

#include "broker/core/node.h"

/* For sasl_start(). The state is freed with node->sasl. */
enum err credential_maintenance_new(struct node *n);

/* Hooks of broker/core/part.h. */
enum err credential_maintenance_open(struct core *c);
void credential_maintenance_image_changed(struct core *c, const struct image *old);
