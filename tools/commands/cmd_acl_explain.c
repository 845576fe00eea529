/* tools/commands/cmd_acl_explain.c: `weir acl can` and `weir acl who` show the effective permissions.
 *
 * Each row has a principal, a host and a resource pattern that some ACL names. The row's operations are those that the ACLs covering
 * the whole row allow or imply, minus those that they deny. A DENY that covers only part of a row appears as a separate row.
 * super.users and allow.everyone.if.no.acl.found are read from one broker, if the caller may describe its settings.
 */
#include "tools/cli/cli_internal.h"

#include "tools/admin/acl_selection.h"
#include "tools/admin/configs.h"

#include <stdio.h>

struct rules {
    struct acl_entries acls;
    struct bytes super_users;
    bool allows_by_default;
};

/* ---- settings ---- */

/* Reads the authorizer's settings into `rules`. Returns false if they cannot be read. */
static bool read_settings(struct cli *c, struct rules *rules)
{
    struct metadata_response cluster;
    struct bytes keys[] = {BYTES("super.users"), BYTES("allow.everyone.if.no.acl.found")};

    if (client_metadata(c->client, c->arena, keys, 0, &cluster) != OK || cluster.brokers.len == 0) {
        return false;
    }
    struct configs_target target =
        configs_of_broker(c, CONFIGS_BROKER, cluster.brokers.at[0].node_id);
    struct describe_configs_request_resource resource = {
        .resource_type = CONFIGS_BROKER,
        .resource_name = target.name,
        .configuration_keys = {keys, COUNT_OF(keys)}};
    struct describe_configs_request rq = {.resources = {&resource, 1}};
    struct describe_configs_response rs;
    struct client_call call = {
        .broker = target.broker, .api = API_DESCRIBE_CONFIGS, .request = &rq, .response = &rs};

    if (client_do(c->client, &call, c->arena) != OK || rs.results.len != 1 ||
        rs.results.at[0].error_code != KAFKA_NONE) {
        return false;
    }
    for (int32_t i = 0; i < rs.results.at[0].configs.len; i++) {
        const struct describe_configs_response_config *setting = &rs.results.at[0].configs.at[i];

        if (setting->value.at == NULL && setting->is_sensitive) {
            return false; /* Kafka hides the settings of its authorizer */
        }
        if (bytes_equal(setting->name, keys[0])) {
            rules->super_users = setting->value;
        } else if (bytes_equal(setting->name, keys[1])) {
            rules->allows_by_default = bytes_equal_ignoring_case(setting->value, BYTES("true"));
        }
    }
    return true;
}

static int load_rules(struct cli *c, struct rules *out)
{
    *out = (struct rules){0};

    CLI_TRY(acls_load(c, &out->acls));
    if (!read_settings(c, out)) {
        (void)fprintf(stderr,
                      "weir: cannot read super.users and allow.everyone.if.no.acl.found, so the "
                      "result shows only ACLs\n");
    }
    return CLI_OK;
}

static bool is_super_user(const struct rules *rules, struct bytes principal)
{
    struct bytes list = rules->super_users, user;

    while (bytes_take_item(&list, ';', &user)) {
        if (bytes_equal(user, principal)) {
            return true;
        }
    }
    return false;
}

/* ---- rows ---- */

struct rights {
    uint32_t allowed, denied;
    const char *source;
};

static struct rights rights_of(const struct rules *rules, const struct acl_entry *row)
{
    uint32_t all = acl_operations_of((enum acl_resource)row->type), allowed = 0, denied = 0;
    bool has_acls = false;

    if (is_super_user(rules, row->principal)) {
        return (struct rights){all, 0, "super.users"};
    }
    for (int32_t i = 0; i < rules->acls.len; i++) {
        const struct acl_entry *acl = &rules->acls.at[i];

        if (!acl_covers_resource(acl, row)) {
            continue;
        }
        has_acls = true;
        if (acl_covers_principal(acl, row->principal) && acl_covers_host(acl, row->host)) {
            *(acl->permission == ACL_ALLOW ? &allowed : &denied) |= acl_operations_covered(
                (enum acl_operation)acl->operation, (enum acl_permission)acl->permission);
        }
    }
    if (!has_acls) {
        return (struct rights){rules->allows_by_default ? all : 0, 0, "default"};
    }
    return (struct rights){all & allowed & ~denied, all & denied, "ACLs"};
}

static void cell_of_operations(struct cli *c, struct cli_table *t, uint32_t operations)
{
    if (operations == 0) {
        cli_cell_none(t);
    } else {
        cli_cell(t, acl_operations_text(c->arena, operations));
    }
}

static int print_rows(struct cli *c, const struct rules *rules, struct acl_entries rows)
{
    static const struct cli_column columns[] = {
        {"PRINCIPAL", "principal", CLI_TEXT}, {"TYPE", "resource_type", CLI_TEXT},
        {"NAME", "resource_name", CLI_TEXT},  {"PATTERN", "pattern_type", CLI_TEXT},
        {"HOST", "host", CLI_TEXT},           {"ALLOWED", "allowed", CLI_TEXT},
        {"DENIED", "denied", CLI_TEXT},       {"SOURCE", "source", CLI_TEXT}};
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    acls_sort(&rows);
    for (int32_t i = 0; i < rows.len; i++) {
        const struct acl_entry *row = &rows.at[i];
        struct rights rights = rights_of(rules, row);

        cli_cell(t, row->principal);
        cli_cell(t, bytes_of(acl_resource_name(row->type)));
        cli_cell(t, row->name);
        cli_cell(t, bytes_of(acl_pattern_name(row->pattern)));
        cli_cell(t, row->host);
        cell_of_operations(c, t, rights.allowed);
        cell_of_operations(c, t, rights.denied);
        cli_cell(t, bytes_of(rights.source));
    }
    return cli_table_end(t);
}

static void add_row(struct acl_entries *rows, const struct acl_entry *resource,
                    struct bytes principal, struct bytes host)
{
    rows->at[rows->len++] = (struct acl_entry){.principal = principal,
                                               .host = host,
                                               .name = resource->name,
                                               .type = resource->type,
                                               .pattern = resource->pattern};
}

/* Allocates room for the most rows that either command can produce. */
static struct acl_entries rows_new(struct cli *c, const struct rules *rules,
                                   const struct acl_selection *s)
{
    size_t per_resource = (size_t)rules->acls.len + rules->super_users.len + ACL_RESOURCE_END;

    return (struct acl_entries){
        ARENA_ARRAY(c->arena, struct acl_entry, per_resource * (size_t)MAX(s->resources.len, 1)),
        0};
}

/* ---- what may this principal do? ---- */

static void add_all_resources(struct acl_entries *rows, const struct rules *rules,
                              const struct acl_selection *s)
{
    struct bytes principal = s->principals[0];
    bool is_super = is_super_user(rules, principal);

    for (int8_t type = ACL_TOPIC; (is_super || rules->allows_by_default) && type < ACL_RESOURCE_END;
         type++) {
        struct acl_entry all = {.type = type,
                                .name = type == ACL_CLUSTER ? ACL_CLUSTER_NAME : ACL_WILDCARD,
                                .pattern = ACL_LITERAL};

        add_row(rows, &all, principal, s->host_count > 0 ? s->hosts[0] : ACL_WILDCARD);
    }
    for (int32_t i = 0; !is_super && i < rules->acls.len; i++) {
        const struct acl_entry *acl = &rules->acls.at[i];
        struct bytes host = s->host_count > 0 ? s->hosts[0] : acl->host;

        if (acl_covers_principal(acl, principal) && acl_covers_host(acl, host)) {
            add_row(rows, acl, principal, host);
        } else if (rules->allows_by_default) { /* another principal's ACL disables the default */
            add_row(rows, acl, principal, s->host_count > 0 ? host : ACL_WILDCARD);
        }
    }
}

static void add_hosts(struct acl_entries *rows, const struct rules *rules,
                      const struct acl_selection *s, const struct acl_entry *resource)
{
    add_row(rows, resource, s->principals[0], s->host_count > 0 ? s->hosts[0] : ACL_WILDCARD);
    for (int32_t i = 0; s->host_count == 0 && i < rules->acls.len; i++) {
        const struct acl_entry *acl = &rules->acls.at[i];

        if (acl_covers_resource(acl, resource) && acl_covers_principal(acl, s->principals[0])) {
            add_row(rows, resource, s->principals[0], acl->host);
        }
    }
}

static bool has_all_operations(const struct rules *rules, const struct acl_selection *s,
                               struct acl_entries rows)
{
    uint32_t requested = (s->operations & acl_bit(ACL_ALL)) != 0 ? UINT32_MAX : s->operations;

    for (int32_t i = 0; i < rows.len; i++) {
        uint32_t wanted = requested & acl_operations_of((enum acl_resource)rows.at[i].type);

        if (wanted == 0 || (wanted & ~rights_of(rules, &rows.at[i]).allowed) != 0) {
            return false;
        }
    }
    return true;
}

int command_acl_can(struct cli *c)
{
    struct acl_selection s;
    struct rules rules;

    CLI_TRY(acl_selection_read(c, &s));
    if (s.host_count > 1 || (s.operations != 0 && s.resources.len == 0)) {
        return cli_fail(c, CLI_USAGE,
                        s.host_count > 1 ? "give --host only once"
                                         : "--operation needs a resource, such as --topic orders");
    }
    CLI_TRY(load_rules(c, &rules));
    struct acl_entries rows = rows_new(c, &rules, &s);
    if (rows.at == NULL) {
        return cli_fail_err(c, ERR_NOMEM, "evaluate the ACLs");
    }
    if (s.resources.len == 0) {
        add_all_resources(&rows, &rules, &s);
    }
    for (int32_t i = 0; i < s.resources.len; i++) {
        add_hosts(&rows, &rules, &s, &s.resources.at[i]);
    }
    bool passes = s.operations == 0 || has_all_operations(&rules, &s, rows);
    CLI_TRY(print_rows(c, &rules, rows));
    return passes ? CLI_OK : CLI_CHECK;
}

/* ---- who may use this resource? ---- */

static void add_principals(struct acl_entries *rows, const struct rules *rules,
                           const struct acl_entry *resource)
{
    struct bytes list = rules->super_users, user;
    int32_t before = rows->len;

    for (int32_t i = 0; i < rules->acls.len; i++) {
        if (acl_covers_resource(&rules->acls.at[i], resource)) {
            add_row(rows, resource, rules->acls.at[i].principal, rules->acls.at[i].host);
        }
    }
    if (rows->len == before && rules->allows_by_default) {
        add_row(rows, resource, ACL_WILDCARD_PRINCIPAL, ACL_WILDCARD);
    }
    while (bytes_take_item(&list, ';', &user)) {
        add_row(rows, resource, user, ACL_WILDCARD);
    }
}

int command_acl_who(struct cli *c)
{
    struct acl_selection s;
    struct rules rules;

    CLI_TRY(acl_selection_read(c, &s));
    if (s.resources.len == 0) {
        return cli_fail(c, CLI_USAGE,
                        "name a resource, such as --topic orders, --group billing or --cluster");
    }
    CLI_TRY(load_rules(c, &rules));
    struct acl_entries rows = rows_new(c, &rules, &s);
    if (rows.at == NULL) {
        return cli_fail_err(c, ERR_NOMEM, "evaluate the ACLs");
    }
    for (int32_t i = 0; i < s.resources.len; i++) {
        add_principals(&rows, &rules, &s.resources.at[i]);
    }
    return print_rows(c, &rules, rows);
}
