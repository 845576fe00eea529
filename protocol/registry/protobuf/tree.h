/* protocol/registry/protobuf/tree.h: the declarations of one .proto file.
 *
 * The parser builds the tree, and protobuf_link() fills in the members marked "set by the linker". After that it is immutable. Everything
 * lives in one arena. The functions here have no error result: they leave the arena exhausted, and the caller checks that once.
 */
#pragma once

#include "protocol/registry/schema_format.h"

enum {
    PROTOBUF_NUMBER_MAX = (1 << 29) - 1, /* the highest field number */
    PROTOBUF_NAME_BYTES_MAX = 1024, /* longest name, including its package and enclosing messages */
    PROTOBUF_MAP_KEY = 1,           /* the field numbers of a map entry */
    PROTOBUF_MAP_VALUE = 2,
};

/* A growing array of pointers. All zero is empty. */
struct protobuf_list {
    void **at;
    int32_t count, capacity;
};

/* A place in the text, counted from 1. All zero if the schema was a descriptor. */
struct protobuf_place {
    int32_t line, column;
};

/* The values are those of FieldDescriptorProto.Type. */
enum protobuf_kind {
    PROTOBUF_UNRESOLVED, /* a named type before linking, or one that was not found */
    PROTOBUF_DOUBLE,
    PROTOBUF_FLOAT,
    PROTOBUF_INT64,
    PROTOBUF_UINT64,
    PROTOBUF_INT32,
    PROTOBUF_FIXED64,
    PROTOBUF_FIXED32,
    PROTOBUF_BOOL,
    PROTOBUF_STRING,
    PROTOBUF_GROUP,
    PROTOBUF_MESSAGE,
    PROTOBUF_BYTES,
    PROTOBUF_UINT32,
    PROTOBUF_ENUM,
    PROTOBUF_SFIXED32,
    PROTOBUF_SFIXED64,
    PROTOBUF_SINT32,
    PROTOBUF_SINT64,
    PROTOBUF_KIND_COUNT,
};

/* The values are those of FieldDescriptorProto.Label. */
enum protobuf_label { PROTOBUF_NO_LABEL, PROTOBUF_OPTIONAL, PROTOBUF_REQUIRED, PROTOBUF_REPEATED };

/* A file without a syntax statement is proto2. */
enum protobuf_syntax { PROTOBUF_NO_SYNTAX, PROTOBUF_PROTO2, PROTOBUF_PROTO3 };

/* The types that have a JSON form of their own. */
enum protobuf_well_known {
    PROTOBUF_ORDINARY,
    PROTOBUF_ANY,
    PROTOBUF_DURATION,
    PROTOBUF_FIELD_MASK,
    PROTOBUF_TIMESTAMP,
    PROTOBUF_VALUE,
    PROTOBUF_WRAPPER, /* shown as its only field: Int32Value and the like, Struct and ListValue */
    PROTOBUF_NULL_VALUE,
};

enum protobuf_option_kind {
    PROTOBUF_OPTION_STRING, /* `text` is the unescaped string */
    PROTOBUF_OPTION_BYTES,  /* like PROTOBUF_OPTION_STRING, for the default of a bytes field */
    PROTOBUF_OPTION_WORD,   /* `text` is a number, a boolean or an enum value, as written */
    PROTOBUF_OPTION_MAP,    /* { a: 1 }; the `items` have distinct names */
    PROTOBUF_OPTION_LIST,   /* [1, 2]; the names of the `items` are unused */
    PROTOBUF_OPTION_PATH,   /* (name).a = 1; the only item is the rest of the path */
};

/* An option, or a part of an option's value. */
struct protobuf_option {
    struct bytes name; /* without parentheses or brackets */
    struct bytes text;
    struct protobuf_list items;
    enum protobuf_option_kind kind;
    bool is_extension; /* the name was in parentheses, or in brackets inside a value */
    const struct protobuf_symbol *extension; /* set by the linker; NULL if not found */
};

struct protobuf_oneof {
    struct bytes name;
    struct protobuf_list fields, options;
    int32_t index; /* the position within the message */
};

/* A field or an extension. An enum value is one too, with only a name, a number and options. */
struct protobuf_field {
    struct bytes name;
    struct bytes type_name;                /* as written */
    struct bytes json_name, default_value; /* null unless they were given */
    struct bytes json_key; /* set by the linker: json_name, or the name in camel case */
    struct protobuf_list options;
    const struct protobuf_oneof *oneof;
    /* Set by the linker, except for maps and groups; NULL for scalars. */
    const struct protobuf_type *type;
    struct protobuf_place place;
    int32_t number;
    int32_t required_index; /* set by the linker: position among the message's required fields */
    enum protobuf_kind kind;
    enum protobuf_label label; /* as written; a map is repeated */
    bool declares_type;        /* written as a map or a group */
    bool is_packed;            /* set by the linker */
    bool has_presence;         /* set by the linker: a zero value differs from an absent value */
};

/* A reserved name, or the numbers from `first` to `last`. */
struct protobuf_range {
    struct bytes name; /* null for numbers */
    int32_t first, last;
    bool has_end;                 /* written with "to" */
    bool continues;               /* belongs to the same statement as the range before it */
    struct protobuf_list options; /* options of the whole statement */
};

/* A use of a message by name. */
struct protobuf_use {
    struct bytes name;
    const struct protobuf_type *type; /* set by the linker; NULL if not found */
    struct protobuf_place place;
};

struct protobuf_extend {
    struct protobuf_use target;
    struct protobuf_list fields;
};

struct protobuf_method {
    struct bytes name;
    struct protobuf_use request, response;
    bool streams_requests, streams_responses;
    struct protobuf_list options;
};

struct protobuf_service {
    struct bytes name;
    struct protobuf_list methods, options;
};

/* A message, an enum, or the top level of a file. */
struct protobuf_type {
    struct bytes name;
    /* Set by the linker, without a leading dot; for the top level, the package name. */
    struct bytes full_name;
    const struct protobuf_file *file;
    struct protobuf_place place;
    struct protobuf_list fields; /* in the order of the text, with the members of oneofs */
    struct protobuf_list types;  /* nested, in the order of the text */
    struct protobuf_list oneofs, options, extends, reserved, extension_ranges;
    bool is_enum;
    bool is_implicit; /* declared by a map field or a group */

    /* Set by the linker. A map entry has two fields: the key and then the value. */
    bool is_map_entry;
    enum protobuf_well_known well_known;
    int32_t required_count;
    struct protobuf_list by_number, by_name, by_json_key; /* the fields, sorted */
    struct protobuf_list messages,
        /* the nested messages; the second list omits those that a map or group declares */
        explicit_messages;
};

/* A declaration that other declarations can name: a type or an extension. */
struct protobuf_symbol {
    struct bytes full_name;
    const struct protobuf_type *type;
    const struct protobuf_field *extension;
};

struct protobuf_import {
    struct bytes path;
    bool is_public;
    const struct protobuf_file *file; /* set by the linker; NULL if the path is unknown */
};

struct protobuf_file {
    struct schema schema;
    enum protobuf_syntax syntax;
    struct bytes package; /* empty if there is none */
    struct protobuf_list imports, services;
    struct protobuf_type top;

    /* The linker sets the following fields. */
    struct protobuf_list symbols;      /* sorted by full name */
    struct protobuf_list dependencies; /* a protobuf_import for each direct and indirect import */
    struct bytes unresolved; /* a field type that was not found, here or in a dependency */
};

typedef int protobuf_order(const void *a, const void *b);

/* Ignores a NULL item, which is what an exhausted arena returns. */
void protobuf_list_add(struct arena *arena, struct protobuf_list *list, void *item);
/* Allocates a cleared item and appends it. NULL if the arena is exhausted. */
void *protobuf_list_new(struct arena *arena, struct protobuf_list *list, size_t item_bytes);
/* Returns the items in order; the sort is stable. The result may share memory with `list`, so do not add to it. */
struct protobuf_list protobuf_sorted(struct arena *arena, struct protobuf_list list,
                                     protobuf_order *order);
/* The index after the items that are equal to item `first`. */
int32_t protobuf_run_end(struct protobuf_list sorted, int32_t first, protobuf_order *order);
/* The items from `first` up to `end`, as a view. */
struct protobuf_list protobuf_slice(struct protobuf_list list, int32_t first, int32_t end);

/* Orders any struct here that begins with its name or path. */
int protobuf_by_name(const void *a, const void *b);
/* Comparators for struct protobuf_field. */
int protobuf_by_number(const void *a, const void *b);
int protobuf_by_json_key(const void *a, const void *b);

/* The first item of a sorted list that equals `key`, or NULL. */
void *protobuf_search(struct protobuf_list sorted, const void *key, protobuf_order *order);
/* The field or enum value with this number, or NULL. */
const struct protobuf_field *protobuf_field_of(const struct protobuf_type *type, int32_t number);
/* The symbol with this full name in the file or its dependencies, or NULL. */
const struct protobuf_symbol *protobuf_symbol_of(const struct protobuf_file *file,
                                                 struct bytes full_name);
/* The last built-in option with this name, or NULL. */
const struct protobuf_option *protobuf_option_of(struct protobuf_list options, const char *name);
/* Is the built-in option present, with this value? */
bool protobuf_option_is(struct protobuf_list options, const char *name, const char *value);

/* "int32" for PROTOBUF_INT32; NULL for named types. */
const char *protobuf_scalar_name(enum protobuf_kind kind);
/* PROTOBUF_INT32 for "int32"; PROTOBUF_UNRESOLVED for any other name. */
enum protobuf_kind protobuf_scalar_kind(struct bytes name);
/* "optional" for PROTOBUF_OPTIONAL; "" for no label. */
const char *protobuf_label_name(enum protobuf_label label);
/* Can the keys of a map have this type? */
bool protobuf_is_key_kind(enum protobuf_kind kind);
bool protobuf_is_map(const struct protobuf_field *field);
/* Removes underscores and capitalizes the letters after them, as for JSON names and map entries. */
struct bytes protobuf_camel_case(struct arena *arena, struct bytes name, bool capitalizes_first);

/* Like fail(), with the place before the text. */
enum err protobuf_fail_at(enum err code, struct protobuf_place place, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* Returns ERR_NOMEM if the arena is exhausted, else `result`. */
enum err protobuf_unless_exhausted(const struct arena *arena, enum err result);

static inline const struct protobuf_file *protobuf_file_of(const struct schema *schema)
{
    return CONTAINER_OF(schema, const struct protobuf_file, schema);
}
