"""Reads the access that an API declares; protocol/schema/README.md describes the key."""
from schema import Api, Mistake, snake

OPERATIONS = {"Read", "Write", "Create", "Delete", "Alter", "Describe", "ClusterAction", "DescribeConfigs",
              "AlterConfigs", "IdempotentWrite", "CreateTokens", "DescribeTokens", "TwoPhaseCommit"}
RESOURCES = {"Topic", "Group", "Cluster", "TransactionalId", "DelegationToken", "User"}
NAME_FIELDS = {"Group": "group_id", "TransactionalId": "transactional_id"}


def has_field(api: Api, direction: str, name: str) -> bool:
    return any(f.name == name for f in getattr(api, direction).body.fields)


def can_report_error(api: Api) -> bool:
    """Writing a field into a version that lacks it asserts, unless it is ignorable."""
    return any(f.name == "error_code" and (f.ignorable or f.versions == api.versions) for f in api.response.body.fields)


def parse_need(api: Api, text: str) -> tuple[str, str]:
    operation, _, resource = text.partition(" ")
    if operation not in OPERATIONS or resource not in RESOURCES:
        raise Mistake(f'{api.c_name}.json: access "{text}" is not an operation and a resource type')
    return operation, resource


def entry_needs(api: Api) -> list[str]:
    """Validates the declaration. Returns C initializers of struct dispatch_need for its "entry" list."""
    if api.access == "none":
        return []
    if not isinstance(api.access, dict) or set(api.access) - {"entry", "handler"} or not any(api.access.values()):
        raise Mistake(f'{api.c_name}.json: an API with a handler must declare "access": "none", or the lists '
                      '"entry" and "handler"')
    for text in api.access.get("handler", []):
        parse_need(api, text)
    needs = []
    for text in api.access.get("entry", []):
        operation, resource = parse_need(api, text)
        field = NAME_FIELDS.get(resource, "")
        if not can_report_error(api) or (resource != "Cluster" and not has_field(api, "request", field)):
            raise Mistake(f'{api.c_name}.json: access "{text}" cannot be checked on entry; list it under "handler"')
        offset = f"offsetof(struct {api.c_name}_request, {field})" if field else "0"
        needs.append(f"{{ACL_{snake(operation).upper()}, ACL_{snake(resource).upper()}, {offset}}}")
    return needs
