/* tools/api/api.h: the HTTP API, which runs the commands of the command line inside the broker. */
#pragma once

struct api_exchange;

/* Blocks. Handles one request (broker/http/api_exchange.h). Any thread may call it. It always sets the response's status, but leaves
 * the body empty if it runs out of memory. */
void api_serve(struct api_exchange *x);
