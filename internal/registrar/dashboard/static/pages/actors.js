// The actors of one name, or the entities of one kind: their work, who calls them, and what has failed.

import { showCallers } from '../callers.js';
import { copyLink, heading, link } from '../parts.js';
import { showRuns } from '../runs.js';
import { poolName, poolOf } from '../text.js';
import { showWork } from './pool.js';

export function show(main, { name = '' }) {
  const title = poolName(poolOf(name));
  main.append(heading(title || 'Actor', undefined, link('machines', { filter: title }, 'Show where it runs'), copyLink()));
  if (name) showWork(main, poolOf(name).replace(/^topic-reader:/, 'topic:'));
  showCallers(main, name);
  if (name) showRuns(main, { pool: title });
}
