// Requests to the registrar. All addresses are relative, because a proxy may serve the pages below a path.

const readTimeout = 15_000; // Milliseconds.
const changeTimeout = 90_000;

// root is the address of the overview.
export const root = new URL('../../..', import.meta.url);

// address returns the URL of a path below root. Empty values of query are left out.
export function address(path, query = {}) {
  const url = new URL(path, root);
  for (const [name, value] of Object.entries(query)) {
    if (value !== undefined && value !== '') url.searchParams.set(name, value);
  }
  return url;
}

// A Refusal is an error that the registrar has sent.
export class Refusal extends Error {
  constructor(status, problem) {
    super([problem.detail, ...(problem.errors ?? []).map((e) => e.message)].join(': '));
    this.status = status;
    this.hint = problem.hint;
  }
}

// A Silence says that the registrar has not answered.
export class Silence extends Error {
  constructor(cause) {
    super('The registrar does not answer.', { cause });
  }
}

// get returns the JSON at path. It throws a Refusal or a Silence.
export function get(path, query, signal) {
  const deadline = AbortSignal.timeout(readTimeout);
  return request(address(path, query), { signal: signal ? AbortSignal.any([signal, deadline]) : deadline });
}

// post is like get. It sends body as JSON, and adds the status to the answer.
export function post(path, body = {}) {
  const headers = { 'Content-Type': 'application/json' };
  return request(address(path), { method: 'POST', headers, body: JSON.stringify(body), signal: AbortSignal.timeout(changeTimeout) });
}

async function request(url, options) {
  let answer, body;
  try {
    answer = await fetch(url, options);
    body = answer.status === 202 || answer.status === 204 ? JSON.parse((await answer.text()) || '{}') : await answer.json();
  } catch (error) {
    throw new Silence(error); // Also for the error page of a proxy.
  }
  if (answer.status === 401) location.replace(address('login', { next: location.href.slice(root.href.length) }));
  if (!answer.ok) throw new Refusal(answer.status, body);
  return options.method ? { ...body, status: answer.status } : body;
}
