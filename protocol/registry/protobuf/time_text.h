/* protocol/registry/protobuf/time_text.h: the JSON strings of Timestamp (RFC 3339) and Duration ("1.5s"). */
#pragma once

#include "base/bytes.h"

struct protobuf_time {
    int64_t seconds;
    int32_t nanos;
};

enum { PROTOBUF_TIME_TEXT_BYTES = 96 };

/* These functions write a NUL-terminated string. They return false if the value is outside the type's range. */
bool protobuf_format_timestamp(struct protobuf_time value, char text[PROTOBUF_TIME_TEXT_BYTES]);
bool protobuf_format_duration(struct protobuf_time value, char text[PROTOBUF_TIME_TEXT_BYTES]);

/* Returns false if the text is invalid or the value is outside the type's range. */
bool protobuf_parse_timestamp(struct bytes text, struct protobuf_time *out);
bool protobuf_parse_duration(struct bytes text, struct protobuf_time *out);
