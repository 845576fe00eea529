// Who may do what: SCRAM users, ACLs and quotas.

import { action, confirmDeletion, rowAction } from "./actions.js";
import { get, post, remove } from "./api.js";
import { openForm } from "./dialog.js";
import { h } from "./dom.js";
import { plain, plural, words } from "./format.js";
import { listing, pageOf, table } from "./table.js";
import { badge, code, emptyState, field, input, link, muted, select } from "./widgets.js";

// The kinds of resource that the API can name, by their parameter.
const RESOURCES = [["topic", "Topic"], ["group", "Group"], ["transactional_id", "Transactional id"], ["cluster", "Cluster"]];
const OPERATIONS = ["Read", "Write", "Describe", "Create", "Delete", "Alter", "DescribeConfigs", "AlterConfigs", "All"];

const isDenial = (acl) => acl.permission.toLowerCase() === "deny";
const isPrefixed = (acl) => acl.pattern_type.toLowerCase() === "prefixed";
const parameterOf = (acl) => RESOURCES.find(([, label]) => label === words(acl.resource_type.replace("-", " ")))?.[0];

const ACL_COLUMNS = [
  { title: "Principal", class: "wrap", cell: (row) => row.principal },
  { title: "Permission", cell: (row) => [badge(isDenial(row) ? "bad" : "good", words(row.permission)), ` ${row.operation}`] },
  { title: "Resource", class: "wrap", cell: (row) => [muted(`${words(row.resource_type)}${isPrefixed(row) ? " prefix" : ""} `), code(row.resource_name)] },
  { title: "Host", minor: true, cell: (row) => (row.host === "*" ? muted("Any") : row.host) },
];

export function usersTab() {
  const openDelete = (user) => confirmDeletion({
    kind: "user", name: user, consequence: "The user can no longer log in. Its ACLs stay.", submit: () => remove(["users", user]) });
  const columns = [
    { title: "User", sort: "user", class: "wrap", cell: (row) => link(["cluster", "acls"], row.user, { q: `User:${row.user}` }) },
    { title: "Mechanisms", class: "wrap", cell: (row) => plain(row.mechanisms?.replaceAll(/, ?/g, ", ")) },
    { title: "Change", class: "narrow", cell: ({ user }) => [
      rowAction("edit", `Change the password of ${user}`, () => openUser(user)), rowAction("trash", `Delete ${user}`, () => openDelete(user))] },
  ];
  return {
    label: "Users",
    load: (query, signal) => get(["users"], {}, signal),
    view: ({ items }) => listing({
      label: "Users",
      columns,
      key: (row) => row.user,
      tools: action("Create user", () => openUser(null), { symbol: "plus" }),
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
  const deleteButton = (acl) => parameterOf(acl) && rowAction("trash", `Delete this ACL of ${acl.principal}`, () => openDeleteAcl(acl));
  const textOf = (acl) => Object.values(acl).join(" ");
  return {
    label: "ACLs",
    load: (query, signal) => get(["acls"], {}, signal),
    view: ({ items }) => listing({
      label: "ACLs",
      columns: [...ACL_COLUMNS, { title: "Change", class: "narrow", cell: deleteButton }],
      key: textOf,
      tools: action("Add ACL", openAddAcl, { symbol: "plus" }),
      ...pageOf(items, textOf),
      empty: emptyState("No ACLs", null, "lock"),
    }),
  };
}

function openAddAcl() {
  openForm({
    title: "Add an ACL",
    action: "Add ACL",
    fields: ({ resource = "topic" }) => [
      field("Principal", input("principal", { required: true, placeholder: "alice" }), "A user name, or * for everyone."),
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
    { title: "User", sort: "user", class: "wrap", cell: (row) => plain(row.user) },
    { title: "Client id", sort: "client_id", class: "wrap", cell: (row) => plain(row.client_id) },
    { title: "IP address", cell: (row) => plain(row.ip) },
    { title: "Quota", sort: "key", cell: (row) => code(row.key) },
    { title: "Limit", number: true, cell: (row) => plain(row.value) },
  ];
  return {
    label: "Quotas",
    load: (query, signal) => get(["quotas"], {}, signal),
    view: ({ items }) => listing({
      label: "Quotas",
      columns,
      ...pageOf(items, (row) => Object.values(row).join(" ")),
      empty: emptyState("No quotas", ["Set one with ", code("weir quota set"), "."]),
    }),
  };
}
