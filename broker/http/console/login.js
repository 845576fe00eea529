// The login form: a user name and password, or an OAuth token.

import { post, session } from "./api.js";
import { h } from "./dom.js";
import { redraw } from "./screen.js";
import { field, input, notice, segmented } from "./widgets.js";

const METHODS = { password: "Password", token: "Token" };

export function loginScreen(onLogin) {
  const methods = session.login_methods.map((name) => METHODS[name]).filter(Boolean);
  const state = { method: methods[0], error: null, busy: false };
  const update = (changes) => {
    Object.assign(state, changes);
    redraw();
  };

  function onsubmit(event) {
    event.preventDefault();
    if (state.busy) return;
    update({ busy: true, error: null });
    post(["session"], Object.fromEntries(new FormData(event.target))).then(onLogin, (error) => update({ busy: false, error }));
  }

  const controls = () => [
    methods.length > 1 && h("div", segmented("Log in with", methods, state.method, (method) => update({ method, error: null }))),
    state.method === METHODS.token
      ? field("Access token", input("token", { type: "password", required: true }))
      : [field("User name", input("user", { autocomplete: "username", autofocus: true, required: true })),
        field("Password", input("password", { type: "password", autocomplete: "current-password", required: true }))],
    state.error && h("div.outcome", { role: "alert" }, notice("bad", state.error.message)),
    h("button.button.primary", { "aria-disabled": state.busy }, "Log in"),
  ];

  return {
    title: "Log in",
    header: () => null,
    load: async () => null,
    interval: () => Infinity,
    view: () => h("form.login.card", { onsubmit },
      h("img", { src: "icon.svg", alt: "", width: 40, height: 40 }),
      h("div", h("h1", "Log in to Weir"), h("p.muted", "Use the same account as your Kafka clients.")),
      methods.length > 0 ? controls() : notice("info", "This listener needs a client certificate. Install one in your browser and reload the page.")),
  };
}
