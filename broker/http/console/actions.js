// Buttons that change something. On a read-only listener they are disabled and say why.

import { session } from "./api.js";
import { openForm } from "./dialog.js";
import { h } from "./dom.js";
import { button, field, iconButton, input } from "./widgets.js";

const ifReadOnly = () => (session.can_write ? {} : { disabled: true, title: "This console is read-only" });

export const action = (label, onclick, attributes) => button(label, onclick, { ...attributes, ...ifReadOnly() });
export const rowAction = (symbol, label, onclick) => iconButton(symbol, label, onclick, ifReadOnly());

/** Asks the user to type the name before `submit` deletes what it names. */
export function confirmDeletion({ kind, name, consequence, submit }) {
  openForm({
    title: `Delete ${kind} ${name}?`,
    action: `Delete ${kind}`,
    danger: true,
    fields: () => [h("p", consequence, " This cannot be undone."), field(`Type the name of the ${kind} to confirm`, input("name", { required: true }))],
    async submit(values) {
      if (values.name !== name) throw new Error("The name does not match.");
      await submit();
      return `Deleted ${kind} ${name}.`;
    },
  });
}
