/* tools/registry/schema_type.h: checks the text of a schema file, and tells its language. No I/O. */
#pragma once

#include "protocol/registry/schema_format.h"

/* Removes a byte-order mark. Returns ERR_MALFORMED, with the cause in err_reason(), if the text is empty, binary or not UTF-8. */
enum err schema_type_check_text(struct bytes *text);
/* Detects the schema language from the extension .avsc or .proto, or else from the content. ERR_MALFORMED if the
 * text is not a schema; ERR_USAGE if it could be Avro or JSON Schema; ERR_LIMIT; ERR_NOMEM. */
enum err schema_type_detect(struct arena *arena, struct bytes path, struct bytes text,
                            const struct schema_format **out);
