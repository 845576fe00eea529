/* tools/api/api.h: the HTTP API, which runs the commands of the command line inside the broker. */
#pragma once

struct api_exchange;

/* Handles one request. Blocks; any thread. Always sets the status; if out of memory the body stays empty. See
 * broker/http/api_exchange.h. */
void api_serve(struct api_exchange *x);
