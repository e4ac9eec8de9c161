import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';

import { follow } from '../static/feed.js';

test('the feed continues at its cursor, starts over after a failure, and pauses in a hidden tab', async () => {
  globalThis.document = Object.assign(new EventTarget(), { hidden: true });
  const answers = [{ cursor: 'one', messages: [{ type: 'hello' }, { type: 'happened' }] }, undefined, { cursor: 'two', messages: [{ type: 'health' }, { type: 'actors' }] }];
  const log = [];
  globalThis.fetch = async (url) => {
    log.push(url.searchParams.get('after'));
    const answer = answers.shift();
    return answer ? Response.json(answer) : new Response('Bad Gateway', { status: 502 });
  };
  const stop = new AbortController();
  const hear = Object.fromEntries(['hello', 'happened', 'actors', 'lost'].map((type) => [type, () => log.push(type)]));
  const following = follow({ ...hear, health: () => stop.abort() }, stop.signal);
  await setImmediate();
  assert.deepEqual(log, []);
  document.hidden = false;
  document.dispatchEvent(new Event('visibilitychange'));
  await following;
  assert.deepEqual(log, ['start', 'hello', 'happened', 'one', 'lost', 'start']);
});
