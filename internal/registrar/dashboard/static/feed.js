// The feed tells a page what happens in the cluster. It polls and holds no connection between answers, because a
// browser allows only six connections to one host, for all tabs together.

import { get } from './api.js';

const busyPause = 250; // Milliseconds between two requests while things happen.
const idlePause = 1000; // The same while nothing happens, or the registrar does not answer.
const pauseFactor = 10; // A registrar that is slow to answer is asked less often.
const silence = 6000; // Milliseconds after which the registrar counts as lost.
const start = 'start'; // The cursor of a page that knows nothing.

// follow calls hear.hello, hear.health, hear.actors and hear.happened with each message of that type, until signal
// aborts. If the registrar does not answer, it calls hear.lost, and the next message is hello. It asks nothing while
// the tab is hidden.
export async function follow(hear, signal = new AbortController().signal) {
  let after = start;
  while (!signal.aborted) {
    if (document.hidden) {
      await firstOf(signal);
      continue;
    }
    const asked = performance.now();
    const answer = await get('dashboard/stream', { after }, AbortSignal.any([signal, AbortSignal.timeout(silence)])).catch(() => {});
    const took = performance.now() - asked;
    const messages = answer?.messages ?? [{ type: 'lost' }];
    after = answer?.cursor ?? start;
    for (const { type, data } of messages) {
      try {
        if (!signal.aborted) hear[type]?.(data);
      } catch (error) {
        reportError(error); // One message that the page cannot show must not end the feed.
      }
    }
    const isBusy = messages.some((m) => m.type === 'happened');
    await firstOf(signal, isBusy ? Math.min(Math.max(busyPause, pauseFactor * took), idlePause) : idlePause);
  }
}

// firstOf waits until signal aborts, the tab is shown or hidden, or pause is over, if there is one.
function firstOf(signal, pause) {
  return new Promise((resolve) => {
    const timer = pause && setTimeout(wake, pause);
    function wake() {
      clearTimeout(timer);
      signal.removeEventListener('abort', wake);
      document.removeEventListener('visibilitychange', wake);
      resolve();
    }
    signal.addEventListener('abort', wake);
    document.addEventListener('visibilitychange', wake);
    if (signal.aborted) wake();
  });
}
