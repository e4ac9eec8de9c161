// What the tests in Node.js and in a browser share. They use the pools that e2e/typescript_test.go sets up.

export const decode = (bytes) => new TextDecoder().decode(bytes);

export async function all(iterable) {
  const items = [];
  for await (const item of iterable) items.push(item);
  return items;
}

/** Returns the first result of ask that is truthy. The timeout of the test bounds the wait. */
export async function eventually(ask) {
  for (;;) {
    const answer = await ask();
    if (answer) return answer;
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
}

/** Returns why the job of the worker "probe" with that name was canceled. */
export const reasonOf = (client, name) => eventually(() => client.call("probe/reason", name));

/** Starts a shell with a child that never ends, and returns its job and the child's process id. */
export async function sleeper(client, options) {
  const job = await client.spawn("sh", ["sleep 1000 & echo $!; wait"], options);
  const output = job[Symbol.asyncIterator]();
  return { job, output, pid: Number(decode((await output.next()).value.data)) };
}

export const isGone = async (client, pid) => (await client.exec("sh", [`kill -0 ${pid}`], { check: false })).status > 0;
