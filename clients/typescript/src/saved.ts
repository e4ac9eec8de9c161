// Finds a cluster in the files that `tandem local` and `tandem login` write. They have tokens: no error quotes them.

import { Learned } from "./learned.js";
import { builtin, clean, decodeFile, hasBuiltins, isBrowser, rawVariable, variable } from "./platform.js";

/** The gateway of a client. */
export interface Choice {
  url: URL;
  saved?: Saved;
  /** Whether it is the gateway for the jobs of the pool that has started this process. */
  isForJobs?: boolean;
  /** The process of `tandem local`, if it is that cluster. */
  pid?: number;
}

/** A saved cluster, or the local one. */
export interface Saved {
  /** What errors call the cluster. */
  title: string;
  /** What to do if the gateway no longer fits the token or the authority. */
  remedy: string;
  token: string;
  /** Returns the token that is saved now, or nothing unless that is for the same gateway and authority. */
  readToken(): string | undefined;
  /** The only authority to trust, in PEM, or "" for the usual ones. */
  ca: string;
  /** Whether ca signs only the servers of this cluster, so that their host names are not verified. */
  anyName: boolean;
  /** Further gateways of the cluster. They need ca and https, so that the token goes to no stranger. */
  further: URL[];
  /** Servers compare it with that of their own list. It is "" unless the cluster is one of servers. */
  stamp: string;
  /** Where the client keeps a newer list. */
  learned: Learned | undefined;
  /** Saves the header X-Tandem-Servers of an answer, if the login is still saved. */
  keepServers(servers: string): void;
  /** Whether it is a local cluster with keys. */
  hasKeys: boolean;
}

type Fields = Record<string, unknown>;

const version = 1;

/** The name of the cluster of `tandem local`. */
const localName = "local";

/** The name of the gateway for jobs. */
const jobName = "job";

const noGateway = "no gateway: pass its url, or set $TANDEM_GATEWAY";

/** Returns the gateway that the options or the variables name, or else one from the files. */
export function choose(url: string | URL | undefined, use: string | undefined, hasToken = false): Choice {
  if (use && url) throw new TypeError("pass url or use, not both");
  if (use && !hasBuiltins) throw new TypeError("the option use needs Node.js; pass a url");
  const forJobs = url === undefined ? variable("TANDEM_JOB_GATEWAY") : undefined;
  if (forJobs && use === jobName && hasToken) throw new TypeError('pass token or use: "job", not both');
  if (forJobs && (use ? use === jobName : !hasToken && !overridesJob())) return { url: baseURL(forJobs), isForJobs: true };
  if (use) return named(use, "the option use");
  const given = url ?? variable("TANDEM_GATEWAY") ?? variable("GATEWAY");
  if (given !== undefined || !hasBuiltins) return { url: baseURL(given) };
  const other = ["TANDEM_CLUSTER", "REGISTRAR_ADDR"].find(variable);
  if (other) {
    const why = `no local or saved cluster is used, because $${other} is set and may mean another one`;
    throw new TypeError(`${noGateway}; ${why}`);
  }
  const name = variable("TANDEM_USE");
  if (variable("TANDEM_JOB_NO_LOGIN") && !name) return withoutLogin(hasToken);
  const found = name ? named(name, "$TANDEM_USE") : (local() ?? current());
  if (found) return found;
  throw new TypeError("no gateway: run `tandem local` or `tandem login`, pass a url, or set $TANDEM_GATEWAY");
}

/** Returns the cluster for a job. With a token of its own, that may use the address and the authority of a login. */
function withoutLogin(hasToken: boolean): Choice {
  const running = local();
  if (running && !running.saved?.hasKeys) return running;
  if (!hasToken && !rawVariable("TANDEM_TOKEN") && !variable("TANDEM_TOKEN_FILE")) {
    throw new TypeError("a job does not act with a login that is saved on its machine: name the actors that the job " +
      "calls in the setting calls of its pool, or give the pool a TANDEM_TOKEN in env");
  }
  const { url, saved } = running ?? current() ?? {};
  if (!url || !saved) throw new TypeError(noGateway);
  return { url, saved: { ...saved, token: "", readToken: () => undefined } };
}

/** Reports whether a variable takes the place of the gateway for jobs. */
function overridesJob(): boolean {
  if (variable("TANDEM_USE") === jobName) return false;
  return ["TANDEM_GATEWAY", "GATEWAY", "TANDEM_TOKEN", "TANDEM_TOKEN_FILE", "TANDEM_USE"].some(rawVariable);
}

/** Reports whether a variable names a cluster. */
export function namesCluster(): boolean {
  return ["TANDEM_GATEWAY", "GATEWAY", "TANDEM_CLUSTER", "REGISTRAR_ADDR"].some(variable);
}

function baseURL(address: string | URL | undefined): URL {
  let text = clean(address?.toString() ?? (isBrowser ? "/" : ""));
  if (!text) throw new TypeError(noGateway);
  if (isBrowser && text.startsWith("/")) text = location.origin + text;
  if (!text.includes("://")) text = "http://" + text;
  // These errors do not repeat the address, which may have a password.
  if (!/^https?:/i.test(text) || !URL.canParse(text)) throw new TypeError("the url must be like http://host:port");
  const url = new URL(text);
  if (url.username || url.password) throw new TypeError("the url may not have a password; pass a token or headers");
  if (!url.pathname.endsWith("/")) url.pathname += "/";
  return url;
}

function named(name: string, source: string): Choice {
  const running = name === localName && local();
  if (running) return running;
  const { file, clusters } = readClusters();
  if (name !== localName && Object.hasOwn(clusters, name)) return choiceOf(name, file, clusters[name]);
  if (name === jobName) throw new TypeError(`${source} names "job", but no pool with the setting calls runs this process`);
  const what = name === localName ? "`tandem local` does not run" : "no saved cluster has that name";
  throw new TypeError(`${source} names "${name}", but ${what}; ${listed(clusters)}`);
}

function current(): Choice | undefined {
  const { file, name, clusters } = readClusters();
  if (!name) return undefined;
  if (Object.hasOwn(clusters, name)) return choiceOf(name, file, clusters[name]);
  throw new TypeError(`the current cluster is not in ${file}: choose one with \`tandem use\`; ${listed(clusters)}`);
}

function listed(clusters: Fields): string {
  const names = Object.keys(clusters).sort();
  return names.length > 0 ? `saved are ${names.join(", ")}` : "`tandem login` has saved no cluster";
}

/** Returns the file of the saved clusters, the name of the current one, and all by name. */
function readClusters(): { file: string; name: string; clusters: Fields } {
  const { file, content = {} } = read("clusters.json");
  const clusters = content.clusters ?? {};
  if (!isObject(clusters)) throw damaged(file, '"clusters" is no object');
  return { file, name: text(file, content, "current"), clusters };
}

/** Returns the cluster of `tandem local`, if that runs. Its file outlasts a kill, and hosts may share a home. */
function local(): Choice | undefined {
  const { file, content } = read("local.json");
  if (!content) return undefined;
  const [host, pid] = [text(file, content, "host"), content.pid];
  if (typeof pid !== "number" || pid <= 0 || pid !== (pid | 0)) throw damaged(file, '"pid" is no process id');
  const runs = host === builtin("node:os").hostname() && isAlive(pid);
  return runs ? { ...choiceOf(localName, file, content), pid } : undefined;
}

const isAlive = (pid: number): boolean => attempt(() => globalThis.process.kill(pid, 0)) ?? false;

/** Returns the local cluster that runs now, if the choice was a local cluster that has ended or is unreachable. */
export function successor({ pid }: Choice, isUnreachable: boolean): Choice | undefined {
  return pid !== undefined && (isUnreachable || !isAlive(pid)) ? attempt(local) : undefined;
}

function choiceOf(name: string, file: string, entry: unknown): Choice {
  const isLocal = name === localName;
  const title = isLocal ? "the cluster of `tandem local`" : `the saved cluster "${name}"`;
  if (!isObject(entry)) throw damaged(file, `${title} is no object`);
  const [gateway, token, ca] = [text(file, entry, "gateway"), text(file, entry, "token"), text(file, entry, "ca")];
  if (!gateway) throw new TypeError(`${title} has no gateway in ${file}, and this client needs one`);
  if (/\p{C}/u.test(token)) throw damaged(file, `the token of ${title} is invalid`);
  const url = attempt(() => baseURL(gateway));
  if (!url) throw damaged(file, `the gateway of ${title} is no URL`);
  const needsCA = ca !== "" && url.protocol === "https:";
  if (needsCA && !attempt(() => new (builtin("node:crypto").X509Certificate)(ca))) {
    throw damaged(file, `the authority of ${title} is no certificate`);
  }
  const remedy = isLocal ? "start `tandem local` again" : "run `tandem login` again";
  const further = furtherOf(file, entry);
  const trust = needsCA ? { ca, anyName: entry.any_name === true, further } : { ca: "", anyName: false, further: [] };
  const stamp = trust.anyName ? (typeof entry.stamp === "string" && entry.stamp) || "0" : ""; // No list has "0".
  const own = [stamp, ...(entry.gateways ?? []) as string[]];
  const learned = stamp && !isLocal ? new Learned(file, gateway, ca, own) : undefined;
  const saved: Saved = {
    title, remedy, token, ...trust, stamp, learned, hasKeys: !!entry.keys,
    readToken: () => readAgain()?.token,
    keepServers: (servers) => readAgain()?.learned?.write(servers),
  };
  const [newStamp, ...urls] = learned?.read() ?? [];
  if (newStamp) [saved.stamp, saved.further] = [newStamp, httpsURLs(urls).filter(({ href }) => href !== url.href)];

  function readAgain(): Saved | undefined {
    const now = attempt(() => named(name, "the client"));
    return now?.url.href === url?.href && now?.saved?.ca === saved.ca ? now.saved : undefined;
  }

  return { url, saved };
}

/** Returns the further gateways of a cluster that have https. */
function furtherOf(file: string, entry: Fields): URL[] {
  const urls = entry.gateways ?? [];
  if (!Array.isArray(urls) || !urls.every((url) => typeof url === "string")) {
    throw damaged(file, '"gateways" is no list of strings');
  }
  return httpsURLs(urls);
}

/** Returns those of urls that are valid and have https. */
export function httpsURLs(urls: readonly string[]): URL[] {
  return urls.flatMap((url) => attempt(() => baseURL(url)) ?? []).filter((url) => url.protocol === "https:");
}

/** Returns the path of a file, and its content if it exists. */
function read(name: string): { file: string; content?: Fields } {
  const path = builtin("node:path");
  const base = variable("XDG_CONFIG_HOME") ?? "";
  const file = path.isAbsolute(base)
    ? path.join(base, "tandem", name)
    : path.join(attempt(() => builtin("node:os").homedir()) ?? "", ".config", "tandem", name);
  if (!path.isAbsolute(file)) return { file }; // The user has no home.
  let data: string;
  try {
    data = decodeFile(builtin("node:fs").readFileSync(file));
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    if (code === "ENOENT" || code === "ENOTDIR") return { file };
    throw new TypeError(`cannot read ${file}: ${code}`, { cause });
  }
  const content = attempt(() => JSON.parse(data) as unknown); // Its error quotes the text.
  if (!isObject(content) || !Number.isInteger(content.version)) {
    throw damaged(file, "it is no JSON object with a version");
  }
  if (content.version === version) return { file, content };
  throw new TypeError(`${file} is not of version ${version}, which this client reads: update the package`);
}

function text(file: string, entry: Fields, key: string): string {
  const value = entry[key] ?? "";
  if (typeof value !== "string") throw damaged(file, `"${key}" is no string`);
  return value;
}

function damaged(file: string, why: string): TypeError {
  const command = file.endsWith("local.json") ? "local" : "login";
  return new TypeError(`${file} is damaged: ${why}; repair it, or remove it and run \`tandem ${command}\` again`);
}

const isObject = (value: unknown): value is Fields => typeof value === "object" && !!value && !Array.isArray(value);

/** Returns the result of step, or nothing if it throws. */
function attempt<T>(step: () => T): T | undefined {
  try {
    return step();
  } catch {
    return undefined;
  }
}
