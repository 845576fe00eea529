// Describes elements with h() and brings the document in line with render().
//
// A child that is not an element becomes a text node, so data can never turn into markup. render() changes only what differs,
// which keeps focus, selection, scroll position and half-typed input across a refresh. It shows invisible characters as escapes,
// except in the content of form controls.

import { visible } from "./visible.js";

const TEXT_ATTRIBUTES = ["title", "aria-label", "placeholder"];
const SVG = document.querySelector("svg").namespaceURI;
const rendered = new WeakMap(); // element -> the attributes it was last given

const present = (value) => value !== null && value !== undefined && value !== false;

/**
 * h("td.number", { title }, ...children). The attributes are optional. `on…` attributes are event handlers, and `key` identifies
 * an element among its siblings. Children may be nested in arrays; null, undefined and false are left out.
 */
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split(".");
  const attributes = children[0]?.constructor === Object ? children.shift() : {};
  const names = [...classes, attributes.class].filter(Boolean).join(" ");
  return new Description(tag, { ...attributes, class: names || null }, children);
}

class Description {
  constructor(tag, attributes, children) {
    this.tag = tag;
    this.attributes = attributes;
    this.children = children;
  }
}

export function render(parent, ...children) {
  const wanted = children.flat(Infinity).filter(present);
  const unused = groupByIdentity(parent.childNodes);
  const nodes = wanted.map((child) => unused.get(identityOf(child))?.shift() ?? create(child, parent));
  for (const node of [...unused.values()].flat()) node.remove();

  let next = parent.firstChild;
  nodes.forEach((node, index) => {
    update(node, wanted[index], parent);
    if (node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
  });
}

const identify = (tag, attributes) => `${tag} ${attributes?.key ?? attributes?.class?.split(" ")[0] ?? ""}`;
const identityOf = (child) => (child instanceof Description ? identify(child.tag, child.attributes) : identify("#text"));

function groupByIdentity(nodes) {
  const groups = new Map();
  for (const node of nodes) {
    const identity = identify(node.localName ?? "#text", rendered.get(node));
    if (!groups.has(identity)) groups.set(identity, []);
    groups.get(identity).push(node);
  }
  return groups;
}

function create(child, parent) {
  if (!(child instanceof Description)) return document.createTextNode("");
  return document.createElementNS(child.tag === "svg" ? SVG : parent.namespaceURI, child.tag);
}

function update(node, child, parent) {
  if (!(child instanceof Description)) {
    const text = parent.localName === "textarea" ? String(child) : visible(String(child));
    if (node.data !== text) node.data = text;
    return;
  }
  const before = rendered.get(node) ?? {};
  for (const name of Object.keys({ ...before, ...child.attributes })) {
    if (name !== "key" && child.attributes[name] !== before[name]) setAttribute(node, name, child.attributes[name]);
  }
  rendered.set(node, child.attributes);
  render(node, child.children);
}

function setAttribute(node, name, value) {
  if (name.startsWith("on")) node[name] = value || null;
  else if (name.startsWith("aria-") && typeof value === "boolean") node.setAttribute(name, value);
  else if (present(value) && TEXT_ATTRIBUTES.includes(name)) node.setAttribute(name, visible(String(value)));
  else if (present(value)) node.setAttribute(name, value === true ? "" : value);
  else node.removeAttribute(name);

  // Once the user has touched a control, it ignores these attributes. Follow the new state unless the user is typing.
  if (name === "value" && node.localName === "input" && node !== document.activeElement) node.value = value ?? "";
  if (name === "selected" || name === "checked") node[name] = Boolean(value);
}
