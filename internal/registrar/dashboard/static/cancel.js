// The dialog that cancels an actor, or one of its jobs. It asks for a reason.

import { byId, clean, number, who, write } from './dom.js';

export class Canceller {
  constructor() {
    this.dialog = byId('cancel');
    byId('cancel-keep').addEventListener('click', () => this.dialog.close());
    byId('cancel-form').addEventListener('submit', (event) => {
      event.preventDefault();
      this.send();
    });
  }

  // open asks for the reason to cancel actor or, if job is set, just that. If others have the name of the actor, it
  // offers to cancel them, too.
  open(actor, job) {
    this.actor = actor;
    this.job = job;
    byId('cancel-all').checked = false;
    byId('cancel-kill').checked = false;
    byId('cancel-others').hidden = true;
    if (!job) this.offerAll(actor);
    write(byId('cancel-title'), job ? `Cancel ${clean(job.endpoint)} of ${who(actor)}?` : `Cancel ${who(actor)}?`);
    write(byId('cancel-what'), job ? 'Only this job ends.' : 'All of its tasks end.');
    write(byId('cancel-submit'), job ? 'Cancel the job' : 'Cancel the actor');
    byId('cancel-reason').value = '';
    byId('cancel-error').textContent = '';
    this.dialog.showModal();
    byId('cancel-reason').focus();
  }

  async offerAll(actor) {
    const question = new URLSearchParams({ name: actor.name, limit: 1 });
    try {
      const answer = await fetch(`/v1/actors?${question}`, { signal: AbortSignal.timeout(10_000) });
      const total = answer.ok ? (await answer.json()).total : 0;
      if (this.actor !== actor || total < 2) return;
      write(byId('cancel-all').nextElementSibling, `Cancel all ${number(total)} actors of that name`);
      byId('cancel-others').hidden = false;
    } catch {
      // The cancel fails, too, and says so.
    }
  }

  async send() {
    const submit = this.dialog.querySelector('[type=submit]');
    submit.disabled = true;
    byId('cancel-error').textContent = await this.post();
    submit.disabled = false;
    if (!byId('cancel-error').textContent) this.dialog.close();
  }

  // post sends the request. It returns an error text, or nothing.
  async post() {
    try {
      const answer = await fetch(`/dashboard/cancel/${this.job?.id ?? this.actor.uuid}`, {
        method: 'POST',
        headers: { 'Content-Type': 'application/json' },
        body: JSON.stringify({
          reason: byId('cancel-reason').value, by: byId('cancel-by').value, all: byId('cancel-all').checked, kill: byId('cancel-kill').checked,
        }),
      });
      return answer.ok ? '' : clean((await answer.json()).detail);
    } catch {
      return 'The registrar does not answer.';
    }
  }
}
