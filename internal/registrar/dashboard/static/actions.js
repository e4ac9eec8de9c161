// What users can do to work. Each function returns a button, or nothing if the user may not do that. It calls done when
// something may have changed.

import { address, get, post, Refusal } from './api.js';
import { checkbox, confirm, describe } from './dialog.js';
import { el } from './dom.js';
import { me } from './live.js';
import { announce, button } from './parts.js';
import { clean, count, number, short, who } from './text.js';

// allows reports whether a right of me covers work that by has started. by is undefined for work of several owners.
const allows = (right, by) => right === 'all' || (right === 'own' && (by === undefined || by.split('/')[0] === me.owner));

export const mayStop = (by) => allows(me.may_stop, by);

// askToCancel asks for a reason, and sends the cancel to path. outcome returns the text for the answer.
function askToCancel({ title, text, submit, path, body, more, outcome, done }) {
  const field = (label, props) => el('label', {}, label, el('input', { ...props, type: 'text' }));
  confirm({
    id: 'cancel', title, text: `${text} Everyone who works with it learns who canceled it and why.`, submit, isDangerous: true,
    fields: [
      field('Reason', { id: 'cancel-reason', required: true, maxLength: 200, autocomplete: 'off' }),
      field(me.owner ? `For whom, if not ${clean(me.owner)}` : 'Your name', { id: 'cancel-by', maxLength: 60, autocomplete: me.owner ? 'off' : 'username' }),
      more,
      checkbox('cancel-kill', 'Kill its processes at once, without time to clean up'),
    ],
    async send(form) {
      const why = { reason: form['cancel-reason'].value, by: form['cancel-by'].value, kill: form['cancel-kill'].checked, all: form['cancel-all']?.checked };
      return outcome(await post(path, { tree: form['cancel-tree']?.checked, chain: form['cancel-chain']?.checked, ...body, ...why }).finally(done));
    },
  });
}

const goOn = ({ go_on: n }) => (n ? ` ${count(n, 'descendant')} ${n === 1 ? 'goes' : 'go'} on, unless you cancel the tree.` : '');
const ended = (answer) => (answer.status === 202 ? 'It is canceled, but has not ended yet.' : 'It is canceled, and has ended.') + goOn(answer);

// cancelJob cancels one run or job. what is the word for it.
export function cancelJob(what, id, by, done) {
  const ask = () => askToCancel({
    title: `Cancel ${what} ${short(id)}?`, text: `Only this ${what} ends, unless you include more.`, submit: `Cancel the ${what}`, path: `dashboard/cancel/${id}`, outcome: ended, done,
    more: [
      checkbox('cancel-tree', 'Include its tree: all runs that it has started, and theirs'),
      what === 'run' && checkbox('cancel-chain', 'Include its chain: all steps before and after it, with their trees'),
    ],
  });
  return mayStop(by) && button(`Cancel this ${what}…`, ask, 'button danger');
}

// cancelTree cancels a run or job with all of its descendants.
export function cancelTree(id, done, by) {
  const ask = () => askToCancel({
    title: `Cancel the tree of ${short(id)}?`, text: 'All of its runs end, also those that this page leaves out, and it takes no new run.', submit: 'Cancel the tree',
    path: `dashboard/cancel/${encodeURIComponent(id)}`, body: { tree: true }, outcome: ended, done,
  });
  return mayStop(by) && button('Cancel this tree…', ask, 'button danger');
}

// cancelActor cancels an actor. If others have its name, it offers to cancel them, too.
export function cancelActor(actor, done) {
  async function ask() {
    const { total } = await get('v1/actors', { name: actor.name, limit: 1 }).catch(() => ({})); // The cancel then fails, too, and says so.
    askToCancel({
      title: `Cancel ${who(actor)}?`, text: 'All of its tasks end.', submit: 'Cancel the actor', path: `dashboard/cancel/${actor.uuid}`, outcome: ended, done,
      more: total > 1 && checkbox('cancel-all', `Cancel all ${number(total)} actors of that name`),
    });
  }
  return me.may_stop === 'all' && button('Cancel this actor…', ask, 'button danger');
}

// cancelRuns cancels a selection of runs.
export function cancelRuns(ids, done) {
  const runs = count(ids.length, 'run');
  function outcome({ canceled, ending, ended, failed }) {
    const parts = [`Canceled ${count(canceled, 'run')}`, ending && `${number(ending)} still ending`, ended && `${number(ended)} had ended before`];
    const text = parts.filter(Boolean).join(', ');
    if (!failed?.length) return `${text}.`;
    throw new Refusal(502, { detail: `${text}. ${count(failed.length, 'run')} may go on, such as ${short(failed[0].id)}: ${failed[0].why}` });
  }
  const ask = () => askToCancel({
    title: `Cancel ${runs}?`, text: 'Only the selected work ends. Runs that it has queued go on.', submit: `Cancel ${runs}`, path: 'dashboard/runs/cancel', body: { ids }, outcome, done,
  });
  return ids.length > 0 && button(`Cancel ${runs}…`, ask, 'button danger');
}

// cancelBatch cancels the runs of a batch that have not ended.
export function cancelBatch(batch, done) {
  const ask = () => askToCancel({
    title: `Cancel the rest of batch ${short(batch.id)}?`, text: `${count(batch.total - batch.done, 'run')} of it will end.`, submit: 'Cancel the rest',
    path: `dashboard/batches/${batch.id}/cancel`, done,
    outcome: (answer) => (answer.ending ? 'The batch is canceled, but some runs have not ended yet.' : `Canceled ${count(answer.canceled, 'run')}.`),
  });
  return !batch.over && mayStop(batch.by) && button('Cancel the rest…', ask, 'button danger');
}

// pauseBatch pauses or resumes a batch.
export function pauseBatch(batch, done) {
  const [verb, outcome] = batch.paused ? ['resume', 'The batch goes on.'] : ['pause', 'The batch is paused. Runs that have begun go on.'];
  const send = () => post(`dashboard/batches/${batch.id}/${verb}`).then(() => outcome, describe).then(announce).finally(done);
  return (batch.paused || batch.counts.queued > 0) && mayStop(batch.by) && button(batch.paused ? 'Resume' : 'Pause', send);
}

// repeated returns the outcome of a retry of many runs. It throws if some may be left, so that the dialog stays.
function repeated({ queued, left_out: left = {}, skipped, reasons, doubt }) {
  const text = [`Queued ${count(queued, 'run')} again.`, ...Object.entries(left).map(([kind, n]) => `Left out ${count(n, `${kind} run`)}.`)].join(' ');
  if (skipped) throw new Refusal(409, { detail: `${text} ${count(skipped, 'run')} cannot be repeated here, such as ${short(reasons[0].run)}: ${reasons[0].why}`, hint: doubt });
  if (doubt) throw new Refusal(409, { detail: `${text} Some may be left`, hint: doubt });
  return text;
}

// retryFailures queues the failed runs that filter selects again. groups has them, except for a number of others.
export function retryFailures(text, groups, others, filter, done) {
  const sum = (isLost) => groups.filter((g) => (g.state === 'lost') === isLost).reduce((n, g) => n + (g.retryable ?? 0), 0);
  const [failed, lost] = [sum(false), sum(true)];
  const ask = () => confirm({
    id: 'repeat', title: `Retry ${others ? 'at least ' : ''}${count(failed || lost, 'run')}?`, submit: 'Run them again',
    text: [
      'Each run is queued again with the same arguments, for any machine that has its function.',
      others > 0 && ' That includes the groups that this page leaves out.', failed === 0 && ' Lost runs may have done some or all of their work.',
    ],
    fields: failed > 0 && lost > 0 && checkbox('repeat-lost', `Include ${count(lost, 'lost run')}, which may have begun`),
    async send(form) {
      const also = failed === 0 || form['repeat-lost']?.checked ? ['lost'] : [];
      return repeated(await post(address('dashboard/failures/retry', filter), { also }).finally(done));
    },
  });
  return failed + lost > 0 && allows(me.may_repeat, filter.by) && button(text, ask);
}

// repeatFailures queues the failed runs of a batch again.
export function repeatFailures(batch, done) {
  const { error, deadline, canceled, lost } = batch.counts;
  const failed = error + deadline;
  const ask = () => confirm({
    id: 'repeat', title: `Run a part of batch ${short(batch.id)} again?`, submit: 'Run them again',
    text: `${failed ? `${count(failed, 'run')} failed or timed out. ` : ''}Each run is queued again with the same arguments.`,
    fields: [
      canceled > 0 && checkbox('repeat-canceled', `Include ${count(canceled, 'canceled run')}`, failed + lost === 0),
      lost > 0 && checkbox('repeat-lost', `Include ${count(lost, 'lost run')}, which may have begun`),
    ],
    async send(form) {
      const also = ['canceled', 'lost'].filter((kind) => form[`repeat-${kind}`]?.checked);
      return repeated(await post(`dashboard/batches/${batch.id}/retry`, { also }).finally(done));
    },
  });
  return failed + canceled + lost > 0 && allows(me.may_repeat, batch.by) && button(failed + lost ? 'Run failures again…' : 'Run the rest again…', ask);
}

// retryRun queues the job of an ended run again, and goes to the new run.
export function retryRun(run) {
  const ask = () => confirm({
    id: 'retry', title: `Retry run ${short(run.id)}?`, submit: 'Queue it again',
    text: `A new run gets the same arguments.${run.state === 'lost' ? ' This one may have done some or all of its work.' : ''}`,
    async send() {
      const again = await post(`dashboard/runs/${run.id}/retry`);
      location.assign(address(`runs/${again.id}`));
      return 'It is queued again.';
    },
  });
  return !run.call && allows(me.may_repeat, run.by) && button('Retry…', ask);
}

const scheduleActions = { pause: ['Pause', 'The schedule is paused. Its runs go on.'], resume: ['Resume', 'The schedule goes on.'], run: ['Run now', 'A run is queued.'] };

// changeSchedule pauses, resumes or runs a schedule, as action says.
export function changeSchedule({ owner, name }, action, done) {
  const [text, outcome] = scheduleActions[action];
  const send = () => post(`dashboard/schedules/${action}`, { owner, name }).then(() => outcome, describe).then(announce).finally(done);
  return allows(action === 'pause' ? me.may_stop : me.may_repeat, owner) && button(text, send);
}

// withoutActions says how to stop work in a terminal, if the operator does not allow it here.
export function withoutActions(id) {
  return !me.actions && el('p', { className: 'note' }, 'To stop it, run ', el('code', {}, `tandem cancel ${short(id)}`), '. Buttons for that need ', el('code', {}, '--dashboard-actions'), '.');
}
