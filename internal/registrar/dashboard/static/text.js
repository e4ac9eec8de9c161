// Formats of names, numbers and times.

// Characters that are invisible, or change the direction of the text around them.
const tricks = /[\p{Cc}\u061c\u200b\u200e\u200f\u2028-\u202e\u2060-\u2069\ufeff\u{e0000}-\u{e007f}]/gu;

// clean returns text on one line. It replaces the characters that readers cannot see.
export const clean = (text) => String(text ?? '').replace(tricks, (c) => (c === '\n' || c === '\t' ? ' ' : '\ufffd'));

// cleanLines is like clean, but keeps lines and tabs.
export const cleanLines = (text) => text.replaceAll('\r\n', '\n').replace(tricks, (c) => (c === '\n' || c === '\t' ? c : '\ufffd'));

// poolName returns the name of a pool as its settings have it. The registry calls a pool with per_key kind:NAME.
export const poolName = (text) => text.replace(/^kind:/, '');

// poolOf returns the name by which the registry knows the pool of an actor.
export const poolOf = (actor) => (actor.startsWith('entity:') ? `kind:${decoded(actor.split(':')[1])}` : actor);

// isTopic reports whether the work of a topic is listed under that name.
export const isTopic = (text) => text.startsWith('topic:');

// actorName returns the name of an actor as commands show it. That of an entity has no escapes.
export function actorName(text) {
  if (!text.startsWith('entity:')) return poolName(text);
  const [start, hash] = text.split('%%'); // A long name is cut, and ends in a hash.
  return decoded(start) + (hash ? '…' : '');
}

// What the endpoints that nodes serve for each other are for. Users may have others with the same prefixes.
const purposes = new Map(Object.entries({
  'mcp:tools': 'list of tools', 'actor:describe': 'list of functions', 'actor:wait': 'wait for its end', 'actor:holder': 'lookup',
  'actor:send': 'messages', 'actor:topic': 'subscription', 'actor:slot': 'wait for a worker', 'actor:endpoints': 'list of functions',
  'pool:backlog': 'wait for a worker', 'pool:watch': 'watch of its workers', 'runs:probe': 'health check',
}));

// endpointName returns an endpoint as users know it: without the suffix that marks a program, or by its purpose.
export const endpointName = (text) => purposes.get(text) ?? text.replace(/:exec$/, '');

// withPlainNames applies actorName to the actors that a message names.
export const withPlainNames = (text) => text.replace(/\bentity:[\w.~%-]+:[\w.~%-]*|\bkind:[^\s@]+(?=@)/g, (actor) => actorName(actor));

// decoded removes the escapes of text. It leaves out a last character that is cut, whose escapes have up to 12 bytes.
function decoded(text) {
  for (let end = text.length; end >= Math.max(0, text.length - 12); end--) {
    try {
      return decodeURIComponent(text.slice(0, end));
    } catch {
      continue;
    }
  }
  return text;
}

// who returns name@node.
export function who(actor) {
  if (!actor) return 'nobody';
  return actor.uuid === actor.node.uuid || !actor.node.name ? clean(actorName(actor.name)) : `${clean(actorName(actor.name))}@${clean(actor.node.name)}`;
}

// short returns the digits of an id that commands print.
export const short = (id) => (/^.{13}-[126]/.test(id) ? id : id.slice(-8)); // These versions end with the address of a machine.

const numbers = new Intl.NumberFormat('en');
export const number = (n) => numbers.format(n ?? 0);
export const count = (n, what) => `${number(n)} ${what}${n === 1 ? '' : /(s|ch)$/.test(what) ? 'es' : 's'}`;

// lasting returns a duration in milliseconds in one unit.
export function lasting(ms) {
  const s = Math.max(0, ms) / 1000;
  if (s < 60) return `${Math.floor(s)} s`;
  if (s < 3600) return `${Math.floor(s / 60)} min`;
  if (s < 86400) return `${Math.floor(s / 3600)} h`;
  return `${Math.floor(s / 86400)} d`;
}

// duration is like lasting, but uses up to two units.
export function duration(ms) {
  if (ms < 1000) return ms < 1 ? '<1 ms' : `${Math.floor(ms)} ms`;
  if (ms < 9950) return `${Number((ms / 1000).toFixed(1))} s`;
  const s = Math.round(ms / 1000);
  if (s < 60) return `${s} s`;
  const [first, second] = s < 3600 ? [`${Math.floor(s / 60)} min`, `${s % 60} s`] : [`${Math.floor(s / 3600)} h`, `${Math.floor(s / 60) % 60} min`];
  return second.startsWith('0') ? first : `${first} ${second}`;
}

// precise returns a short duration with three digits.
export function precise(ms) {
  if (ms >= 10000) return lasting(ms);
  return `${ms >= 100 ? ms.toFixed(0) : ms >= 10 ? ms.toFixed(1) : ms.toFixed(2)} ms`;
}

// bytes returns a size with at most four digits.
export function bytes(n) {
  const unit = Math.min(4, Math.floor(Math.log2(Math.max(n, 1)) / 10));
  const size = n / 1024 ** unit;
  return `${size.toFixed(unit > 0 && size < 10 ? 1 : 0)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][unit]}`;
}

const dates = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'medium' });

// date returns a time in the reader's language and time zone.
export const date = (time) => dates.format(new Date(time));

export const words = (text) => clean(text).replaceAll('_', ' ');

// sentence returns a message of the registrar with a capital letter and a period.
export const sentence = (text) => clean(withPlainNames(text ?? '')).replace(/^[a-z]/, (c) => c.toUpperCase()).replace(/[^.]$/u, '$&.');

// stem replaces the numbers in a name, so that similar names are equal. The registrar does the same.
export const stem = (text) => text.replace(/[0-9]+/g, '#');

const maxDepth = 20; // Deeper values are not indented further.

// indented returns JSON with one member on each line. Numbers keep their digits, which JSON.parse would round.
export function indented(json) {
  let depth = 0;
  const line = (step) => `\n${'  '.repeat(Math.max(0, Math.min((depth += step), maxDepth)))}`;
  return json.replace(/"[^"\\]*(?:\\.[^"\\]*)*"?|\{\s*\}|\[\s*\]|[[\]{},:]|\s+/g, (token) => {
    if (token[0] === '"') return unescaped(token);
    if (token === '{' || token === '[') return token + line(1);
    if (token === '}' || token === ']') return line(-1) + token;
    return token === ',' ? `,${line(0)}` : token === ':' ? ': ' : token.trim();
  });
}

// unescaped returns a string of JSON with only the escapes that it needs.
function unescaped(string) {
  try {
    return JSON.stringify(JSON.parse(string));
  } catch {
    return string; // The registrar has sent only its start.
  }
}
