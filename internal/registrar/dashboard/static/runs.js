// The list of runs, and the dialog with the output of one.

import { byId, clean, count, el, lasting, name, set, sync, who, write } from './dom.js';

const pageSize = 50; // How many runs the list has at first, and how many it adds on request.
const maxRuns = 1000; // The most runs in the list. A filter by text searches so many.
const refresh = 1000; // Milliseconds between two requests for output.
const typing = 200; // Milliseconds between a keystroke in the filter and its request.

const isActive = (run) => ['queued', 'running', 'unknown'].includes(run.state);

// verdict says how a run has ended, or else its state.
function verdict(run) {
  const names = { ok: 'ended well', error: 'failed', deadline: 'timed out', canceled: `canceled by ${who(run.canceller)}` };
  const state = names[run.state] ?? clean(run.state);
  return run.reason ? `${state}: ${clean(run.reason.replaceAll('\n', ' '))}` : state;
}

// target names what a run runs. A program's usual endpoint is left out.
function target(run) {
  const endpoint = run.endpoint.replace(/:exec$/, '');
  return who(run.actor) + (['run', run.actor.name].includes(endpoint) ? '' : `/${clean(endpoint)}`);
}

// duration says for how long a worker has had the run, if that is known.
function duration(run, now) {
  const ms = (isActive(run) ? now : Date.parse(run.ended)) - Date.parse(run.begun ?? run.since);
  if (['queued', 'lost', 'unknown'].includes(run.state) || Number.isNaN(ms)) return '–';
  if (ms < 1000) return `${Math.max(0, Math.round(ms))} ms`;
  const s = Math.floor(ms / 1000);
  if (s < 60) return `${s} s`;
  return s < 3600 ? `${Math.floor(s / 60)} min ${s % 60} s` : `${Math.floor(s / 3600)} h ${Math.floor(s / 60) % 60} min`;
}

// parseFilter splits the text of the filter. The registrar selects by label:, by: and batch:, in all of its history.
// The page looks for the other words itself.
function parseFilter(text) {
  const [query, words] = [{}, []];
  for (const [, key, quoted, word] of text.matchAll(/(?:(label|by|batch):)?(?:"([^"]*)"?|(\S+))/g)) {
    if (key) query[key] = quoted ?? word;
    else words.push((quoted ?? word).toLowerCase());
  }
  return { query, words };
}

function hasWords(run, words) {
  const text = [run.id, run.by, target(run), run.summary, run.label, run.batch, verdict(run)].join(' ').toLowerCase();
  return words.every((word) => text.includes(word));
}

// plain returns output without colors. Of a line that was redrawn, it keeps the last version.
function plain(output) {
  const lines = output.replace(/\x1b\[[0-9;?]*[A-Za-z]/g, '').split('\n');
  return lines.map((line) => (line.split('\r').findLast(Boolean) ?? '').split('\t').map(clean).join('\t')).join('\n');
}

// A Refusal is an error that the registrar has sent.
class Refusal extends Error {}

async function get(path) {
  const answer = await fetch(path, { signal: AbortSignal.timeout(10_000) });
  const body = await answer.json();
  if (!answer.ok) throw new Refusal([body.detail, ...(body.errors ?? []).map((e) => e.message)].join(': '));
  return body;
}

export class Runs {
  // canCancel says whether the user can cancel anything, cancel opens the dialog for that, and now returns the time.
  constructor(canCancel, cancel, now) {
    this.runs = [];
    this.limit = pageSize;
    this.canCancel = canCancel;
    this.now = now;
    this.dialog = byId('run');
    byId('run-cancel').addEventListener('click', () => {
      this.dialog.close();
      cancel(this.shown.actor, this.shown);
    });
    const askFor = (limit, delay) => {
      this.limit = limit;
      clearTimeout(this.timer);
      this.timer = setTimeout(() => this.ask().then(() => this.draw()), delay);
    };
    byId('run-states').addEventListener('change', () => askFor(pageSize, 0));
    byId('run-filter').addEventListener('input', () => askFor(pageSize, typing));
    byId('more-runs').addEventListener('click', () => askFor(Math.min(2 * this.limit, maxRuns), 0));
  }

  // ask requests the list. Runs that a worker has come first, however old they are.
  async ask() {
    const asking = (this.asking = {});
    const state = byId('run-states').querySelector(':checked').value;
    const { query, words } = parseFilter(byId('run-filter').value);
    const limit = words.length > 0 ? maxRuns : this.limit;
    const list = (state) => get(`/v1/runs?${new URLSearchParams({ ...query, ...(state && { state }), limit })}`);
    let [runs, more, note] = [[], false, ''];
    try {
      const newest = await list(state);
      const running = newest.more && !state ? await list('running,unknown') : newest;
      const first = running.runs.filter((r) => isActive(r) && r.state !== 'queued');
      const found = [...new Map([...first, ...newest.runs].map((r) => [r.id, r])).values()].filter((r) => hasWords(r, words));
      runs = words.length > 0 ? found.slice(0, this.limit) : found;
      more = words.length > 0 ? runs.length < found.length : newest.more && limit < maxRuns;
      const total = count(found.length, 'run');
      if (!newest.more) note = total;
      else note = words.length > 0 ? `${total} among the newest ${count(limit, 'run')}` : `The newest ${total}`;
      if (newest.doubt) note += `. Some may be missing: ${clean(newest.doubt)}`;
    } catch (error) {
      if (!(error instanceof Refusal)) return; // The page shows that the registrar does not answer.
      note = clean(error.message);
    }
    if (this.asking === asking) Object.assign(this, { runs, more, note });
  }

  draw() {
    const now = this.now();
    if (this.runs.length > 0) byId('runs').hidden = false; // It stays, so that a filter without a match can be changed.
    byId('no-runs').hidden = this.runs.length > 0;
    byId('more-runs').hidden = !this.more;
    write(byId('runs-note'), this.note ?? '');
    // A queued run learns its actor when it begins, so its row is then made anew.
    sync(byId('run-list'), this.runs, (r) => `${r.id} ${target(r)} ${r.summary}`, (r) => {
      const command = el('span', { className: 'command' }, r.label ? name(r.label, { className: 'label' }) : null,
        el('span', { className: 'note' }, name(r.by), ' started '), name(target(r), { className: 'actor' }), ' ',
        name(r.summary, { className: 'arguments' }));
      const button = el('button', { type: 'button', data: { run: r.id } }, el('code', { textContent: r.id.slice(-8) }),
        command, el('span', { className: 'outcome' }), el('span'), el('span', { className: 'note' }));
      button.addEventListener('click', () => this.show(this.runs.find((run) => run.id === r.id) ?? r));
      return el('li', {}, button);
    }, (item, r) => {
      const [, , outcome, took, age] = item.firstChild.children;
      set(outcome, { 'data-state': r.state, title: verdict(r) });
      write(outcome, verdict(r));
      write(took, duration(r, now));
      write(age, `${lasting(now - Date.parse(r.since))} ago`);
    });
  }

  show(run) {
    this.summary = run.summary;
    write(byId('run-title'), `Run ${run.id.slice(-8)}: ${target(run)}, started by ${clean(run.by)}`);
    this.update(run, '', 'Looking…');
    this.dialog.showModal();
    this.follow(run, (this.opening = {}));
  }

  // follow shows the output of run, again and again, until its end or that of this opening of the dialog.
  async follow(run, opening) {
    const isShown = () => this.dialog.open && this.opening === opening;
    if (!isShown()) return;
    const answer = await get(`/v1/runs/${run.id}/output`).catch((error) => ({ run: this.runs.find((r) => r.id === run.id) ?? run, error }));
    if (!isShown()) return;
    if (answer.error) this.update(answer.run, '', `The output cannot be shown: ${clean(answer.error.message)}.`);
    else this.update(answer.run, plain(answer.output), answer.run.kept ? 'There is no output.' : 'The output is not available.');
    if (isActive(answer.run)) setTimeout(() => this.follow(answer.run, opening), refresh);
  }

  // update shows run with its output or, if there is none, a note.
  update(run, output, note) {
    this.shown = run;
    write(byId('run-state'), verdict(run));
    const time = (text) => text && new Date(text).toLocaleString();
    const facts = {
      Arguments: this.summary, Label: run.label, Batch: run.batch, Started: time(run.since), Ended: time(run.ended),
      Duration: duration(run, this.now()), 'Exit status': run.exit_status, Id: run.id,
    };
    sync(byId('run-facts'), Object.entries(facts).filter(([, value]) => value !== undefined), ([key]) => key,
      ([key]) => el('div', {}, el('dt', { textContent: key }), el('dd')), (row, [, value]) => write(row.lastChild, clean(value)));
    write(byId('run-note'), output ? '' : note);
    byId('run-cancel').hidden = !isActive(run) || !this.canCancel();
    const box = byId('run-output');
    const atEnd = box.scrollHeight - box.scrollTop - box.clientHeight < 4;
    box.hidden = !output;
    write(box, output);
    if (atEnd) box.scrollTop = box.scrollHeight;
  }
}
