import { Client, type Job } from "tandem-actors";
import type { Endpoint } from "tandem-actors/worker";
import type { endpoints, Tree } from "./worker.mjs";

type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
declare function typeOf<Got>(value: Got): { is<Want>(...mismatch: Same<Got, Want> extends true ? [] : [Got]): void };
declare const id: string;

interface Pools {
  demo: typeof endpoints;
  python: { predict(arg: { text: string }): number[] };
  open: Record<string, Endpoint>;
  [cart: `entity:cart:${string}`]: { add(item: string): number };
}
const client = new Client().typed<Pools>();

typeOf(await client.call("demo/square", 2, { timeout: 1 })).is<number>();
typeOf(await client.call("demo/resize", { sizes: [1] as const, fit: "cover" })).is<boolean>();
typeOf(await client.call("demo/cleanup")).is<null>();
typeOf(await client.call("demo/copy", new Blob([]))).is<Uint8Array>();
typeOf(await client.call("demo/row")).is<{ at: string; data: string; big: number | bigint; vector: number[]; pair: [number, string] }>();
typeOf(await client.call("demo/find")).is<{ note?: string }[] | null>();
typeOf(await client.call("demo/loose", 1)).is<any>();
typeOf(await client.call("python/predict", { text: "" })).is<number[]>();
typeOf(await client.call("open/anything", 1)).is<unknown>();
typeOf(await client.call(`entity:cart:${id}/add`, "tea")).is<number>();
typeOf(await client.call("entity:cart:ann/add", "tea")).is<number>();
(await client.call("demo/tree", [{ a: [1] }])) satisfies Tree;
await client.call("demo/fail");
// @ts-expect-error: no such pool
await client.call("dmeo/square", 2);
// @ts-expect-error: no such endpoint
await client.call("demo/sqare", 2);
// @ts-expect-error: wrong argument
await client.call("demo/square", "2");
// @ts-expect-error: missing argument
await client.call("demo/square");
// @ts-expect-error: unknown field
await client.call("demo/resize", { sizes: [], fitt: "cover" });
// @ts-expect-error: the function takes nothing, and these are no options
await client.call("demo/cleanup", { timeout: 1 });
// @ts-expect-error: the function would get a string
await client.call("demo/year", { at: new Date() });
// @ts-expect-error: wrong result
export const text: string = await client.call("demo/square", 2);
// @ts-expect-error: it streams
await client.call("demo/wrapped", 2);

typeOf(await client.stream("demo/count", 2)).is<Job<number, string>>();
typeOf(await client.stream("demo/wrapped", 2)).is<Job<number, string>>();
typeOf(await client.stream("demo/letters", null, { input: [] })).is<Job<string, null>>();
await client.stream("demo/file");
// @ts-expect-error: wrong argument
await client.stream("demo/wrapped", "2");
// @ts-expect-error: it does not stream
await client.stream("demo/square", 2);

for await (const n of client.map("demo/square", [1], { concurrency: 1 })) typeOf(n).is<number>();
for await (const n of client.map("demo/square", [1], { returnErrors: true })) typeOf(n).is<number | Error>();
for await (const n of client.map((n, signal) => client.call("demo/square", n, { signal }), [1])) typeOf(n).is<number>();
// @ts-expect-error: wrong inputs
client.map("demo/square", ["1"]);
// @ts-expect-error: no such endpoint
client.map("demo/sqare", [1]);

const run = await client.start("demo/count", 2, { queue: true });
typeOf((await client.wait(run)).result).is<string | undefined>();
typeOf((await client.getRun(await client.retry(run))).result).is<string | undefined>();
typeOf(await client.attach(run)).is<Job<number, string>>();
typeOf((await client.wait(id)).result).is<unknown>();
typeOf((await client.wait(await client.startExec("sh"))).result).is<unknown>();
typeOf((await client.wait<"demo/copy">(id)).result).is<string | undefined>();
await client.cancel(run);
typeOf((await client.wait(await client.findRun("demo/count", id))).result).is<string | undefined>();
// @ts-expect-error: no such endpoint
await client.findRun("demo/cont", id);
// @ts-expect-error: wrong argument
await client.start("demo/square", "2");
// @ts-expect-error: the run of another endpoint
await client.wait<"demo/square">(run);

await client.addSchedule("a", "demo/square", { cron: "@daily", arg: 2 });
await client.addSchedule("a", "demo/cleanup", { cron: "@daily" });
// @ts-expect-error: wrong argument
await client.addSchedule("a", "demo/square", { cron: "@daily", arg: "2" });
// @ts-expect-error: missing argument
await client.addSchedule("a", "demo/square", { cron: "@daily" });
// @ts-expect-error: no such endpoint
await client.addSchedule("a", "demo/sqare", { cron: "@daily", arg: 2 });
