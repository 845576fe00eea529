/* protocol/registry/protobuf/builtin.c: the names and numbers of the built-in files, in a compact notation.
 *
 *     :Name { ... }   a message               *type name    a repeated field
 *     #Name { ... }   an enum                 !type name    a required field
 *     &Name { ... }   extensions of Name      |type name    a member of the message's only oneof
 *
 * Fields are numbered from 1 and enum values from 0. `=N` after a name continues from N.
 */
#include "protocol/registry/protobuf/builtin.h"

#include "protocol/registry/protobuf/parse.h"

#define PROTOBUF_PATH(name) "google/protobuf/" name ".proto"
#define PROTOBUF_FILE(name) .path = PROTOBUF_PATH(name), .package = "google.protobuf"
#define TYPE_FILE(name)     .path = "google/type/" name ".proto", .package = "google.type"
#define OTHER_OPTIONS       " *UninterpretedOption uninterpreted_option=999 "
#define FIELD_TYPES                                                                         \
    " TYPE_DOUBLE=1 TYPE_FLOAT TYPE_INT64 TYPE_UINT64 TYPE_INT32 TYPE_FIXED64 TYPE_FIXED32" \
    " TYPE_BOOL TYPE_STRING TYPE_GROUP TYPE_MESSAGE TYPE_BYTES TYPE_UINT32 TYPE_ENUM"       \
    " TYPE_SFIXED32 TYPE_SFIXED64 TYPE_SINT32 TYPE_SINT64 "

static const char descriptor_declarations[] =
    ":FileDescriptorSet{*FileDescriptorProto file}"
    ":FileDescriptorProto{string name string package *string dependency"
    " *DescriptorProto message_type *EnumDescriptorProto enum_type *ServiceDescriptorProto service"
    " *FieldDescriptorProto extension FileOptions options SourceCodeInfo source_code_info"
    " *int32 public_dependency *int32 weak_dependency string syntax Edition edition=14}"
    ":DescriptorProto{string name *FieldDescriptorProto field *DescriptorProto nested_type"
    " *EnumDescriptorProto enum_type *ExtensionRange extension_range"
    " *FieldDescriptorProto extension MessageOptions options *OneofDescriptorProto oneof_decl"
    " *ReservedRange reserved_range *string reserved_name"
    " :ExtensionRange{int32 start int32 end ExtensionRangeOptions options}"
    " :ReservedRange{int32 start int32 end}}"
    ":ExtensionRangeOptions{*Declaration declaration=2 VerificationState verification"
    " FeatureSet features=50" OTHER_OPTIONS
    "#VerificationState{DECLARATION UNVERIFIED}"
    " :Declaration{int32 number string full_name string type bool reserved=5 bool repeated}}"
    ":FieldDescriptorProto{string name string extendee int32 number Label label Type type"
    " string type_name string default_value FieldOptions options int32 oneof_index"
    " string json_name bool proto3_optional=17 #Type{" FIELD_TYPES
    "}"
    " #Label{LABEL_OPTIONAL=1 LABEL_REQUIRED LABEL_REPEATED}}"
    ":OneofDescriptorProto{string name OneofOptions options}"
    ":EnumDescriptorProto{string name *EnumValueDescriptorProto value EnumOptions options"
    " *EnumReservedRange reserved_range *string reserved_name"
    " :EnumReservedRange{int32 start int32 end}}"
    ":EnumValueDescriptorProto{string name int32 number EnumValueOptions options}"
    ":ServiceDescriptorProto{string name *MethodDescriptorProto method ServiceOptions options}"
    ":MethodDescriptorProto{string name string input_type string output_type"
    " MethodOptions options bool client_streaming bool server_streaming}";

static const char descriptor_options[] =
    ":FileOptions{string java_package string java_outer_classname=8 OptimizeMode optimize_for"
    " bool java_multiple_files string go_package bool cc_generic_services=16"
    " bool java_generic_services bool py_generic_services bool java_generate_equals_and_hash=20"
    " bool deprecated=23 bool java_string_check_utf8=27 bool cc_enable_arenas=31"
    " string objc_class_prefix=36 string csharp_namespace string swift_prefix=39"
    " string php_class_prefix string php_namespace string php_metadata_namespace=44"
    " string ruby_package FeatureSet features=50" OTHER_OPTIONS
    "#OptimizeMode{SPEED=1 CODE_SIZE LITE_RUNTIME}}"
    ":MessageOptions{bool message_set_wire_format bool no_standard_descriptor_accessor"
    " bool deprecated bool map_entry=7 FeatureSet features=12" OTHER_OPTIONS
    "}"
    ":FieldOptions{CType ctype bool packed bool deprecated bool lazy=5 JSType jstype bool weak=10"
    " bool unverified_lazy=15 bool debug_redact OptionRetention retention"
    " *OptionTargetType targets=19 *EditionDefault edition_defaults FeatureSet features"
    " FeatureSupport feature_support" OTHER_OPTIONS
    ":EditionDefault{string value=2 Edition edition}"
    " :FeatureSupport{Edition edition_introduced Edition edition_deprecated"
    " string deprecation_warning Edition edition_removed}"
    " #CType{STRING CORD STRING_PIECE} #JSType{JS_NORMAL JS_STRING JS_NUMBER}"
    " #OptionRetention{RETENTION_UNKNOWN RETENTION_RUNTIME RETENTION_SOURCE}"
    " #OptionTargetType{TARGET_TYPE_UNKNOWN TARGET_TYPE_FILE TARGET_TYPE_EXTENSION_RANGE"
    " TARGET_TYPE_MESSAGE TARGET_TYPE_FIELD TARGET_TYPE_ONEOF TARGET_TYPE_ENUM"
    " TARGET_TYPE_ENUM_ENTRY TARGET_TYPE_SERVICE TARGET_TYPE_METHOD}}"
    ":OneofOptions{FeatureSet features" OTHER_OPTIONS
    "}"
    ":EnumOptions{bool allow_alias=2 bool deprecated FeatureSet features=7" OTHER_OPTIONS
    "}"
    ":EnumValueOptions{bool deprecated FeatureSet features bool debug_redact"
    " FieldOptions.FeatureSupport feature_support" OTHER_OPTIONS
    "}"
    ":ServiceOptions{bool deprecated=33 FeatureSet features" OTHER_OPTIONS
    "}"
    ":MethodOptions{bool deprecated=33 IdempotencyLevel idempotency_level"
    " FeatureSet features" OTHER_OPTIONS
    "#IdempotencyLevel{IDEMPOTENCY_UNKNOWN NO_SIDE_EFFECTS IDEMPOTENT}}";

static const char descriptor_rest[] =
    ":UninterpretedOption{*NamePart name=2 string identifier_value uint64 positive_int_value"
    " int64 negative_int_value double double_value bytes string_value string aggregate_value"
    " :NamePart{!string name_part !bool is_extension}}"
    ":FeatureSet{FieldPresence field_presence EnumType enum_type"
    " RepeatedFieldEncoding repeated_field_encoding Utf8Validation utf8_validation"
    " MessageEncoding message_encoding JsonFormat json_format"
    " #FieldPresence{FIELD_PRESENCE_UNKNOWN EXPLICIT IMPLICIT LEGACY_REQUIRED}"
    " #EnumType{ENUM_TYPE_UNKNOWN OPEN CLOSED}"
    " #RepeatedFieldEncoding{REPEATED_FIELD_ENCODING_UNKNOWN PACKED EXPANDED}"
    " #Utf8Validation{UTF8_VALIDATION_UNKNOWN VERIFY=2 NONE}"
    " #MessageEncoding{MESSAGE_ENCODING_UNKNOWN LENGTH_PREFIXED DELIMITED}"
    " #JsonFormat{JSON_FORMAT_UNKNOWN ALLOW LEGACY_BEST_EFFORT}}"
    ":SourceCodeInfo{*Location location :Location{*int32 path *int32 span"
    " string leading_comments string trailing_comments *string leading_detached_comments=6}}"
    ":GeneratedCodeInfo{*Annotation annotation :Annotation{*int32 path string source_file"
    " int32 begin int32 end Semantic semantic #Semantic{NONE SET ALIAS}}}"
    "#Edition{EDITION_UNKNOWN EDITION_LEGACY=900 EDITION_PROTO2=998 EDITION_PROTO3 EDITION_2023"
    " EDITION_2024 EDITION_MAX=2147483647}";

static const char api_declarations[] =
    ":Api{string name *Method methods *Option options string version"
    " SourceContext source_context *Mixin mixins Syntax syntax string edition}"
    ":Method{string name string request_type_url bool request_streaming string response_type_url"
    " bool response_streaming *Option options Syntax syntax string edition}"
    ":Mixin{string name string root}";

static const char type_declarations[] =
    ":Type{string name *Field fields *string oneofs *Option options SourceContext source_context"
    " Syntax syntax string edition}"
    ":Field{Kind kind Cardinality cardinality int32 number string name string type_url=6"
    " int32 oneof_index bool packed *Option options string json_name string default_value"
    " #Kind{TYPE_UNKNOWN" FIELD_TYPES
    "} #Cardinality{CARDINALITY_UNKNOWN CARDINALITY_OPTIONAL"
    " CARDINALITY_REQUIRED CARDINALITY_REPEATED}}"
    ":Enum{string name *EnumValue enumvalue *Option options SourceContext source_context"
    " Syntax syntax string edition}"
    ":EnumValue{string name int32 number *Option options} :Option{string name Any value}"
    "#Syntax{SYNTAX_PROTO2 SYNTAX_PROTO3 SYNTAX_EDITIONS}";

static const struct protobuf_builtin builtins[] = {
    {PROTOBUF_FILE("any"), .declarations = {":Any{string type_url bytes value}"}},
    {PROTOBUF_FILE("api"), .imports = {PROTOBUF_PATH("type")}, .declarations = {api_declarations}},
    {PROTOBUF_FILE("descriptor"),
     .declarations = {descriptor_declarations, descriptor_options, descriptor_rest}},
    {PROTOBUF_FILE("duration"), .declarations = {":Duration{int64 seconds int32 nanos}"}},
    {PROTOBUF_FILE("empty"), .declarations = {":Empty{}"}},
    {PROTOBUF_FILE("field_mask"), .declarations = {":FieldMask{*string paths}"}},
    {PROTOBUF_FILE("source_context"), .declarations = {":SourceContext{string file_name}"}},
    {PROTOBUF_FILE("struct"),
     .declarations = {":Struct{map<string,Value> fields}",
                      ":Value{|NullValue null_value |double number_value |string string_value"
                      " |bool bool_value |Struct struct_value |ListValue list_value}",
                      ":ListValue{*Value values} #NullValue{NULL_VALUE}"}},
    {PROTOBUF_FILE("timestamp"), .declarations = {":Timestamp{int64 seconds int32 nanos}"}},
    {PROTOBUF_FILE("type"), .imports = {PROTOBUF_PATH("any"), PROTOBUF_PATH("source_context")},
     .declarations = {type_declarations}},
    {PROTOBUF_FILE("wrappers"),
     .declarations =
         {":DoubleValue{double value} :FloatValue{float value}"
          ":Int64Value{int64 value} :UInt64Value{uint64 value}"
          ":Int32Value{int32 value} :UInt32Value{uint32 value}"
          ":BoolValue{bool value} :StringValue{string value} :BytesValue{bytes value}"}},
    {TYPE_FILE("calendar_period"),
     .declarations = {"#CalendarPeriod{CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH"
                      " QUARTER HALF YEAR}"}},
    {TYPE_FILE("color"), .imports = {PROTOBUF_PATH("wrappers")},
     .declarations = {":Color{float red float green float blue protobuf.FloatValue alpha}"}},
    {TYPE_FILE("date"), .declarations = {":Date{int32 year int32 month int32 day}"}},
    {TYPE_FILE("datetime"), .imports = {PROTOBUF_PATH("duration")},
     .declarations = {":DateTime{int32 year int32 month int32 day int32 hours int32 minutes"
                      " int32 seconds int32 nanos |protobuf.Duration utc_offset"
                      " |TimeZone time_zone} :TimeZone{string id string version}"}},
    {TYPE_FILE("dayofweek"),
     .declarations = {"#DayOfWeek{DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY"
                      " SATURDAY SUNDAY}"}},
    {TYPE_FILE("decimal"), .declarations = {":Decimal{string value}"}},
    {TYPE_FILE("expr"),
     .declarations = {":Expr{string expression string title string description string location}"}},
    {TYPE_FILE("fraction"), .declarations = {":Fraction{int64 numerator int64 denominator}"}},
    {TYPE_FILE("interval"), .imports = {PROTOBUF_PATH("timestamp")},
     .declarations = {":Interval{protobuf.Timestamp start_time protobuf.Timestamp end_time}"}},
    {TYPE_FILE("latlng"), .declarations = {":LatLng{double latitude double longitude}"}},
    {TYPE_FILE("money"), .declarations = {":Money{string currency_code int64 units int32 nanos}"}},
    {TYPE_FILE("month"),
     .declarations = {"#Month{MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST"
                      " SEPTEMBER OCTOBER NOVEMBER DECEMBER}"}},
    {TYPE_FILE("phone_number"),
     .declarations = {":PhoneNumber{|string e164_number |ShortCode short_code string extension"
                      " :ShortCode{string region_code string number}}"}},
    {TYPE_FILE("postal_address"),
     .declarations = {":PostalAddress{int32 revision string region_code string language_code"
                      " string postal_code string sorting_code string administrative_area"
                      " string locality string sublocality *string address_lines"
                      " *string recipients string organization}"}},
    {TYPE_FILE("quaternion"), .declarations = {":Quaternion{double x double y double z double w}"}},
    {TYPE_FILE("timeofday"),
     .declarations = {":TimeOfDay{int32 hours int32 minutes int32 seconds int32 nanos}"}},
    {.path = "confluent/meta.proto",
     .package = "confluent",
     .imports = {PROTOBUF_PATH("descriptor")},
     .declarations = {":Meta{string doc map<string,string> params *string tags *Rule rules}"
                      ":Rule{string name string doc string expr string sql}"
                      "&google.protobuf.FileOptions{Meta file_meta=1088}"
                      "&google.protobuf.MessageOptions{Meta message_meta=1088}"
                      "&google.protobuf.FieldOptions{Meta field_meta=1088}"
                      "&google.protobuf.EnumOptions{Meta enum_meta=1088}"
                      "&google.protobuf.EnumValueOptions{Meta enum_value_meta=1088}"}},
    {.path = "confluent/type/decimal.proto",
     .package = "confluent.type",
     .declarations = {":Decimal{bytes value uint32 precision int32 scale}"}},
    {.path = "confluent/type/variant.proto",
     .package = "confluent.type",
     .declarations = {":Variant{bytes metadata bytes value}"}},
};

const struct protobuf_builtin *protobuf_builtin_at(size_t index)
{
    return index < COUNT_OF(builtins) ? &builtins[index] : NULL;
}

static void join_oneof(struct arena *arena, struct protobuf_type *message,
                       struct protobuf_field *field)
{
    struct protobuf_oneof *oneof = message->oneofs.count > 0
                                       ? message->oneofs.at[0]
                                       : protobuf_list_new(arena, &message->oneofs, sizeof(*oneof));

    if (oneof != NULL) {
        oneof->name = BYTES("kind");
        field->oneof = oneof;
        protobuf_list_add(arena, &oneof->fields, field);
    }
}

static void parse_member(struct protobuf_lexer *l, struct protobuf_type *type,
                         struct protobuf_list *fields)
{
    const struct protobuf_field *previous =
        fields->count > 0 ? fields->at[fields->count - 1] : NULL;
    bool is_repeated = protobuf_accept(l, "*"), is_required = protobuf_accept(l, "!");
    bool is_in_oneof = protobuf_accept(l, "|");
    struct protobuf_field *field = type->is_enum
                                       ? protobuf_list_new(l->arena, fields, sizeof(*field))
                                       : protobuf_parse_field_head(l, type, fields);

    if (field == NULL) {
        return;
    }
    if (type->is_enum) {
        field->name = protobuf_take_identifier(l, "a value");
    } else if (is_in_oneof) {
        join_oneof(l->arena, type, field);
    } else if (is_repeated || is_required) {
        field->label = is_repeated ? PROTOBUF_REPEATED : PROTOBUF_REQUIRED;
    }
    if (protobuf_accept(l, "=")) {
        field->number = protobuf_take_int32(l, "a number");
    } else {
        field->number = previous != NULL ? previous->number + 1 : !type->is_enum;
    }
}

static void parse_item(struct protobuf_lexer *l, struct protobuf_type *scope,
                       struct protobuf_list *fields)
{
    bool is_enum = protobuf_accept(l, "#");

    if (is_enum || protobuf_accept(l, ":")) {
        scope = protobuf_add_type(l->arena, scope);
        if (scope == NULL) {
            return;
        }
        scope->is_enum = is_enum;
        scope->name = protobuf_take_identifier(l, "a name");
        fields = &scope->fields;
    } else if (protobuf_accept(l, "&")) {
        struct protobuf_extend *extend =
            protobuf_list_new(l->arena, &scope->extends, sizeof(*extend));

        if (extend == NULL) {
            return;
        }
        extend->target.name = protobuf_take_name(l, "a name");
        fields = &extend->fields;
    } else {
        parse_member(l, scope, fields);
        return;
    }
    protobuf_expect(l, "{");
    while (protobuf_until(l, "}")) {
        parse_item(l, scope, fields);
    }
}

struct protobuf_file *protobuf_builtin_parse(struct arena *arena,
                                             const struct protobuf_builtin *builtin)
{
    struct protobuf_file *file = ARENA_NEW(arena, struct protobuf_file);
    struct protobuf_lexer l;

    if (file == NULL) {
        return NULL;
    }
    file->top.file = file;
    file->package = bytes_of(builtin->package);
    file->syntax =
        builtin->declarations[0] == descriptor_declarations ? PROTOBUF_PROTO2 : PROTOBUF_PROTO3;
    for (size_t i = 0; i < COUNT_OF(builtin->imports) && builtin->imports[i] != NULL; i++) {
        struct protobuf_import *import = protobuf_list_new(arena, &file->imports, sizeof(*import));

        if (import != NULL) {
            import->path = bytes_of(builtin->imports[i]);
        }
    }
    for (size_t i = 0; i < COUNT_OF(builtin->declarations) && builtin->declarations[i] != NULL;
         i++) {
        protobuf_lexer_init(&l, arena, bytes_of(builtin->declarations[i]), false);
        while (l.token != PROTOBUF_TOKEN_END && !arena->exhausted) {
            parse_item(&l, &file->top, &file->top.fields);
        }
        ASSERT(l.err == OK || arena->exhausted);
    }
    return arena->exhausted ? NULL : file;
}

struct shape {
    const char *name;
    enum protobuf_well_known well_known;
    bool is_repeated;
    enum protobuf_kind kinds[6]; /* field types, from field number 1 on */
};

static bool has_shape(const struct protobuf_type *type, const struct shape *shape)
{
    int32_t count = 0;

    for (; count < (int32_t)COUNT_OF(shape->kinds) && shape->kinds[count] != 0; count++) {
        const struct protobuf_field *field = protobuf_field_of(type, count + 1);

        if (field == NULL || field->kind != shape->kinds[count] ||
            field->label == PROTOBUF_REQUIRED ||
            (field->label == PROTOBUF_REPEATED) != shape->is_repeated) {
            return false;
        }
    }
    return count == type->fields.count;
}

enum protobuf_well_known protobuf_well_known_of(const struct protobuf_type *type)
{
    static const struct shape shapes[] = {
        {"Any", PROTOBUF_ANY, false, {PROTOBUF_STRING, PROTOBUF_BYTES}},
        {"Duration", PROTOBUF_DURATION, false, {PROTOBUF_INT64, PROTOBUF_INT32}},
        {"Timestamp", PROTOBUF_TIMESTAMP, false, {PROTOBUF_INT64, PROTOBUF_INT32}},
        {"FieldMask", PROTOBUF_FIELD_MASK, true, {PROTOBUF_STRING}},
        {"Value",
         PROTOBUF_VALUE,
         false,
         {PROTOBUF_ENUM, PROTOBUF_DOUBLE, PROTOBUF_STRING, PROTOBUF_BOOL, PROTOBUF_MESSAGE,
          PROTOBUF_MESSAGE}},
        {"Struct", PROTOBUF_WRAPPER, true, {PROTOBUF_MESSAGE}},
        {"ListValue", PROTOBUF_WRAPPER, true, {PROTOBUF_MESSAGE}},
        {"DoubleValue", PROTOBUF_WRAPPER, false, {PROTOBUF_DOUBLE}},
        {"FloatValue", PROTOBUF_WRAPPER, false, {PROTOBUF_FLOAT}},
        {"Int64Value", PROTOBUF_WRAPPER, false, {PROTOBUF_INT64}},
        {"UInt64Value", PROTOBUF_WRAPPER, false, {PROTOBUF_UINT64}},
        {"Int32Value", PROTOBUF_WRAPPER, false, {PROTOBUF_INT32}},
        {"UInt32Value", PROTOBUF_WRAPPER, false, {PROTOBUF_UINT32}},
        {"BoolValue", PROTOBUF_WRAPPER, false, {PROTOBUF_BOOL}},
        {"StringValue", PROTOBUF_WRAPPER, false, {PROTOBUF_STRING}},
        {"BytesValue", PROTOBUF_WRAPPER, false, {PROTOBUF_BYTES}},
    };
    struct bytes prefix = BYTES("google.protobuf.");
    struct bytes name = bytes_slice(type->full_name, prefix.len, SIZE_MAX);

    if (!bytes_starts_with(type->full_name, prefix)) {
        return PROTOBUF_ORDINARY;
    }
    if (type->is_enum) {
        return bytes_equal(name, BYTES("NullValue")) ? PROTOBUF_NULL_VALUE : PROTOBUF_ORDINARY;
    }
    for (size_t i = 0; i < COUNT_OF(shapes); i++) {
        if (bytes_equal(name, bytes_of(shapes[i].name)) && has_shape(type, &shapes[i])) {
            return shapes[i].well_known;
        }
    }
    return PROTOBUF_ORDINARY;
}
