/* broker/links/local_logs.h: the part of DescribeLinks that describes this broker's logs, which need not belong to a link. */
#pragma once

#include "broker/core/request.h"

/* Fills in the response's `orphans` or `rewritten_ends`, and holds the request until every core has been visited. On the request's core. */
void local_logs_describe(struct request *rq);
