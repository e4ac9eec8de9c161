// The list of runs, and the dialog with the output of one.

import { byId, clean, count, el, lasting, name, set, sync, who, write } from './dom.js';

const maxRuns = 50; // Of those that run, and of the newest.
const refresh = 1000; // Milliseconds between two requests for output.

const isActive = (run) => run.state === 'running' || run.state === 'unknown';

// verdict says how a run has ended, or else its state.
function verdict(run) {
  const state = { ok: 'ended well', error: 'failed', canceled: `canceled by ${who(run.canceller)}` }[run.state] ?? clean(run.state);
  return run.reason ? `${state}: ${clean(run.reason.replaceAll('\n', ' '))}` : state;
}

// plain returns output without colors. Of a line that was redrawn, it keeps the last version.
function plain(output) {
  const lines = output.replace(/\x1b\[[0-9;?]*[A-Za-z]/g, '').split('\n');
  return lines.map((line) => (line.split('\r').findLast(Boolean) ?? '').split('\t').map(clean).join('\t')).join('\n');
}

async function get(path) {
  const answer = await fetch(path, { signal: AbortSignal.timeout(10_000) });
  const body = await answer.json();
  if (!answer.ok) throw new Error(body.detail);
  return body;
}

export class Runs {
  // canCancel says whether the user can cancel anything, and cancel opens the dialog for that.
  constructor(canCancel, cancel) {
    this.runs = [];
    this.canCancel = canCancel;
    this.dialog = byId('run');
    byId('run-cancel').addEventListener('click', () => {
      this.dialog.close();
      cancel(this.shown.actor, this.shown);
    });
  }

  // ask requests the list. Runs that go on come first, however old they are.
  async ask() {
    const newest = await get(`/v1/runs?limit=${maxRuns}`);
    const active = newest.more ? await get(`/v1/runs?limit=${maxRuns}&active=true`) : newest;
    this.runs = [...active.runs.filter(isActive), ...newest.runs.filter((r) => !isActive(r))];
    this.more = newest.more;
  }

  draw(now) {
    byId('runs').hidden = this.runs.length === 0;
    write(byId('runs-note'), this.more ? 'The newest. node runs lists all.' : count(this.runs.length, 'run'));
    sync(byId('run-list'), this.runs, (r) => r.id, (r) => {
      const button = el('button', { type: 'button', data: { run: r.id } },
        el('code', { textContent: r.id.slice(-8) }), el('span', {}, name(r.by, { className: 'by' }), ' started ', name(who(r.actor))),
        el('span', { className: 'outcome' }), el('span', { className: 'note' }));
      button.addEventListener('click', () => this.show(this.runs.find((run) => run.id === r.id) ?? r));
      return el('li', {}, button);
    }, (item, r) => {
      const [, , outcome, age] = item.firstChild.children;
      set(outcome, { 'data-state': r.state });
      write(outcome, verdict(r));
      write(age, `${lasting(now - Date.parse(r.since))} ago`);
    });
  }

  show(run) {
    write(byId('run-title'), `Run ${run.id.slice(-8)}: ${clean(run.endpoint)} of ${who(run.actor)}, started by ${clean(run.by)}`);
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
    write(byId('run-note'), output ? '' : note);
    byId('run-cancel').hidden = !isActive(run) || !this.canCancel();
    const box = byId('run-output');
    const atEnd = box.scrollHeight - box.scrollTop - box.clientHeight < 4;
    box.hidden = !output;
    write(box, output);
    if (atEnd) box.scrollTop = box.scrollHeight;
  }
}
