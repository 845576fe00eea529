/* tools/records/share_state_text.h: a record of __share_group_state, for a dump. */
#pragma once

#include "tools/records/record_text.h"

/* ERR_MALFORMED: it is not such a record, and *out is unchanged. ERR_NOMEM. */
enum err share_state_text(struct arena *arena, const struct record *r, struct record_text *out);
