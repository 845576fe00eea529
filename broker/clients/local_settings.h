/* broker/clients/local_settings.h: rejects changes of broker settings that do not fit the broker's listeners.
 *
 * The controller does not know their protocols, so the node that receives the request checks it before forwarding it (tls_change.h). Only new values are
 * checked: a stored setting can always be repeated or deleted.
 */
#pragma once

#include "broker/controller/alter_config.h"

/* True if the alteration is for the node that has received the request. */
bool local_settings_are_own(const struct request *rq, const struct config_alteration *a);
/* Sets a->error and a->message if a new value would have no effect, or if this node cannot tell. `a` is a broker's alteration that has
 * passed alter_config_plan(). */
void local_settings_check(const struct request *rq, struct config_alteration *a);
