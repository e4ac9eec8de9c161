import assert from 'node:assert/strict';
import { test } from 'node:test';

import { manner, Story } from '../static/story.js';

const actor = (name, node) => ({ name, uuid: name, node: { name: node, uuid: node } });
const [pool, client] = [actor('pool', 'a'), actor('client', 'b')];
const time = new Date(100_000).toISOString();
const event = (kind, context, more) => ({ kind, context, time, endpoint: 'work', actor: pool, peer: client, ...more });
const opened = (context) => event('context_opened', context);
const ended = (context, outcome, more) => event('context_ended', context, { outcome, ...more });
const canceled = (reason) => ended('c', 'canceled', { wave: 'w', canceller: client, reason });
const runEnded = (outcome) => event('run_ended', undefined, { actor: client, peer: pool, outcome });
const nothingRuns = { total: 0, contexts: [] };
const manners = (story) => story.since(0, 500).tasks.map(manner);

function storyOf(...events) {
  const story = new Story();
  for (const e of events) story.add(e);
  return story;
}

for (const [what, events, want] of [
  ['a failed call, which has no opening', [ended('c', 'error')], ['failed']],
  ['an opening that comes after its end', [ended('c', 'error'), opened('c')], ['failed']],
  ['an end that comes twice', [opened('c'), ended('c', 'ok'), ended('c', 'ok')], ['ok']],
  ['a result that its opener has lost', [ended('c', 'ok'), ended('c', 'lost', { opener: true, actor: client, peer: pool })], ['failed']],
  ['a refusal', [opened('c'), ended('c', 'refused')], []],
  ['a cancel', [canceled('wrong input')], ['canceled']],
  ['a plain close', [canceled('requested')], ['unknown']],
  ['a timeout', [canceled('context deadline exceeded')], ['failed']],
  ['a timeout of a run', [canceled('not done within 1s')], ['failed']],
  ['a timeout without a worker', [event('cancel_reached', undefined, { actor: client, wave: 'w', reason: 'context deadline exceeded' })], ['failed']],
  ['a failed run without a context', [runEnded('lost')], ['failed']],
  ['a failed run and its context', [ended('c', 'error'), runEnded('error')], ['failed']],
  ['a failed run whose context has ended well', [ended('c', 'ok'), runEnded('error')], ['failed']],
  ['the same in the other order', [runEnded('error'), ended('c', 'ok')], ['failed']],
]) {
  test(what, () => assert.deepEqual(manners(storyOf(...events)), want));
}

test('a call begins as long before its end as it took', () => {
  assert.equal(storyOf(ended('c', 'error', { took_ms: 5000 })).tasks.get('c').begin, 95_000);
});

test('the end of a task that has vanished is unknown until an event comes', () => {
  for (const vanish of [(s) => s.count(nothingRuns, 200_000), (s) => s.bury(new Set(['b']), 200_000)]) {
    const story = storyOf(opened('c'));
    vanish(story);
    assert.deepEqual(manners(story), ['unknown']);
    story.add(ended('c', 'error'));
    assert.deepEqual(manners(story), ['failed']);
  }
});

test('a task that was thought lost runs again if its node lists it', () => {
  const story = storyOf(opened('c'));
  story.bury(new Set(['a']), 200_000);
  assert.deepEqual(manners(story), ['failed']);
  story.count({ total: 1, contexts: [{ context: 'c' }] }, 300_000);
  assert.deepEqual(manners(story), ['running']);
});

test('work that succeeds displaces no failure', () => {
  const story = storyOf(ended('c', 'error'), ...Array.from({ length: 3000 }, (_, i) => ended(`c${i}`, 'ok')));
  const { tasks, note } = story.since(0, 500);
  assert.deepEqual([tasks.length, tasks[0].id, note], [500, 'c', 'some events are left out']);
});

test('each failure is drawn or counted', () => {
  const story = storyOf(...Array.from({ length: 2100 }, (_, i) => ended(`c${i}`, 'error')));
  story.omit({ left: 9, failed: 7, until: time }, 100_000);
  assert.equal(story.since(0, 500).note, '1,607 failed calls are left out');
  assert.equal(story.since(0, 500, () => false).note, '2,107 failed calls are left out');
  assert.deepEqual(story.since(100_001, 500), { tasks: [], note: '' });
});
