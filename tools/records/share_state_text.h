/* tools/records/share_state_text.h: describes a record of __share_group_state as text, for `weir log dump`. */
#pragma once

#include "tools/records/record_text.h"

/* Fails with ERR_NOMEM, or with ERR_MALFORMED if `r` is not a share state record. After ERR_MALFORMED, *out is unchanged. */
enum err share_state_text(struct arena *arena, const struct record *r, struct record_text *out);
