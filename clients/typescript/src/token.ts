// Where tokens come from. Those in files are followed, because tokens are replaced while programs run.

import { Denied } from "./errors.js";
import { findParent } from "./parent.js";
import { builtin, decodeFile, hasBuiltins, rawVariable, variable } from "./platform.js";
import { namesCluster, type Saved } from "./saved.js";

type Option = string | (() => string | Promise<string>);

/** How many milliseconds pass between two looks at the file of a saved cluster. */
const savedInterval = 1000;

/** The tokens of a client. */
export class Tokens {
  readonly #option: Option | undefined;
  readonly #saved: Saved | undefined;
  #fromFile: string | undefined;
  #fromSaved: string | undefined;
  #savedAt = performance.now();

  constructor(option: Option | undefined, saved: Saved | undefined) {
    this.#option = option;
    this.#saved = saved;
    this.#fromSaved = saved?.token;
  }

  /** Returns the token of the option or of the variables. While its file is being replaced, the last token holds. */
  given(): string | Promise<string> | undefined {
    const option = this.#option;
    if (option !== undefined) return typeof option === "string" ? option : option();
    if (this.#saved && namesCluster()) return undefined; // The option use overrides that cluster, and so its token.
    const [token, path] = [rawVariable("TANDEM_TOKEN"), variable("TANDEM_TOKEN_FILE")];
    if (token || !path || !hasBuiltins) return token;
    try {
      this.#fromFile = readToken(path);
    } catch (cause) {
      const detail = `read $TANDEM_TOKEN_FILE: ${(cause as Error).message}`;
      if (!this.#fromFile) throw new Denied({ code: "token", detail, begun: false }, { cause });
    }
    return this.#fromFile;
  }

  /** Returns the token of the local or saved cluster. */
  saved(): string | undefined {
    if (performance.now() - this.#savedAt >= savedInterval) {
      this.#savedAt = performance.now();
      this.#fromSaved = this.#saved?.readToken() ?? this.#fromSaved;
    }
    return this.#fromSaved;
  }
}

function readToken(path: string): string {
  const data = builtin("node:fs").readFileSync(path);
  // A token may begin with #, but has 16 characters at least.
  const text = decodeFile(data).replace(/[\uFEFF\u200B]/g, " ").replaceAll("\x1a", " ")
    .replace(/^\s*#.*|[ \t]#(?!\S{15}).*/gm, "").trim();
  // The token stands alone, or between its scopes and its expiry, as in the file tokens.
  const token = /^(?:[a-z, ]+?[ \t]+)?(\S+)(?:[ \t]+expires=\S+)?$/.exec(text)?.[1];
  if (!token) throw new Error(`${path} must hold exactly one token`);
  return token;
}

export const tooLate = "a job can call others only while it runs; for work that outlasts it, start a run";

/** Returns the token of the job for which the calling code runs. */
export function jobToken(): string {
  const { token, jobId } = findParent();
  if (token) return token;
  const [detail, hint] = jobId
    ? ["this job has no token", 'update the copy of worker.cjs, or import "tandem-actors/worker"']
    : ["this code runs for no job, or for one that has ended", `${tooLate}; outside of a job, pass a url and a token`];
  throw new Denied({ code: "token", detail, hint, begun: false });
}
