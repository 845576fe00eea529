"""Writes the table of served APIs: one row per handler file, so an API is advertised if and only if it is there."""
import glob
import os

from access import entry_needs, has_field
from emit_messages import HEAD
from schema import OWN_KEY_FIRST, Mistake


def served(house, folder):
    """The APIs that have a file of their name in the handlers' folder."""
    by_name = {a.c_name: a for a in house.apis}
    names = sorted(os.path.basename(p).removesuffix(".c") for p in glob.glob(os.path.join(folder, "*.c")))
    strange = [n for n in names if n not in by_name]
    if strange:
        raise Mistake(f"handlers/{strange[0]}.c: no API has that name")
    return sorted((by_name[n] for n in names), key=lambda a: a.key)


def dispatch_h(apis):
    text = HEAD.format(source="") + '#pragma once\n\n#include "protocol/acl.h"\n#include "schema/apis.h"\n\n'
    text += (
        "struct request;\n\n/* Access that is checked before a handler runs. */\n"
        "struct dispatch_need {\n    enum acl_operation operation;\n    enum acl_resource resource;\n"
        "    uint32_t name_offset; /* of the resource's name in the request; unused for the cluster */\n};\n\n"
        "/* What is served: the API, the sizes of its structs, and its handler without types. */\n"
        "struct dispatch_row {\n    const struct api_info *api;\n"
        "    uint32_t request_bytes, response_bytes; /* of the C structs; message_init() sets their defaults */\n"
        "    void (*handle)(struct request *rq, const void *in, void *out);\n"
        "    bool for_controller; /* only it can serve this */\n"
        "    const struct dispatch_need *needs;\n    int need_count;\n"
        "    /* Of error_code and throttle_time_ms in the response; -1: it has no such field. */\n"
        "    int32_t error_offset, throttle_offset;\n};\n\n"
        f"enum {{ DISPATCH_COUNT = {len(apis)} }};\n\n/* Sorted by key. */\n"
        "extern const struct dispatch_row dispatch_rows[];\n\n"
        "/* The row of that API, or NULL when it is not served. */\n"
        "const struct dispatch_row *dispatch_find(int16_t api_key);\n\n")
    for a in apis:
        text += (f"struct {a.c_name}_request;\nstruct {a.c_name}_response;\n"
                 f"void handle_{a.c_name}(struct request *rq, const struct {a.c_name}_request *in,\n"
                 f"    struct {a.c_name}_response *out);\n\n")
    return text


def row(api, place):
    needs = entry_needs(api)
    offsets = (f"offsetof(struct {api.c_name}_response, {name})" if has_field(api, "response", name) else "-1"
               for name in ("error_code", "throttle_time_ms"))
    listed = f"(const struct dispatch_need[]){{{', '.join(needs)}}}" if needs else "NULL"
    return (f"    {{&apis[{place}], sizeof(struct {api.c_name}_request), sizeof(struct {api.c_name}_response),\n"
            f"     run_{api.c_name}, {'true' if api.for_controller else 'false'}, {listed}, {len(needs)},\n"
            f"     {', '.join(offsets)}}},\n")


def dispatch_c(house, apis):
    text = HEAD.format(source="") + '#include "schema/dispatch.h"\n\n'
    text += "".join(f'#include "schema/{a.c_name}.h"\n' for a in apis) + "\n"
    for a in apis:
        text += (f"static void run_{a.c_name}(struct request *rq, const void *in, void *out)\n{{\n"
                 f"    handle_{a.c_name}(rq, in, out);\n}}\n\n")
    place = {a.key: i for i, a in enumerate(house.apis)}
    text += "const struct dispatch_row dispatch_rows[] = {\n"
    text += "".join(row(a, place[a.key]) for a in apis) + "    {0},\n};\n\n"
    cases = "".join(f"    case API_{a.c_name.upper()}:\n        return &dispatch_rows[{i}];\n" for i, a in enumerate(apis))
    return text + ("const struct dispatch_row *dispatch_find(int16_t api_key)\n{\n"
                   f"    switch (api_key) {{\n{cases}    default:\n        return NULL;\n    }}\n}}\n")


def files(house, folder):
    apis = served(house, folder)
    return {"schema/dispatch.h": dispatch_h(apis), "dispatch.c": dispatch_c(house, apis)}


def table(house, folder):
    text = "| Key | API | Versions | Purpose |\n| ---: | --- | --- | --- |\n"
    for a in (a for a in served(house, folder) if "broker" in a.listeners and a.key < OWN_KEY_FIRST):
        text += f"| {a.key} | {a.name} | {a.advertise_from}-{a.last_stable} | {a.about} |\n"
    return text
