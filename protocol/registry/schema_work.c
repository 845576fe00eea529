/* protocol/registry/schema_work.c: takes the count of steps from each format.
 *
 * Only Protobuf searches all references for each name, so only its linking is counted.
 */
#include "protocol/registry/schema_work.h"

#include "protocol/registry/avro/avro.h"
#include "protocol/registry/avro/avro_schema.h"
#include "protocol/registry/json_schema/compare.h"
#include "protocol/registry/protobuf/compare.h"
#include "protocol/registry/protobuf/protobuf.h"

int64_t schema_link_steps(const struct schema *s)
{
    return s->format == &protobuf_format ? protobuf_file_of(s)->link_steps : 0;
}

enum err schema_compare_counted(struct schema_comparison *c, struct arena *scratch, int64_t *steps)
{
    if (c->reader->format == &avro_format) {
        return avro_compare(c, scratch, steps);
    }
    if (c->reader->format == &protobuf_format) {
        return protobuf_compare(c, scratch, steps);
    }
    return json_schema_compare(c, scratch, steps);
}
