// The names of the options of Client. The compiler compares each list with its type where checkOptions gets it.

export const client = [
  "url", "use", "token", "onBehalfOf", "retry", "queueTimeout", "onOutage", "parent", "connections", "headers",
] as const;

export const request = ["onBehalfOf", "signal"] as const;
export const owned = ["by", ...request] as const;
export const retry = ["also", "env", "noInput"] as const;

const work = ["timeout", ...request] as const;
const endpoint = ["instance", "onInstance", "onLog", ...work] as const;
const program = ["merge", "env", "dir"] as const;
const attempts = ["atMostOnce", "atLeastOnce", "retries", "retryOn", "retryDelay", "requeueOnDrain", "deployWait", "lostAfter"] as const;
const queue = [...attempts, "priority", "group", "replace", "delay", "at", "expires", "after", "afterTree", "afterAny"] as const;

export const call = ["key", ...endpoint, ...queue] as const;
export const stream = ["input", ...endpoint] as const;
export const map = ["concurrency", "ordered", "returnErrors", ...work] as const;
export const spawn = ["input", "send", ...program, ...work] as const;
export const exec = ["stdout", "stderr", "fetch", "into", "check", ...spawn] as const;

export const start = [
  "queue", "label", "batch", "key", "runId", "unattended", "atOnce", "unique", "uniqueWhile", "id", ...queue, ...work,
] as const;
export const startExec = [...program, ...start] as const;
export const attach = ["after", "tail", "follow", "attempt", "onLog", "onProgress", "onRetry", ...request] as const;
export const filter = [
  "state", "label", "batch", "by", "actor", "endpoint", "tree", "since", "until", "limit", "after", "signal",
] as const;
export const schedule = [
  "cron", "timezone", "overlap", "unique", "expires", "arg", "args", "env", "priority", "label", ...attempts, ...work,
] as const;
