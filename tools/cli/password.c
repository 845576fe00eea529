/* tools/cli/password.c: reads a line of standard input, without echo on a terminal.
 *
 * The line end and a byte-order mark are not part of the secret. Spaces are.
 */
#include "tools/cli/password.h"

#include "base/text.h"

#include <stdio.h>
#include <termios.h>
#include <unistd.h>

enum { SECRET_BYTES_MAX = 32 << 10 };

static struct bytes read_line(uint8_t *to)
{
    size_t len = 0;
    int byte;

    while (len <= SECRET_BYTES_MAX && (byte = getchar()) != EOF && byte != '\n') {
        to[len++] = (uint8_t)byte;
    }
    return (struct bytes){to, len > 0 && len <= SECRET_BYTES_MAX && to[len - 1] == '\r' ? len - 1
                                                                                        : len};
}

int password_read(struct cli *c, const char *what, struct bytes *out)
{
    if (c->embedding != NULL) {
        *out = c->embedding->password;
        return out->len > 0 ? CLI_OK : cli_fail(c, CLI_USAGE, "%s: nothing was given", what);
    }
    uint8_t *line = arena_alloc(c->arena, SECRET_BYTES_MAX + 1);
    struct termios before = {0};

    if (line == NULL) {
        return cli_no_memory(c);
    }
    bool hides = c->terminal_in && tcgetattr(STDIN_FILENO, &before) == 0;
    if (hides) {
        struct termios hidden = before;
        hidden.c_lflag = (hidden.c_lflag & ~(tcflag_t)ECHO) | ECHONL;
        (void)tcsetattr(STDIN_FILENO, TCSANOW, &hidden);
        (void)fprintf(stderr, "%s: ", what);
    }
    *out = read_line(line);
    if (hides) {
        (void)tcsetattr(STDIN_FILENO, TCSANOW, &before);
    }
    if (out->len > SECRET_BYTES_MAX || bytes_find(*out, 0) >= 0) {
        return cli_fail(c, CLI_USAGE, "%s: expected a line of at most %d bytes of UTF-8", what,
                        SECRET_BYTES_MAX);
    }
    *out = text_without_mark(*out);
    return out->len > 0
               ? CLI_OK
               : cli_fail(
                     c, CLI_USAGE,
                     "%s: nothing was given; type it at the prompt, or write it to standard input",
                     what);
}
