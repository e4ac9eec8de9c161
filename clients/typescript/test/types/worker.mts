import { Readable } from "node:stream";
import { defaults, type Job, lostAfter, schedule, serve, stream } from "tandem-actors/worker";

export type Tree = number | Tree[] | { [name: string]: Tree };

async function* count(to: number, job: Job) {
  for (let n = job.attempt; n <= to; n++) yield n;
  return "done";
}

export const endpoints = {
  square: (n: number) => n * n,
  resize: defaults({ retries: 1 }, lostAfter("5m", async (arg: { sizes: number[]; fit?: "cover" }, job) => arg.sizes.length > job.attempt)),
  cleanup: schedule({ cron: "@daily" }, () => {}),
  count,
  *letters() { yield String(1); },
  wrapped: defaults({}, stream(async (to: number, job) => count(to, job))),
  file: stream(() => Readable.from([])),
  copy: (data: Buffer) => data,
  row: () => ({ at: new Date(), data: Buffer.alloc(1), big: 1n, vector: new Float32Array(), pair: [1, "a"] as [number, string], save() {} }),
  find: (id?: string): { note?: string }[] | undefined => (id ? [] : undefined),
  year: (arg: { at: Date }) => arg.at.getFullYear(),
  tree: (tree: Tree) => tree,
  loose: (arg: any) => arg,
  fail() { throw new Error("no luck"); },
};

serve(endpoints);
