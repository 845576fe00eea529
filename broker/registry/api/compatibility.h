/* broker/registry/api/compatibility.h: checks a candidate against earlier versions, at its subject's level. */
#pragma once

#include "broker/registry/api/candidate.h"

/* Refuses the call, with the reasons, unless the parsed candidate is compatible with its subject's live versions. */
bool rest_require_compatible(struct rest_call *x, const struct rest_candidate *c);
