// Functions that make elements, and bring them up to date. Text is never read as markup.

import { clean } from './text.js';

export const byId = (id) => document.getElementById(id);

// present returns the children that are elements or text. It flattens arrays, so that conditions and lists can be children.
const present = (children) => children.flat(Infinity).filter((child) => child);

// el returns an element with those properties and children. Strings become text.
export function el(tag, props = {}, ...children) {
  const e = document.createElement(tag);
  for (const [name, value] of Object.entries(props)) {
    if (value === undefined) continue;
    if (name === 'data') Object.assign(e.dataset, value);
    else if (name === 'style') for (const [property, v] of Object.entries(value)) e.style.setProperty(property, v);
    else if (name in e) e[name] = value;
    else e.setAttribute(name, value);
  }
  for (const child of present(children)) e.append(child);
  return e;
}

// name returns an element for a name that a stranger chose. It cannot disturb the
// text around it, whatever its direction.
export const name = (text, props = {}) => el('bdi', { ...props, textContent: clean(text), title: clean(text) });

// svg returns an SVG element with those attributes and children.
export function svg(tag, attributes = {}, ...children) {
  const e = document.createElementNS('http://www.w3.org/2000/svg', tag);
  set(e, attributes);
  e.append(...present(children));
  return e;
}

// set sets the attributes that differ.
function set(e, attributes) {
  for (const [name, value] of Object.entries(attributes)) {
    const text = String(value);
    if (e.getAttribute(name) !== text) e.setAttribute(name, text);
  }
}

// write sets the text of an element if it differs.
export function write(e, text) {
  if (e.textContent !== text) e.textContent = text;
}

const keyOf = (node) => node.dataset?.key;

// patch makes the children of parent look like the given ones. It changes only what differs, so that the focus, selected
// text and scroll positions stay. An element with data-key is matched by that, and any other by its position.
export function patch(parent, ...children) {
  const wanted = present(children).map((child) => (typeof child === 'string' ? new Text(child) : child));
  const keys = new Set(wanted.map(keyOf));
  const keyed = new Map();
  for (const old of [...parent.children].filter(keyOf)) {
    if (keys.has(keyOf(old))) keyed.set(keyOf(old), old);
    else old.remove();
  }
  let next = parent.firstChild;
  const drop = () => {
    const old = next;
    next = next.nextSibling;
    old.remove();
  };
  for (const child of wanted) {
    let old = keyed.get(keyOf(child));
    keyed.delete(keyOf(child));
    while (old && next !== old && !keyOf(next)) drop(); // Moving old in front of these would take the focus from it.
    if (!keyOf(child) && next && !keyOf(next) && next.nodeName === child.nodeName) old = next;
    if (old) update(old, child);
    if (old && old === next) next = next.nextSibling;
    else parent.insertBefore(old ?? child, next);
  }
  while (next) drop();
}

// update makes the node old look like wanted.
function update(old, wanted) {
  if (old.nodeType === Node.TEXT_NODE) return write(old, wanted.textContent);
  for (const name of new Set([...old.getAttributeNames(), ...wanted.getAttributeNames()])) {
    const value = wanted.getAttribute(name);
    if (name === 'open' || value === old.getAttribute(name)) continue; // The user opens and closes details.
    if (name === 'style') old.style.cssText = wanted.style.cssText; // The policy of the page forbids the attribute.
    else if (value === null) old.removeAttribute(name);
    else old.setAttribute(name, value);
  }
  old.onclick = wanted.onclick;
  if (old.type === 'checkbox') old.checked = wanted.checked;
  patch(old, [...wanted.childNodes]);
}
