/* tools/api/api_permissions.c: reports the operations that the user may perform on the cluster, on at least one topic, and on the
 * resources that the request names.
 *
 * The console uses this to disable a button, and to show which permission the button needs.
 */
#include "tools/api/api_internal.h"

#include "protocol/acl.h"
#include "schema/describe_permissions.h"
#include "tools/records/json_file.h"

/* The names of the resource types, which are also the route's parameter names. */
static const char *const type_names[ACL_RESOURCE_END] = {[ACL_TOPIC] = "topic",
                                                         [ACL_GROUP] = "group",
                                                         [ACL_CLUSTER] = "cluster",
                                                         [ACL_TRANSACTIONAL_ID] =
                                                             "transactional_id"};

static void print_resource(FILE *out, const struct describe_permissions_request_resource *r,
                           uint32_t operations)
{
    struct json_out o = json_file(out);

    json_out_open(&o, NULL, '{');
    json_out_string_member(&o, "resource_type", bytes_of(type_names[r->resource_type]));
    json_out_nullable_member(&o, "resource_name",
                             r->resource_type == ACL_CLUSTER ? BYTES_NULL : r->name);
    json_out_open(&o, "operations", '[');
    for (enum acl_operation operation = ACL_READ; operation < ACL_OPERATION_END; operation++) {
        if ((operations & acl_bit(operation)) != 0) {
            json_out_string_member(&o, NULL, bytes_of(acl_operation_name((int)operation)));
        }
    }
    json_out_close(&o, ']');
    json_out_close(&o, '}');
    json_out_text(&o, "\n");
}

int api_permissions(struct api_request *r)
{
    struct describe_permissions_request_resource resources[API_PARAMETERS_MAX + 2] = {
        {.resource_type = ACL_CLUSTER, .name = ACL_CLUSTER_NAME},
        {.resource_type = ACL_TOPIC, .name = BYTES_NULL}};
    struct describe_permissions_request rq = {.resources = {resources, 2}};
    struct describe_permissions_response rs;
    struct client_call call = {.broker = CLIENT_ANY_BROKER,
                               .api = API_DESCRIBE_PERMISSIONS,
                               .request = &rq,
                               .response = &rs};
    struct cli *c = &r->cli;

    CLI_TRY(cli_connect(c));
    for (int i = 0; i < r->parameters.count; i++) {
        for (int type = ACL_TOPIC; type <= ACL_TRANSACTIONAL_ID; type++) {
            if (bytes_equal(r->parameters.at[i].name, bytes_of(type_names[type]))) {
                resources[rq.resources.len++] = (struct describe_permissions_request_resource){
                    .resource_type = (int8_t)type, .name = r->parameters.at[i].value};
            }
        }
    }
    enum err e = client_do(c->client, &call, c->arena);
    if (e != OK || rs.operations.len != rq.resources.len) {
        return cli_fail_err(c, e == OK ? ERR_MALFORMED : e, "describe the permissions");
    }
    for (int32_t i = 0; i < rq.resources.len; i++) {
        print_resource(cli_out(c), &resources[i], (uint32_t)rs.operations.at[i]);
    }
    return CLI_OK;
}
