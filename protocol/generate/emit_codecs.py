"""Writes straight-line readers and writers for the messages that a broker handles for every record (protocol/message_codec.h).

They give the same results as the tables. A run of adjacent numbers needs one bounds check, and defaults are compared as constants.
"""
import itertools

from schema import NEVER, SCALARS, Field, Message, Struct

READ = {"ProduceRequest", "FetchRequest", "ShareFetchRequest", "ShareAcknowledgeRequest"}
WRITTEN = {"ProduceResponse", "FetchResponse", "ShareFetchResponse", "ShareAcknowledgeResponse"}
NUMBERS = {"int16", "int32", "int64", "error"}


def is_number(field: Field) -> bool:
    return field.type in NUMBERS and not field.array


def width(field: Field) -> int:
    return SCALARS[field.type][2] or 0


def within(message: Message, versions: tuple[int, int]) -> str:
    """The C condition that the version `v` is in this range."""
    first, last = versions
    tests = [f"v >= {first}"] * (first > message.versions[0]) + [f"v <= {last}"] * (last < min(message.versions[1], NEVER))
    return "false" if first > last else " && ".join(tests) or "true"


def row(struct: Struct, field: Field) -> str:
    return f"&{struct.c_name}_fields[{struct.on_wire().index(field)}]"


def runs(struct: Struct) -> list[tuple[bool, list[Field]]]:
    """The untagged fields, grouped by whether they are numbers."""
    return [(key, list(run)) for key, run in itertools.groupby((f for f in struct.on_wire() if f.tag is None), is_number)]


def run_bytes(message: Message, run: list[Field]) -> str:
    return " + ".join(f"({within(message, f.versions)} ? {width(f)}u : 0u)" for f in run)


def is_default(struct: Struct, field: Field) -> str:
    if is_number(field):
        members = [field.name]
    elif field.array:
        members = [f"{field.name}.len"]
    elif field.of and not field.is_pointer() and all(map(is_number, field.of.fields)):
        members = [f"{field.name}.{name}" for name in (*(f.name for f in field.of.fields), "unknown_tags")]
    else:
        return f"field_is_normal(&{struct.c_name}_struct, {row(struct, field)}, &m->{field.name})"
    return " && ".join(f"m->{member} == {struct.c_name}_normal.{member}" for member in members)


def reader(message: Message, struct: Struct) -> list[str]:
    lines = [f"struct {struct.c_name} *m = at;", f"*m = {struct.c_name}_normal;"]
    for are_numbers, run in runs(struct):
        if not are_numbers:
            lines += [f"if ({within(message, f.versions)}) {{ message_read_field(c, {row(struct, f)}, &m->{f.name}); }}" for f in run]
            continue
        lines += ["{", f"    const uint8_t *from = wire_take(c->r, {run_bytes(message, run)});", "    if (from == NULL) { return; }"]
        lines += [f"    if ({within(message, f.versions)}) {{ m->{f.name} = (int{8 * width(f)}_t)wire_load_u{8 * width(f)}(from); "
                  f"from += {width(f)}; }}" for f in run]
        lines.append("}")
    return [*lines, f"if (c->flexible && !reading_skip_no_tags(c)) {{ message_read_tags(c, &{struct.c_name}_struct, at); }}"]


def write_other(message: Message, struct: Struct, field: Field) -> str:
    value, nullable = f"m->{field.name}", within(message, field.nullable)
    general = f"message_write_field(c, {row(struct, field)}, &{value});"
    if field.array:
        return f"if ({value}.len == 0 || ({value}.len < 0 && {nullable})) {{ writing_put_empty(c, {value}.len < 0); }} else {{ {general} }}"
    if field.type == "records":
        return f"if ({value}.len == 0) {{ writing_put_empty(c, {value}.at == NULL && {nullable}); }} else {{ {general} }}"
    return general


def writer(message: Message, struct: Struct) -> list[str]:
    lines = [f"const struct {struct.c_name} *m = at;", "uint8_t *to;"]
    lines += [f"ASSERT(({present}) || ({is_default(struct, f)}));" for f in struct.fields
              if not f.ignorable and (present := within(message, f.versions)) != "true"]
    for are_numbers, run in runs(struct):
        if not are_numbers:
            lines += [f"if ({within(message, f.versions)}) {{ {write_other(message, struct, f)} }}" for f in run]
            continue
        lines.append(f"if ((to = writing_room(c, {run_bytes(message, run)})) != NULL) {{")
        for f in run:
            note = f" writing_note_error(c, (int16_t)m->{f.name});" if f.type == "error" else ""
            lines.append(f"    if ({within(message, f.versions)}) {{ wire_store_u{8 * width(f)}(to, (uint{8 * width(f)}_t)m->{f.name}); "
                         f"to += {width(f)};{note} }}")
        lines.append("}")
    no_tags = " && ".join(["m->unknown_tags == NULL", *(is_default(struct, f) for f in struct.fields if f.tag is not None)])
    return [*lines, "if (!c->flexible) { return; }", f"if (!({no_tags})) {{ message_write_tags(c, &{struct.c_name}_struct, at); }}",
            "else if ((to = writing_room(c, 1)) != NULL) { *to = 0; }"]


def codec(message: Message, struct: Struct) -> tuple[str, str]:
    """The struct's function, if it gets one, and the initializers of struct_info's `read` and `write`."""
    name = f"{struct.c_name}_codec"
    if message.name in READ:
        parameters, lines, pointers = "struct reading *c, void *at", reader(message, struct), f"{name}, NULL"
    elif message.name in WRITTEN:
        parameters, lines, pointers = "struct writing *c, const void *at", writer(message, struct), f"NULL, {name}"
    else:
        return "", "NULL, NULL"
    body = "".join(f"    {line}\n" for line in ("const int v = c->version;", "(void)v;", *lines))
    return f"static void {name}({parameters})\n{{\n{body}}}\n", pointers
