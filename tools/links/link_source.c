/* tools/links/link_source.c: the command connects to the source itself, and checks that it is the cluster that the link copies.
 *
 * Brokers never reveal a link's login, so a secured source needs --source-config.
 */
#include "tools/links/link_source.h"

#include "tools/links/link_options.h"

static int connect_source(const struct cli *c, struct cli *source,
                          const struct describe_links_response_link *link)
{
    struct bytes id = BYTES_NULL;

    if (!cli_has(c, CLI_OPT_SOURCE_CONFIG) && !cli_has(c, CLI_OPT_SOURCE) &&
        !bytes_equal(link->security, BYTES("PLAINTEXT"))) {
        return cli_fail(c, CLI_USAGE,
                        "the source needs %.*s, and brokers never reveal a link's login\n  add "
                        "--source-config FILE",
                        BYTES_ARG(link->security));
    }
    int exit = cli_connect(source);
    if (exit != CLI_OK) {
        return cli_fail(c, exit,
                        "this command reads the source itself; --source and --source-config say "
                        "how to reach it from here");
    }
    CLI_TRY(link_cluster_id(source, &id));
    if (!bytes_equal(id, link->source_cluster_id)) {
        return cli_fail(c, CLI_REFUSED, "%.*s is cluster %.*s, but the link copies cluster %.*s",
                        BYTES_ARG(cli_bootstrap(source)), BYTES_ARG(id),
                        BYTES_ARG(link->source_cluster_id));
    }
    return CLI_OK;
}

int link_with_source(struct cli *c, int (*run)(struct cli *c, struct cli *source,
                                               const struct describe_links_response_link *link))
{
    struct describe_links_response_link link;
    struct link_options o;
    struct cli *source = ARENA_NEW(c->arena, struct cli);

    if (source == NULL) {
        return cli_no_memory(c);
    }
    CLI_TRY(link_options_read_source(c, &o));
    CLI_TRY(link_connect(c));
    CLI_TRY(link_describe(c, c->arena, c->arguments[0], &link));
    CLI_TRY(link_select_mirrors(c, &link));
    if (link.mirrors.len == 0) {
        return cli_fail(c, CLI_CHECK, "link %.*s has no topics, so nothing was compared",
                        BYTES_ARG(link.name));
    }
    link_source_init(
        c, &o, o.link.bootstrap_servers.len > 0 ? o.link.bootstrap_servers : link.bootstrap_servers,
        source);
    int exit = connect_source(c, source, &link);
    exit = exit == CLI_OK ? run(c, source, &link) : exit;
    link_source_close(source);
    return exit;
}
