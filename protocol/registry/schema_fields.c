/* protocol/registry/schema_fields.c: looks into each format's parsed form.
 *
 * Only the schema's own declarations count, not those of its references.
 */
#include "protocol/registry/schema_fields.h"

#include "protocol/registry/avro/avro.h"
#include "protocol/registry/avro/avro_schema.h"
#include "protocol/registry/json_schema/subschema.h"
#include "protocol/registry/protobuf/protobuf.h"
#include "protocol/registry/protobuf/tree.h"

static bool has_message_with_field(const struct protobuf_file *file, struct bytes name)
{
    const struct protobuf_field key = {.name = name};

    for (int32_t i = 0; i < file->top.messages.count; i++) {
        const struct protobuf_type *message = file->top.messages.at[i];

        if (protobuf_search(message->by_name, &key, protobuf_by_name) != NULL) {
            return true;
        }
    }
    return false;
}

bool schema_has_top_level_field(const struct schema *s, struct bytes name)
{
    if (s->format == &avro_format) {
        const struct avro_type *root = avro_schema_of(s)->root;

        return root->kind == AVRO_RECORD && avro_names_find(&root->names, name) >= 0;
    }
    if (s->format == &protobuf_format) {
        return has_message_with_field(protobuf_file_of(s), name);
    }
    const struct json_node *json = CONTAINER_OF(s, const struct json_schema, schema)->json;

    return json_tree_find(json_tree_get(json, "properties"), name) != NULL;
}
