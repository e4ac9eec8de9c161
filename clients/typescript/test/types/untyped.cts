// Programs without a typed client may treat every marked function as a plain Endpoint.
import { Client } from "tandem-actors";
import { defaults, type Endpoint, type Job, serve, stream } from "tandem-actors/worker";

declare const job: Job;

export let marked = defaults({}, (n: number) => n);
export const cast = marked("bad input", job) as string;
marked = stream((text: string) => text);
marked = (arg, job) => arg.anything + job.attempt;

export const recursive = defaults({}, async (n, job) => (n > 0 ? recursive(n - 1, job) : 0));
export const wrap: (endpoint: Endpoint) => Endpoint = stream;
serve({ marked, inferred: stream(({ anything }, { signal }) => [anything, signal.aborted]) });

export const named: Promise<number> = new Client().call<number>(["any", "name"], new Date());
export const mock: Pick<Client, "call"> = { call: async <Result,>() => 1 as Result };
