// Keeps the servers of which a client has learned, for the next program with the same login.
//
// Only commands and the Go client change a login, under a lock. So the list has a file of its own beside the logins, with
// one line: the stamp that the login had, and the header X-Tandem-Servers. The Python client uses the same file.

import { builtin } from "./platform.js";

/** The file of one login. */
export class Learned {
  readonly #logins: string;
  readonly #file: string;
  /** That of the login's own list. */
  readonly #stamp: string;

  constructor(logins: string, gateway: string, ca: string, stamp: string) {
    const path = builtin("node:path");
    const digest = builtin("node:crypto").createHash("sha256").update(`${gateway}\n${ca}`).digest("hex");
    this.#logins = logins;
    this.#file = path.join(path.dirname(logins), `servers-${digest.slice(0, 16)}`);
    this.#stamp = stamp;
  }

  /** Returns a stamp and URLs. It returns nothing if the file is damaged, or the login has a newer list. */
  read(): string[] {
    try {
      const line = builtin("node:fs").readFileSync(this.#file, "utf8");
      const [stamp, ...words] = /^[!-~]+( [!-~]+)+\n$/.test(line) ? line.trim().split(" ") : [];
      return stamp === this.#stamp ? words : [];
    } catch {
      return [];
    }
  }

  /** Replaces the list, unless the logins are read-only, or belong to another user, as under sudo. */
  write(servers: string): void {
    const fs = builtin("node:fs");
    const temporary = `${this.#file}.${builtin("node:crypto").randomUUID()}`;
    try {
      const { mode, uid } = fs.statSync(this.#logins);
      if (!(mode & 0o200) || uid !== (globalThis.process.geteuid?.() ?? uid)) return;
      fs.writeFileSync(temporary, `${this.#stamp} ${servers}\n`, { mode: 0o600 });
      fs.renameSync(temporary, this.#file);
    } catch { // The request has worked, and this program knows the list.
      fs.rm(temporary, () => undefined);
    }
  }
}
