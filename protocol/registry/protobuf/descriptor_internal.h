/* protocol/registry/protobuf/descriptor_internal.h: what the reader and the writer of descriptors share. */
#pragma once

#include "protocol/registry/protobuf/descriptor.h"

/* The field numbers of google/protobuf/descriptor.proto. Every declaration has its name in field 1. */
enum { DESCRIPTOR_NAME = 1 };
enum {
    FILE_PACKAGE = 2,
    FILE_DEPENDENCY,
    FILE_MESSAGE,
    FILE_ENUM,
    FILE_SERVICE,
    FILE_EXTENSION,
    FILE_OPTIONS,
    FILE_PUBLIC_DEPENDENCY = 10,
    FILE_WEAK_DEPENDENCY,
    FILE_SYNTAX,
};
enum {
    MESSAGE_FIELD = 2,
    MESSAGE_MESSAGE,
    MESSAGE_ENUM,
    MESSAGE_EXTENSION_RANGE,
    MESSAGE_EXTENSION,
    MESSAGE_OPTIONS,
    MESSAGE_ONEOF,
    MESSAGE_RESERVED_RANGE,
    MESSAGE_RESERVED_NAME,
};
enum {
    FIELD_EXTENDEE = 2,
    FIELD_NUMBER,
    FIELD_LABEL,
    FIELD_TYPE,
    FIELD_TYPE_NAME,
    FIELD_DEFAULT,
    FIELD_OPTIONS,
    FIELD_ONEOF_INDEX,
    FIELD_JSON_NAME,
    FIELD_PROTO3_OPTIONAL = 17,
};
enum { RANGE_START = 1, RANGE_END, RANGE_OPTIONS };
enum { ONEOF_OPTIONS = 2 };
enum { ENUM_VALUE = 2, ENUM_OPTIONS, ENUM_RESERVED_RANGE, ENUM_RESERVED_NAME };
enum { VALUE_NUMBER = 2, VALUE_OPTIONS };
enum { SERVICE_METHOD = 2, SERVICE_OPTIONS };
enum {
    METHOD_INPUT = 2,
    METHOD_OUTPUT,
    METHOD_OPTIONS,
    METHOD_CLIENT_STREAMS,
    METHOD_SERVER_STREAMS
};

/* What a set of options belongs to. */
enum protobuf_options_of {
    OPTIONS_OF_FILE,
    OPTIONS_OF_MESSAGE,
    OPTIONS_OF_FIELD,
    OPTIONS_OF_ONEOF,
    OPTIONS_OF_RANGE,
    OPTIONS_OF_ENUM,
    OPTIONS_OF_VALUE,
    OPTIONS_OF_SERVICE,
    OPTIONS_OF_METHOD,
};

/* Errors are sticky: after one, every field appears to be absent. */
struct descriptor_reader {
    struct arena *arena;
    enum err err;
};

/* Moves to the next field with this number; false if there is none. */
bool protobuf_descriptor_next(struct descriptor_reader *d, struct varint_reader *r, int32_t number,
                              struct protobuf_item *item);
/* The last field with this number. If there is none, the result is all zero. */
struct protobuf_item protobuf_descriptor_get(struct descriptor_reader *d, struct bytes message,
                                             int32_t number);

/* Converts an options message. Options that Confluent does not know are dropped. */
struct protobuf_list protobuf_options_read(struct descriptor_reader *d,
                                           enum protobuf_options_of owner, struct bytes encoded);
/* Writes normalized options as field `number`, unless none of them is known. */
void protobuf_options_write(struct protobuf_writer *w, enum protobuf_options_of owner,
                            struct protobuf_list options, int32_t number);
