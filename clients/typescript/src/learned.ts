// Keeps the servers of which a client has learned, for the next program with the same login.
//
// Only commands and the Go client change a login, under a lock. So the list has a file of its own beside the logins, with
// one line: a digest of the list that the login had, and the header X-Tandem-Servers. The Python client uses the same
// file, and `tandem login` removes it.

import { builtin } from "./platform.js";

/** The file of one login. */
export class Learned {
  readonly #logins: string;
  readonly #file: string;
  readonly #own: string;

  /** own has the stamp and the URLs of the login's list, because a login may have no stamp. */
  constructor(logins: string, gateway: string, ca: string, own: readonly string[]) {
    const path = builtin("node:path");
    this.#logins = logins;
    this.#file = path.join(path.dirname(logins), `servers-${digest([gateway, ca])}`);
    this.#own = digest(own);
  }

  /**
   * Returns a stamp and URLs. It returns nothing if the file is damaged, or the login has a newer list. The server that
   * has answered goes last, because it is mostly the named one by another name.
   */
  read(): string[] {
    try {
      const line = builtin("node:fs").readFileSync(this.#file, "utf8");
      const [own, stamp = "", ...urls] = /^[!-~]+( [!-~]+)+\n$/.test(line) ? line.trim().split(" ") : [];
      return own === this.#own ? [stamp, ...urls.slice(1), ...urls.slice(0, 1)] : [];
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
      fs.writeFileSync(temporary, `${this.#own} ${servers}\n`, { mode: 0o600 });
      fs.renameSync(temporary, this.#file);
    } catch { // The request has worked, and this program knows the list.
      fs.rm(temporary, () => undefined);
    }
  }
}

function digest(lines: readonly string[]): string {
  return builtin("node:crypto").createHash("sha256").update(lines.join("\n")).digest("hex").slice(0, 16);
}
