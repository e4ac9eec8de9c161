// Tells clients that they are in a unit test, where no request may reach a cluster.

/** Stands in for a gateway. It gets a request and its options, and returns the answer. */
export type Recorder = (request: { path: readonly string[]; body?: unknown }, options: object) => Promise<unknown>;

/** The import of tandem-actors/testing sets recorder, which returns that of the calling code. */
export const offline: { recorder?: () => Recorder | undefined } = {};
