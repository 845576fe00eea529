/* broker/objects/s3_xml.c: the only file that calls libexpat.
 *
 * A document with a DTD is refused, so there are no entities to expand or to fetch.
 */
#include "broker/objects/s3_xml.h"

#include <expat.h>
#include <limits.h>

enum { PATH_BYTES_MAX = 512, TEXT_BYTES_MAX = 64 << 10 };

struct walk {
    XML_Parser parser;
    struct buf path, text;
    s3_xml_visit *visit;
    void *context;
    enum err err;
};

static void stop_on(struct walk *w, enum err e)
{
    if (e != OK && w->err == OK) {
        w->err = e;
        (void)XML_StopParser(w->parser, XML_FALSE);
    }
}

static void append(struct walk *w, struct buf *to, struct bytes more)
{
    enum err e = buf_add(to, more);

    stop_on(w, e == ERR_LIMIT ? fail(ERR_MALFORMED, "an XML element is too long or too deep") : e);
}

static void on_start(void *context, const char *name, const char **attributes)
{
    struct walk *w = context;

    (void)attributes;
    append(w, &w->path, BYTES("/"));
    append(w, &w->path, bytes_of(name));
    buf_reset(&w->text);
}

static void on_text(void *context, const char *text, int len)
{
    struct walk *w = context;

    append(w, &w->text, (struct bytes){(const uint8_t *)text, (size_t)len});
}

static void on_end(void *context, const char *name)
{
    struct walk *w = context;

    if (w->err == OK) {
        stop_on(w, w->visit(w->context, bytes_slice(buf_view(&w->path), 1, w->path.len),
                            w->text.len == 0 ? BYTES("") : buf_view(&w->text)));
        w->path.len -= strlen(name) + 1;
        buf_reset(&w->text);
    }
}

static void on_doctype(void *context, const char *name, const char *system, const char *public,
                       int has_subset)
{
    (void)name, (void)system, (void)public, (void)has_subset;
    stop_on(context, fail(ERR_MALFORMED, "the XML document has a DTD"));
}

enum err s3_xml_walk(struct bytes document, s3_xml_visit *visit, void *context)
{
    struct walk w = {.parser = XML_ParserCreate(NULL), .visit = visit, .context = context};

    if (w.parser == NULL) {
        return fail(ERR_NOMEM, "out of memory for an XML parser");
    }
    document = bytes_trim(document); /* S3 may send blanks while it works */
    ASSERT(document.len <= INT_MAX);
    buf_init(&w.path, PATH_BYTES_MAX);
    buf_init(&w.text, TEXT_BYTES_MAX);
    XML_SetUserData(w.parser, &w);
    XML_SetElementHandler(w.parser, on_start, on_end);
    XML_SetCharacterDataHandler(w.parser, on_text);
    XML_SetStartDoctypeDeclHandler(w.parser, on_doctype);
    if (XML_Parse(w.parser, (const char *)document.at, (int)document.len, XML_TRUE) !=
            XML_STATUS_OK &&
        w.err == OK) {
        w.err = fail(ERR_MALFORMED, "invalid XML: %s", XML_ErrorString(XML_GetErrorCode(w.parser)));
    }
    XML_ParserFree(w.parser);
    buf_deinit(&w.path);
    buf_deinit(&w.text);
    return w.err;
}

struct search {
    struct bytes path;
    char *out;
    size_t out_bytes;
};

static enum err copy_if_wanted(void *context, struct bytes path, struct bytes text)
{
    const struct search *s = context;

    if (!bytes_equal(path, s->path)) {
        return OK;
    }
    if (bytes_to_cstr(bytes_trim(text), s->out, s->out_bytes) != OK) {
        s->out[0] = 0;
    }
    return ERR_EXISTS;
}

void s3_xml_find(struct bytes document, const char *path, char *out, size_t out_bytes)
{
    struct search s = {bytes_of(path), out, out_bytes};

    out[0] = 0;
    (void)s3_xml_walk(document, copy_if_wanted, &s);
}
