/* tools/registry/registry_address.c: from options and Confluent's client settings to URLs and an Authorization header.
 *
 * A login is removed from its URL here, so the URLs can be printed.
 */
#include "tools/registry/registry_address.h"

#include "base/percent.h"
#include "base/text.h"
#include "protocol/registry/client/registry_call.h"
#include "tools/cli/client_settings.h"

#include <stdlib.h>

/* Returns the length of a leading http:// or https://, or 0 if there is none. */
static size_t scheme_len(struct bytes text)
{
    const struct bytes plain = BYTES("http://"), secure = BYTES("https://");

    return text_starts_ignoring_case(text, plain)    ? plain.len
           : text_starts_ignoring_case(text, secure) ? secure.len
                                                     : 0;
}

static enum err add_url(struct arena *arena, struct bytes url, struct registry_address *out)
{
    struct bytes scheme = bytes_slice(url, 0, scheme_len(url));
    struct bytes rest = bytes_slice(url, scheme.len, url.len);
    const uint8_t *at = rest.len == 0 ? NULL : memrchr(rest.at, '@', rest.len);

    if (scheme.len == 0) {
        return fail(ERR_USAGE, "it must begin with http:// or https://");
    }
    if (at != NULL) {
        struct bytes login = bytes_slice(rest, 0, (size_t)(at - rest.at));
        if (bytes_find(login, '/') >= 0) {
            return fail(ERR_USAGE,
                        "write a / in the password as %%2F, and an @ in the path as %%40");
        }
        out->authorization =
            registry_basic_login(arena, percent_decode(arena, login, PERCENT_PLUS_IS_LITERAL));
        rest = bytes_slice(rest, login.len + 1, rest.len);
    }
    while (rest.len > 0 && rest.at[rest.len - 1] == '/') {
        rest.len--;
    }
    if (rest.len == 0 || bytes_find(rest, '?') >= 0 || bytes_find(rest, '#') >= 0 ||
        bytes_find(rest, ',') >= 0) {
        return fail(ERR_USAGE,
                    "expected http://HOST:PORT, without a query; separate whole URLs with commas");
    }
    if (out->url_count == REGISTRY_URLS_MAX) {
        return fail(ERR_USAGE, "there are more than %d URLs", REGISTRY_URLS_MAX);
    }
    out->urls[out->url_count++] =
        arena_format(arena, "%.*s%.*s", BYTES_ARG(scheme), BYTES_ARG(rest));
    return OK;
}

/* A comma separates URLs only before a scheme, because a password may contain one. */
static enum err add_urls(struct arena *arena, struct bytes list, struct registry_address *out)
{
    size_t start = 0;

    for (size_t i = 0; i <= list.len; i++) {
        if (i == list.len ||
            (list.at[i] == ',' && scheme_len(bytes_trim(bytes_slice(list, i + 1, list.len))) > 0)) {
            TRY(add_url(arena, bytes_trim(bytes_slice(list, start, i - start)), out));
            start = i + 1;
        }
    }
    return OK;
}

static struct bytes find_setting(const void *cli, const char *name)
{
    return client_settings_get(cli, name);
}

/* Other commands ignore the registry's settings, so reading the file does not check them. */
static enum err add_settings(const struct cli *c, struct registry_address *out)
{
    struct bytes ca_file = client_settings_get(c, "schema.registry.ssl.truststore.location");

    for (const struct client_setting *s = c->settings; s != NULL; s = s->next) {
        TRY(client_setting_is_in_force(c, s) ? registry_setting_check(s->name, s->value) : OK);
    }
    out->ca_file = ca_file.len > 0 ? cli_cstr(c->arena, ca_file) : NULL;
    return registry_login(c->arena, (struct sasl_lookup){find_setting, c}, &out->authorization);
}

static int read_address(struct cli *c, struct bytes urls, bool with_settings,
                        struct registry_address *out)
{
    if (add_urls(c->arena, urls, out) != OK) {
        return cli_fail(c, CLI_USAGE, "the schema registry's URL is invalid: %s", err_reason());
    }
    if (with_settings && add_settings(c, out) != OK) {
        return cli_fail(c, CLI_USAGE, "client settings: %s", err_reason());
    }
    return c->arena->exhausted ? cli_no_memory(c) : CLI_OK;
}

int registry_address_of_command(struct cli *c, struct registry_address *out)
{
    *out = (struct registry_address){0};
    if (c->embedding != NULL) {
        return CLI_OK;
    }
    bool is_named = cli_has(c, CLI_OPT_COMMAND_CONFIG) || cli_has(c, CLI_OPT_PROFILE);
    const char *variable = getenv("WEIR_REGISTRY");
    struct bytes setting = client_settings_get(c, "schema.registry.url");
    struct bytes urls = cli_value(c, CLI_OPT_REGISTRY);

    if (urls.at == NULL) {
        bool has_variable = variable != NULL && variable[0] != 0;
        urls = has_variable && !(is_named && setting.len > 0) ? bytes_of(variable) : setting;
        urls = urls.len == 0 ? BYTES("cluster") : urls;
    }
    if (bytes_equal(urls, BYTES("cluster"))) {
        return cli_has(c, CLI_OPT_REGISTRY_CA_FILE)
                   ? cli_fail(c, CLI_USAGE, "--registry-ca-file needs --registry URL")
                   : CLI_OK;
    }
    bool is_paired =
        setting.len > 0 ? bytes_equal(urls, setting) : is_named || c->profile.at == NULL;
    CLI_TRY(read_address(c, urls, is_paired, out));

    if (cli_has(c, CLI_OPT_REGISTRY_CA_FILE)) {
        out->ca_file = cli_cstr(c->arena, cli_value(c, CLI_OPT_REGISTRY_CA_FILE));
    }
    return CLI_OK;
}

int registry_address_of_urls(struct cli *c, struct bytes urls, struct bytes properties_path,
                             struct registry_address *out)
{
    const struct client_setting *own = c->settings;

    *out = (struct registry_address){0};
    c->settings = NULL;
    int exit = properties_path.at != NULL ? client_settings_read(c, properties_path) : CLI_OK;
    exit = exit == CLI_OK ? read_address(c, urls, true, out) : exit;
    c->settings = own;
    return exit;
}
