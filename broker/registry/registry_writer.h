/* broker/registry/registry_writer.h: the controller's side of registry writes.
 *
 * Writes run one batch at a time. A job runs the batch's requests in order, each against the store that the one before has left. One
 * metadata change then commits them all, together with their audit records. So ids are assigned in log order, and every compatibility
 * check has seen all earlier versions.
 */
#pragma once

#include "broker/core/request.h"
#include "schema/registry_write.h"

struct registry_writer;

/* Serves a RegistryWrite request. Call it on the request's core. The request is held until `out` is filled in. */
void registry_writer_submit(struct request *rq, const struct registry_write_request *in,
                            struct registry_write_response *out);
/* The writer's job must have ended. `w` may be NULL. */
void registry_writer_free(struct registry_writer *w);
