/* tools/records/share_state_text.h: describes a record of __share_group_state as text, for `weir log dump`. */
#pragma once

#include "tools/records/record_text.h"

/* ERR_MALFORMED: it is not such a record, and *out is unchanged. ERR_NOMEM. */
enum err share_state_text(struct arena *arena, const struct record *r, struct record_text *out);
