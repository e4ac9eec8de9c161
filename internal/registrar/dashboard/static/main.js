// Fills the header, and shows the page that the address names. Links between pages are ordinary ones, so the browser
// takes care of Back, Reload and the focus.

import { address, get, post, root } from './api.js';
import { byId, el, name, patch, write } from './dom.js';
import { me, start } from './live.js';
import { link } from './parts.js';
import { keepScroll } from './scroll.js';
import { clean } from './text.js';

const [first, id] = location.pathname.slice(root.pathname.length).split('/');
const section = first === 'nodes' ? 'machines' : first; // Both addresses show the same page.
const query = Object.fromEntries(new URLSearchParams(location.search));

// pageName returns the name of the module in pages/.
function pageName() {
  if (id) return { runs: 'run', batches: 'batch', explain: 'explain' }[section];
  const one = query.name && { pools: 'pool', machines: 'machine' }[section];
  return one || section || 'overview';
}

function showHeader() {
  write(byId('registrar'), clean(me.registrar));
  const pages = {
    '': 'Overview', runs: 'Runs', failures: 'Failures', batches: 'Batches', schedules: 'Schedules',
    ...(me.cluster && { pools: 'Pools', machines: 'Machines' }),
  };
  patch(byId('menu'), Object.entries(pages).map(([path, title]) => el('a', { href: address(path), ariaCurrent: path === section ? 'page' : undefined }, title)));
  const logOut = () => post('logout').catch(() => {}).then(() => location.assign(address('login')));
  if (me.login) patch(byId('user'), name(me.owner), el('button', { type: 'button', className: 'link', onclick: logOut }, 'Log out'));
}

byId('find').addEventListener('submit', async (event) => {
  event.preventDefault();
  const text = event.target.elements[0].value.trim();
  const isKnownId = /^[0-9a-f-]{8,36}$/i.test(text) && (await get(`dashboard/explain/${text}`).then(() => true, () => false));
  location.assign(isKnownId ? address(`explain/${text}`) : address('runs', { q: text }));
});

keepScroll();
const [page] = await Promise.all([import(`./pages/${pageName()}.js`), start()]);
showHeader();
if (me.cluster || !['pools', 'machines', 'actors'].includes(section)) {
  page.show(byId('page'), query, id);
} else {
  byId('page').append(el('h1', {}, 'Not allowed'), el('p', {}, 'This page needs a token with the scope observe. Yours shows ', link('runs', {}, 'your own runs'), '.'));
}
