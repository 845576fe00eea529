/* broker/objects/s3_xml.h: reads the XML documents of S3 and STS. Any thread. */
#pragma once

#include "base/bytes.h"

/* Called at the end of each element. `path` names it from the root on: "Error/Code". `text` is its content if it has no child
 * elements. Both are valid during the call. An error ends the walk. */
typedef enum err s3_xml_visit(void *context, struct bytes path, struct bytes text);

/* Calls visit() for each element, and returns its first error. Returns ERR_MALFORMED if the
 * document is incomplete, is invalid, has a DTD, or exceeds the limits on paths and texts. */
enum err s3_xml_walk(struct bytes document, s3_xml_visit *visit, void *context);

/* Copies the text of the first element at `path`, with a final NUL. Leaves `out` empty if the document has no such element before
 * its first error, or if the text does not fit. */
void s3_xml_find(struct bytes document, const char *path, char *out, size_t out_bytes);
