/* tools/links/link_json.h: a link's status and a dry run's report as JSON. Unknown figures and empty texts are null. */
#pragma once

#include "schema/plan_link.h"
#include "tools/links/link_view.h"

/* Each prints one object on one line. */
void link_json_print_status(FILE *out, const struct describe_links_response_link *link);
void link_json_print_plan(FILE *out, const struct plan_link_response *plan);
