// The log of a run. It follows the run, and can be searched and saved.

import { address, get, Refusal } from './api.js';
import { el, patch } from './dom.js';
import { poll, problem } from './live.js';
import { button, card, note, warning } from './parts.js';
import { cleanLines, count, number } from './text.js';

const maxChars = 8 << 20; // How much the page keeps. It drops the oldest lines.
const maxLine = 64 << 10; // A longer line is split.
const maxMatches = 1000;
const blockLines = 200; // The browser lays out only the blocks that are visible.
const typing = 250; // Milliseconds between a keystroke and its search.

// versions returns each version of a line that a program has redrawn, without colors.
function versions(line) {
  // eslint-disable-next-line no-control-regex
  return line.replace(/\x1b(\[[0-?]*[ -/]*[@-~]|\(B)/g, '').split('\r').filter(Boolean).map(cleanLines);
}

export class Log {
  // attempt is the number of an earlier attempt, or undefined to follow the run.
  constructor(id, attempt) {
    this.attempt = attempt;
    this.path = `dashboard/runs/${id}/log`;
    this.lines = el('div');
    this.last = el('div'); // The line that has no end yet.
    this.box = el('div', { id: 'run-output', className: 'log', tabIndex: 0, role: 'group', ariaLabel: 'Lines of the log', hidden: true }, this.lines, this.last);
    this.notes = el('div', { id: 'log-notes' });
    const search = el('input', { id: 'log-search', type: 'search', placeholder: 'Search the log', ariaLabel: 'Search the log', spellcheck: false, maxLength: 200 });
    search.addEventListener('input', () => {
      clearTimeout(this.timer);
      this.timer = setTimeout(() => this.restart(search.value, search.value ? 0 : undefined), typing);
    });
    const save = el('a', { className: 'button', href: address(`${this.path}.txt`, { attempt }), download: '' }, 'Save');
    this.element = card('log', attempt ? `Log of attempt ${attempt}` : 'Log', el('div', { className: 'tools' }, search, save), this.notes, this.box);
    this.reset('');
    this.refresh = poll((signal) => this.read(signal));
  }

  // reset forgets all lines. after is 0 to read from the start, and undefined for only the end.
  reset(search, after) {
    const pattern = search && new RegExp(`(${search.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')})`, 'i');
    Object.assign(this, { pattern, after, rest: '', chars: 0, lineCount: 0, matches: 0, skipped: false, dropped: false, gone: false });
    this.lines.replaceChildren();
    this.last.replaceChildren();
  }

  restart(search, after) {
    this.reset(search, after);
    this.refresh();
  }

  // read adds what is new, and returns the milliseconds until its next call.
  async read(signal) {
    let answer;
    try {
      answer = await get(this.path, { after: this.after, attempt: this.attempt }, signal);
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      patch(this.notes, problem(error));
      return 3000;
    }
    const isAtEnd = this.box.scrollHeight - this.box.scrollTop - this.box.clientHeight < 24;
    this.after = answer.after ?? 0;
    this.skipped ||= answer.skipped;
    this.gone ||= answer.gone;
    this.add(answer.pieces ?? []);
    this.box.hidden = this.chars === 0 && !this.last.firstChild;
    if (isAtEnd && !this.pattern) this.box.scrollTop = this.box.scrollHeight;
    patch(this.notes, this.describe(answer));
    return answer.more ? 0 : answer.over ? Infinity : 1000;
  }

  add(pieces) {
    let lines = [];
    for (const { kind, text } of pieces) {
      if (kind === 'gap') {
        this.append(this.rest ? [...lines, this.rest] : lines);
        [lines, this.rest, this.gone] = [[], '', true];
        if (!this.pattern) this.lines.append(el('p', { className: 'gap' }, 'This part is no longer kept.'));
        continue;
      }
      for (const line of (this.rest + text).split('\n')) lines.push(line);
      this.rest = lines.pop();
      if (this.rest.length > maxLine) [lines[lines.length], this.rest] = [this.rest, ''];
    }
    this.append(lines);
    const last = this.shown(this.rest);
    this.last.replaceChildren(...(last ? [this.pattern ? this.marked(last, this.lineCount + 1) : last] : []));
    while (this.chars > maxChars && this.lines.children.length > 1) {
      this.chars -= this.lines.firstChild.textContent.length;
      this.lines.firstChild.remove();
      this.dropped = true;
    }
  }

  // shown returns the last version of a line. During a search, it returns the last that matches, or nothing.
  shown(line) {
    return versions(line).findLast((text) => !this.pattern || this.pattern.test(text)) ?? '';
  }

  // append shows whole lines or, during a search, those that match.
  append(raw) {
    const lines = raw.map((line) => this.shown(line));
    const show = (e) => {
      this.lines.append(e);
      this.chars += e.textContent.length;
    };
    if (this.pattern) {
      for (const [i, line] of lines.entries()) {
        if (line && ++this.matches <= maxMatches) show(this.marked(line, this.lineCount + i + 1));
      }
    } else {
      for (let i = 0; i < lines.length; i += blockLines) {
        const some = lines.slice(i, i + blockLines);
        show(el('div', { className: 'lines', style: { '--lines': some.length } }, `${some.join('\n')}\n`));
      }
    }
    this.lineCount += lines.length;
  }

  // marked returns a line with its number, in which the first matches stand out.
  marked(line, n) {
    const parts = line.split(this.pattern, 200);
    const rest = line.slice(parts.join('').length);
    return el('div', { className: 'match' }, el('span', { className: 'note' }, number(n)), el('span', {}, parts.map((part, i) => (i % 2 ? el('mark', {}, part) : part)), rest));
  }

  describe({ more, over, doubt, lacks_end: lacksEnd }) {
    const isEmpty = this.lineCount === 0 && !this.rest;
    if (doubt) return warning(doubt, isEmpty ? 'The log cannot be read now. ' : 'The end of the log may be missing. ');
    const gone = (this.gone || lacksEnd) && [
      warning(this.gone && (isEmpty ? 'The log is no longer kept' : 'A part of the log is no longer kept')),
      warning(lacksEnd && (isEmpty ? 'The work was lost, and no output of it is kept' : 'The end of the log may be missing, because the work was lost')),
    ];
    if (this.pattern) {
      const matches = this.matches + this.last.childElementCount;
      const found = `${count(matches, 'line')} ${matches === 1 ? 'matches' : 'match'}${more ? ' so far' : ''}.`;
      return [gone, el('p', { className: 'note', role: 'status' }, found, (matches > maxMatches || this.dropped) && ' Only some are shown.')];
    }
    if (this.dropped) return [gone, note('The log is too long for this page, which shows its end. Search and Save cover all of it.')];
    if (this.skipped) return [gone, note('This is the end of the log. ', button('Show all of it', () => this.restart('', 0), 'link'))];
    return gone || (this.box.hidden && !more && note(over ? 'It has printed nothing.' : 'It has printed nothing yet.'));
  }
}
