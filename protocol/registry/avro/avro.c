/* protocol/registry/avro/avro.c: the table of operations.
 *
 * Each operation of any size has its own file; avro_schema.h declares them.
 */
#include "protocol/registry/avro/avro.h"

#include "protocol/registry/avro/avro_schema.h"

static struct bytes record_name(const struct schema *s, struct bytes payload)
{
    const struct avro_type *root = avro_schema_of(s)->root;

    (void)payload;
    return root->kind == AVRO_RECORD ? root->full_name : BYTES_NULL;
}

static enum err can_validate(const struct schema *s)
{
    (void)s;
    return OK;
}

static bool has_field(const struct schema *s, struct bytes name)
{
    const struct avro_type *root = avro_schema_of(s)->root;

    return root->kind == AVRO_RECORD && avro_names_find(&root->names, name) >= 0;
}

const struct schema_format avro_format = {
    .name = "AVRO",
    .parse = avro_parse,
    .print = avro_print,
    .compare = avro_compare,
    .has_field = has_field,
    .record_name = record_name,
    .can_validate = can_validate,
    .validate = avro_validate,
    .to_json = avro_to_json,
    .from_json = avro_from_json,
};
