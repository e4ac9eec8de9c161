import assert from 'node:assert/strict';
import { test } from 'node:test';

import { Story } from '../static/story.js';

const actor = (name) => ({ name, uuid: name, node: { name: 'a', uuid: 'a' } });
const [pool, client] = [actor('pool'), actor('client')];
const reached = (wave, at, reason) => ({ kind: 'cancel_reached', context: wave, wave, hop: 1, time: new Date(at).toISOString(), actor: pool, peer: client, canceller: client, reason });

function reasonsOf(...events) {
  const story = new Story();
  for (const e of events) story.add(e);
  return story.stops().map((stop) => stop.reason);
}

test('a plain close is no cancel', () => assert.deepEqual(reasonsOf(reached('w', 0, 'requested')), []));

test('cancels at the same time for the same reason are one', () => {
  assert.deepEqual(reasonsOf(reached('a', 0, 'late'), reached('b', 500, 'late'), reached('c', 600, 'wrong'), reached('d', 9000, 'late')), ['late', 'wrong', 'late']);
});

test('a page that stays open keeps only the newest cancels', () => {
  const reasons = reasonsOf(...Array.from({ length: 3000 }, (_, i) => reached(`w${i}`, i, `why ${i}`)));
  assert.deepEqual([reasons.length, reasons[0]], [400, 'why 2999']);
});
