// Keeps pages up to date. They ask again and again, because a browser allows all of its tabs only six connections to
// one host.

import { get, Refusal, Silence } from './api.js';
import { byId, el, patch, write } from './dom.js';
import { clean, sentence } from './text.js';

const retry = 1000; // Milliseconds until the next attempt after a Silence.

// me is what the registrar says about itself and the user.
export const me = {};

const silent = new Set(); // The sources that get no answer.
let lost; // Since when there are some.
let offset = 0; // Milliseconds by which the registrar's clock is ahead.

// now returns the time by the registrar's clock. It stands still while the registrar does not answer.
export const now = () => (lost ?? Date.now()) + offset;

// since returns the milliseconds since a time.
export const since = (time) => now() - Date.parse(time);

// report notes whether a source gets answers. The page says Live only if all do.
export function report(source, answered) {
  if (answered) silent.delete(source);
  else silent.add(source);
  lost = silent.size > 0 ? (lost ?? Date.now()) : undefined;
  const badge = byId('connection');
  badge.dataset.state = lost ? 'lost' : 'live';
  write(badge, lost ? 'Reconnecting' : 'Live');
  const notice = [me.degraded, ...(me.warnings ?? []).map((text) => `warning: ${text}`)].filter(Boolean).map(sentence).join(' ');
  write(byId('notice'), lost ? `The registrar does not answer. This is what was known at ${new Date(lost).toLocaleTimeString()}.` : notice);
}

// poll calls task again and again while the tab is visible. task gets a signal, and returns the milliseconds until
// its next call, or Infinity. poll returns a function that calls task anew at once.
export function poll(task) {
  let round, timer, isDue;
  async function run() {
    round?.abort();
    clearTimeout(timer);
    isDue = false;
    const { signal } = (round = new AbortController());
    const pause = await task(signal).catch((error) => {
      if (!(error instanceof Silence)) reportError(error); // A page that cannot show an answer is not live either.
    });
    if (signal.aborted) return;
    report(task, pause !== undefined);
    if (pause !== Infinity) timer = setTimeout(() => (document.hidden ? (isDue = true) : run()), pause ?? retry);
  }
  document.addEventListener('visibilitychange', () => isDue && run());
  run();
  return run;
}

// start resolves when me is known, and keeps it up to date.
export function start() {
  return new Promise((resolve) => {
    poll(async (signal) => {
      try {
        Object.assign(me, { degraded: '', warnings: [] }, await get('dashboard/me', {}, signal));
        offset = Date.parse(me.now) - Date.now();
        resolve();
      } catch (error) {
        if (!(error instanceof Refusal)) throw error;
        me.degraded = error.message;
      }
      return 5000;
    });
  });
}

// A Live fills an element with the answer of a route, and keeps it up to date.
export class Live {
  // view returns the children of element for an answer. pause returns the milliseconds until the next request.
  constructor(element, path, query, view, pause = () => 2000) {
    Object.assign(this, { element, query, view, empty: element.cloneNode(true) });
    element.ariaBusy = 'true';
    this.refresh = poll(async (signal) => {
      try {
        this.answer = await get(path, this.query, signal);
        this.refusal = undefined;
      } catch (error) {
        if (!(error instanceof Refusal)) throw error;
        this.refusal = error;
        if (error.status < 500) this.answer = undefined;
      }
      this.draw();
      if (this.refusal) return 3000;
      return pause(this.answer);
    });
  }

  draw() {
    this.element.ariaBusy = null;
    const trouble = this.refusal && problem(this.refusal);
    patch(this.element, this.answer ? [trouble, this.view(this.answer)] : [...this.empty.cloneNode(true).children, trouble]);
  }
}

// problem returns the message for an error.
export function problem(error) {
  return el('p', { className: 'problem', role: 'alert', data: { key: 'problem' } },
    sentence(error.message), error.hint && el('span', { className: 'note' }, ' ', clean(error.hint)));
}
