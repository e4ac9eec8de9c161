// Small parts that several pages have.

import { address } from './api.js';
import { byId, el, name, write } from './dom.js';
import { me, since } from './live.js';
import { clean, cleanLines, date, lasting, sentence } from './text.js';

// link returns a link to a page.
export const link = (path, query, ...children) => el('a', { href: address(path, query) }, children);

// machineLink links to the page of a machine or a node, if the user may see that.
export const machineLink = (text) => (me.cluster ? link('machines', { name: text }, name(text)) : name(text));

export const button = (text, onclick, className = 'button') => el('button', { type: 'button', className, onclick }, text);

// heading returns the first line of a page, and names its tab. tools go to the end of the line.
export function heading(title, badges, ...tools) {
  document.title = `${clean(title)} · Tandem`;
  return el('div', { className: 'heading', data: { key: 'heading' } },
    el('h1', {}, el('bdi', {}, clean(title))), badges, el('div', { className: 'tools' }, tools));
}

// card returns a section. tools follow its title.
export function card(id, title, tools, ...children) {
  return el('section', { id, 'aria-labelledby': `${id}-title`, data: { key: id } },
    el('div', { className: 'head' }, el('h2', { id: `${id}-title` }, title), tools), children);
}

// choices returns links to variants of a page. options maps each value of the parameter key to its text.
export function choices(id, label, path, query, key, options) {
  return el('nav', { id, className: 'choices', ariaLabel: label, data: { key: id } }, Object.entries(options).map(([value, text]) =>
    el('a', { href: address(path, { ...query, after: '', [key]: value }), ariaCurrent: value === (query[key] ?? '') ? 'true' : undefined }, text)));
}

// spans are the times by which lists filter.
export const spans = { '': 'Any time', '1h': 'Hour', '24h': 'Day', '168h': 'Week' };

export const note = (...children) => el('p', { className: 'note' }, children);

// warning returns a message that something may be wrong or missing, or nothing if why is empty.
export const warning = (why, text = '') => why && el('p', { className: 'warning' }, text, sentence(why));

// silence warns that a node does not answer. text says what follows from that, and at when its runs will be settled.
export function silence(node, text, at) {
  return el('p', { className: 'warning' }, 'Node ', el('bdi', {}, clean(node.name)), ` does not answer. ${text}. `,
    at && ['This will be settled by ', time(at), '. '],
    'If that machine is off, an admin settles it now with ', el('code', {}, `tandem evict --dead ${node.uuid} --reason gone`));
}

// facts returns a list of the members of an object that have a value.
export function facts(values) {
  return el('dl', { className: 'facts' },
    Object.entries(values).map(([what, value]) => value && el('div', { data: { key: what } }, el('dt', {}, what), el('dd', {}, value))));
}

// figures returns large numbers with their names. Each is [id, number, name], and may have the path and the query of a page.
export function figures(...all) {
  return el('ul', { className: 'figures', data: { key: 'figures' } }, all.filter(Boolean).map(([id, value, what, path, query]) => {
    const parts = [el('strong', { id }, value), ' ', what];
    return el('li', {}, path ? link(path, query, parts) : parts);
  }));
}

// table returns a table. columns maps the class of each column to its title. row returns the key of an item and then
// its cells.
export function table(columns, items, row) {
  const classes = Object.keys(columns);
  const cells = ([key, ...contents]) => el('tr', { data: { key } }, classes.map((className, i) => el('td', { className }, contents[i])));
  return el('table', { data: { key: 'table' } },
    el('thead', {}, el('tr', {}, classes.map((className) => el('th', { scope: 'col', className }, columns[className])))),
    el('tbody', {}, items.map((item) => cells(row(item)))));
}

// block returns a text of any length, which the keyboard can scroll.
export const block = (text, label) => el('pre', { tabIndex: 0, role: 'group', ariaLabel: label }, cleanLines(text));

// ago returns how long ago a time was, and time the time itself.
export const ago = (at) => el('time', { dateTime: at, title: date(at) }, `${lasting(since(at))} ago`);
export const time = (at) => at && el('time', { dateTime: at }, date(at));

let timer;

// announce shows the outcome of an action for a while.
export function announce(text) {
  write(byId('outcome'), clean(text));
  clearTimeout(timer);
  timer = setTimeout(() => write(byId('outcome'), ''), 10_000);
}

// copyLink returns a button that copies the address of the page.
export const copyLink = () => button('Copy link', async () => announce((await copy(location.href)) ? 'The link is copied.' : `Copy this link: ${location.href}`));

async function copy(text) {
  if (navigator.clipboard) return navigator.clipboard.writeText(text).then(() => true, () => false);
  // Browsers have no clipboard object for a page from another host without TLS.
  document.addEventListener('copy', (event) => {
    event.clipboardData.setData('text/plain', text);
    event.preventDefault();
  }, { once: true });
  return document.execCommand('copy');
}
