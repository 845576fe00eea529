/* protocol/registry/protobuf/protobuf.h: Protocol Buffers as a schema language of the registry.
 *
 * A schema is the text of a proto2 or proto3 file, or a FileDescriptorProto in base64. A reference's name is an import path.
 */
#pragma once

#include "protocol/registry/schema_format.h"

extern const struct schema_format protobuf_format;
