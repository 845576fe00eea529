// Who may do what: SCRAM users, ACLs and quotas.

import { action, confirmByName, rowAction } from "./actions.js";
import { dryRun, get, post, remove } from "./api.js";
import { openForm } from "./dialog.js";
import { h } from "./dom.js";
import { byteRate, plain, plural, words } from "./format.js";
import { listing, pageOf, table } from "./table.js";
import { badge, code, emptyState, field, input, link, muted, nameText, select } from "./widgets.js";

// The kinds of resource that the API can name, by their parameter.
const RESOURCES = [["topic", "Topic"], ["group", "Group"], ["transactional_id", "Transactional id"], ["cluster", "Cluster"]];
const OPERATIONS = ["Read", "Write", "Describe", "Create", "Delete", "Alter", "DescribeConfigs", "AlterConfigs", "All"];
const ROLES = [["consumer", "Consumer or queue worker"], ["producer", "Producer"]];
const AUTHORIZER = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const DESCRIBE_CLUSTER = [["Describe", "cluster"]];
const ALTER_CLUSTER = [["Alter", "cluster"]];
const QUOTA_FORMATS = {
  producer_byte_rate: byteRate,
  consumer_byte_rate: byteRate,
  request_percentage: (value) => `${value}% of a core`,
  controller_mutation_rate: (value) => `${value} partitions/s`,
  connection_creation_rate: (value) => `${value} connections/s`,
};

const isDenial = (acl) => acl.permission.toLowerCase() === "deny";
const isPrefixed = (acl) => acl.pattern_type.toLowerCase() === "prefixed";
const parameterOf = (acl) => RESOURCES.find(([, label]) => label === words(acl.resource_type.replace("-", " ")))?.[0];

const ACL_COLUMNS = [
  { title: "Principal", class: "wrap", cell: (row) => nameText(row.principal) },
  { title: "Permission", cell: (row) => [badge(isDenial(row) ? "bad" : "good", words(row.permission)), ` ${row.operation}`] },
  { title: "Resource", class: "wrap", cell: (row) => [muted(`${words(row.resource_type)}${isPrefixed(row) ? " prefix" : ""} `), code(nameText(row.resource_name))] },
  { title: "Host", minor: true, cell: (row) => (row.host === "*" ? muted("Any") : row.host) },
];

export function usersTab() {
  const openDelete = (user) => confirmByName({
    kind: "user", name: user, consequence: "The user can no longer log in. Its ACLs stay.", submit: () => remove(["users", user]) });
  const columns = [
    { title: "User", sort: "user", class: "wrap", cell: (row) => link(["cluster", "acls"], row.user, { q: `User:${row.user}` }) },
    { title: "Mechanisms", class: "wrap", cell: (row) => plain(row.mechanisms?.replaceAll(/, ?/g, ", ")) },
    { title: "Change", class: "narrow", cell: ({ user }) => [
      rowAction("edit", `Change the password of ${user}`, ALTER_CLUSTER, () => openUser(user)),
      rowAction("trash", `Delete ${user}`, ALTER_CLUSTER, () => openDelete(user))] },
  ];
  return {
    label: "Users",
    needs: DESCRIBE_CLUSTER,
    load: (query, signal) => get(["users"], {}, signal),
    view: ({ items }) => listing({
      label: "Users",
      columns,
      key: (row) => row.user,
      tools: action("Create user", ALTER_CLUSTER, () => openUser(null), { symbol: "plus" }),
      ...pageOf(items, (row) => row.user),
      empty: emptyState("No SCRAM users", "Users of PLAIN, OAuth, Kerberos and client certificates are managed elsewhere.", "groups"),
    }),
  };
}

/** Changes the password of an existing user, or creates one. */
function openUser(existing) {
  openForm({
    title: existing ? `Change the password of ${existing}` : "Create a user",
    action: existing ? "Change password" : "Create user",
    fields: () => [
      !existing && field("Name", input("user", { required: true })),
      field("Password", input("password", { type: "password", autocomplete: "new-password", required: true })),
    ],
    async submit(values) {
      await post(existing ? ["users", existing, "password"] : ["users"], values);
      return existing ? `Changed the password of ${existing}.` : `Created user ${values.user}.`;
    },
  });
}

export function aclsTab() {
  const deleteButton = (acl) => parameterOf(acl) && rowAction("trash", `Delete this ACL of ${acl.principal}`, ALTER_CLUSTER, () => openDeleteAcl(acl));
  const textOf = (acl) => Object.values(acl).join(" ");
  const withoutAuthorizer = (error) => (error.message.includes("authorizer.class.name") ? null : Promise.reject(error));
  return {
    label: "ACLs",
    needs: DESCRIBE_CLUSTER,
    load: (query, signal) => get(["acls"], {}, signal).catch(withoutAuthorizer),
    interval: (page) => (page ? null : Infinity),
    view: (page) => (page ? listing({
      label: "ACLs",
      columns: [...ACL_COLUMNS, { title: "Change", class: "narrow", cell: deleteButton }],
      key: textOf,
      tools: [action("Grant a role", ALTER_CLUSTER, openGrantRole, { symbol: "plus" }), action("Add ACL", ALTER_CLUSTER, openAddAcl)],
      ...pageOf(page.items, textOf),
      empty: emptyState("No ACLs", null, "lock"),
    }) : h("div.card", emptyState("Access control is off", ["Every client may do everything. To use ACLs, start every node with ", code(AUTHORIZER), "."], "lock"))),
  };
}

const principalField = () => field("Principal", input("principal", { required: true, placeholder: "alice" }), "A user name, or * for everyone.");

function openGrantRole() {
  const parametersOf = ({ principal, role, topic, group, transactional_id: id, prefixed }) =>
    ({ principal: [principal], role, topic: [topic], group: group ? [group] : undefined, transactional_id: id ? [id] : undefined, prefixed: Boolean(prefixed) });
  openForm({
    title: "Grant a role",
    action: "Add ACLs",
    fields: ({ role = "consumer" }) => [
      h("div.field-row", principalField(), field("Role", select("role", ROLES, role))),
      h("div.field-row",
        field("Topic", input("topic", { required: true, placeholder: "* for all" })),
        role === "consumer" ? field("Group", input("group", { required: true, placeholder: "* for all" }))
          : field("Transactional id", input("transactional_id", { placeholder: "Only for transactions" }))),
      h("label.check", h("input", { type: "checkbox", name: "prefixed" }), "The names are prefixes"),
    ],
    preview: {
      load: (values) => dryRun(["acls"], parametersOf(values)),
      view: ({ items }) => table({ label: "ACLs to add", columns: ACL_COLUMNS.slice(0, -1), rows: items }),
    },
    submit: async (values) => `Added ${plural((await post(["acls"], parametersOf(values))).items.length, "ACL")}.`,
  });
}

function openAddAcl() {
  openForm({
    title: "Add an ACL",
    action: "Add ACL",
    fields: ({ resource = "topic" }) => [
      principalField(),
      h("div.field-row",
        field("Permission", select("permission", [["allow", "Allow"], ["deny", "Deny"]], "allow")),
        field("Operation", select("operation", OPERATIONS.map((name) => [name, name]), "Read"))),
      h("div.field-row",
        field("Resource", select("resource", RESOURCES, resource)),
        resource !== "cluster" && field("Name", input("name", { required: true, placeholder: "* for all" }))),
      resource !== "cluster" && h("label.check", h("input", { type: "checkbox", name: "prefixed" }), "The name is a prefix"),
    ],
    async submit({ principal, permission, operation, resource, name, prefixed }) {
      const { items } = await post(["acls"], {
        principal: [principal], operation, [resource]: resource === "cluster" || [name], prefixed: Boolean(prefixed), deny: permission === "deny" });
      return `Added ${plural(items.length, "ACL")}.`;
    },
  });
}

function openDeleteAcl(acl) {
  const { principal, operation, host } = acl;
  const resource = parameterOf(acl);
  openForm({
    title: "Delete this ACL?",
    action: "Delete ACL",
    danger: true,
    fields: () => table({ label: "ACL to delete", columns: ACL_COLUMNS, rows: [acl] }),
    async submit() {
      const { items } = await remove(["acls"], {
        principal, operation, host, [resource]: resource === "cluster" || acl.resource_name, prefixed: isPrefixed(acl), deny: isDenial(acl) });
      return `Deleted ${plural(items.length, "ACL")}.`;
    },
  });
}

export function quotasTab() {
  const columns = [
    { title: "User", sort: "user", class: "wrap", cell: (row) => nameText(row.user) },
    { title: "Client id", sort: "client_id", class: "wrap", cell: (row) => nameText(row.client_id) },
    { title: "IP address", cell: (row) => plain(row.ip) },
    { title: "Quota", sort: "key", cell: (row) => code(row.key) },
    { title: "Limit per node", number: true, cell: (row) => h("span", { title: row.value }, (QUOTA_FORMATS[row.key] ?? plain)(row.value)) },
  ];
  return {
    label: "Quotas",
    needs: [["DescribeConfigs", "cluster"]],
    load: (query, signal) => get(["quotas"], {}, signal),
    view: ({ items }) => listing({
      label: "Quotas",
      columns,
      ...pageOf(items, (row) => Object.values(row).join(" ")),
      empty: emptyState("No quotas", ["Set one with ", code("weir quota set"), "."]),
    }),
  };
}
