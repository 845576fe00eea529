/* tools/registry/export_file.h: the file that `weir schema export` writes. No I/O.
 *
 * One JSON object per line:
 *
 *     {"weirSchemaExport":1}
 *     {"scope":"","config":{...},"mode":"READWRITE","highestId":17}      the settings of the registry, a context or a subject
 *     {"subject":"a","version":1,"id":3,"schemaType":"AVRO","schema":"..."}   a version, as in the REST API
 *     {"end":true}                                                        shows that the file is complete
 */
#pragma once

#include "protocol/registry/client/registry_contents.h"

/* Passes the file to emit() in pieces. Returns the error of emit(), or ERR_NOMEM. */
enum err export_file_write(const struct registry_contents *contents,
                           enum err (*emit)(void *context, struct bytes piece), void *context);
/* Adds the file's lines to `contents`. A byte-order mark, CRLF and empty lines are accepted. Returns
 * ERR_MALFORMED, with the line in err_reason(). Can also fail with ERR_LIMIT or ERR_NOMEM. */
enum err export_file_read(struct bytes text, struct registry_contents *contents);
