// Buttons that change something. If the listener is read-only or the user lacks a right, they are disabled and say why.

import { session } from "./api.js";
import { openForm, toast } from "./dialog.js";
import { h } from "./dom.js";
import { lacking } from "./rights.js";
import { visibleName } from "./visible.js";
import { button, field, iconButton, input, needsText } from "./widgets.js";

/** A button that is only marked as disabled can still be reached by keyboard and touch, and then gives the reason. */
function guard(needs) {
  const lacks = session.can_write ? lacking(needs) : [];
  const reason = session.can_write ? lacks.length > 0 && needsText(lacks) : "This console is read-only.";
  return reason ? { "aria-disabled": true, title: reason, onclick: () => toast(reason, "lock") } : {};
}

/** `needs` lists rights, as rights.js describes them. */
export const action = (label, needs, onclick, attributes = {}) => button(label, onclick, { ...attributes, ...guard(needs) });
export const rowAction = (symbol, label, needs, onclick) => iconButton(symbol, label, onclick, guard(needs));

/** Asks the user to type the name before `submit` runs. `verb` and `done` are such as "Delete" and "Deleted". */
export function confirmByName({ kind, name, consequence, submit, verb = "Delete", done = "Deleted" }) {
  const shown = visibleName(name);
  openForm({
    title: `${verb} ${kind} ${shown}?`,
    action: `${verb} ${kind}`,
    danger: true,
    fields: () => [h("p", consequence, " This cannot be undone."), field(`Type the name of the ${kind} to confirm`, input("name", { required: true }))],
    async submit(values) {
      if (values.name !== name && values.name !== shown) throw new Error("The name does not match.");
      await submit();
      return `${done} ${kind} ${shown}.`;
    },
  });
}
