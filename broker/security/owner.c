/* broker/security/owner.c: the stored form of an owner.
 *
 * The principal comes last, because it may contain blanks.
 */
#include "broker/security/owner.h"

#define KIND_CLIENT "client"
#define KIND_NODE   "node"
#define NO_HOST     "-"

enum err owner_write(struct buf *out, const struct caller *caller)
{
    const struct bytes parts[] = {bytes_of(caller->is_node ? KIND_NODE " " : KIND_CLIENT " "),
                                  bytes_of(caller->peer.host[0] == 0 ? NO_HOST : caller->peer.host),
                                  BYTES(" "), caller_principal(caller)};
    enum err e = OK;

    buf_reset(out);
    for (size_t i = 0; i < COUNT_OF(parts) && e == OK; i++) {
        e = buf_add(out, parts[i]);
    }
    if (e != OK) {
        buf_reset(out);
    }
    return e;
}

struct bytes owner_text(struct arena *arena, const struct caller *caller)
{
    struct bytes text = BYTES_NULL;
    struct buf written;

    buf_init(&written, INT32_MAX);
    if (owner_write(&written, caller) == OK) {
        text = arena_copy(arena, buf_view(&written));
    } else {
        arena->exhausted = true;
    }
    buf_deinit(&written);
    return text;
}

/* Returns the text before the next space, and advances *rest past the space. If there is no space, the result and *rest are both
 * empty. */
static struct bytes take_word(struct bytes *rest)
{
    ptrdiff_t end = bytes_find(*rest, ' ');
    struct bytes word = bytes_slice(*rest, 0, end < 0 ? 0 : (size_t)end);

    *rest = bytes_slice(*rest, end < 0 ? rest->len : (size_t)end + 1, rest->len);
    return word;
}

void owner_of(const struct config *config, struct bytes text, struct caller *out)
{
    struct bytes kind = take_word(&text), host = take_word(&text);

    *out = (struct caller){.principal = text, .is_node = bytes_equal(kind, BYTES(KIND_NODE))};
    if (text.len == 0 || !(out->is_node || bytes_equal(kind, BYTES(KIND_CLIENT))) ||
        (!bytes_equal(host, BYTES(NO_HOST)) &&
         bytes_to_cstr(host, out->peer.host, sizeof(out->peer.host)) != OK)) {
        *out = CALLER_UNKNOWN;
    }
    access_classify(config, out);
}
