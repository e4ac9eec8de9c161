// How a client without a saved authority comes to trust a server of its token's cluster.

import { fetchTrusting, type Init } from "./https.js";
import { findAuthority, pinIn } from "./pin.js";
import { abortable } from "./waiting.js";

/** Returns the error of the system behind one of fetch. */
export const systemError = (error: unknown): NodeJS.ErrnoException => ((error as Error).cause ?? error) as Error;

/** Reports whether error says that a certificate was refused, so that no request was sent. */
const isUntrusted = (error: unknown): boolean => /CERT|_VERIFY_/.test(String(systemError(error)?.code));

/** Trusts the authorities of the system, and where these fail, the one whose pin a token has. */
export class PinnedTrust {
  /** The authority of the server, while that has one with the pin of the latest token. */
  #known: { pin: string; ca: string } | undefined;
  /** Concurrent requests share it. */
  #search: { pin: string; ca: Promise<string | undefined> } | undefined;

  /** Sends a request. usual sends it with the authorities of the system. onSent is as for nodeOptions. */
  async fetch(url: URL, init: Init, onSent: (isSent: boolean) => void, usual: () => Promise<Response>): Promise<Response> {
    const authorization = init.headers.get("Authorization");
    const pin = authorization ? pinIn(authorization) : this.#known?.pin;
    if (!pin) return usual();
    const pinned = (ca: string): Promise<Response> => fetchTrusting({ ca, anyName: true }, url, init, onSent);
    const known = this.#known?.pin === pin ? this.#known : undefined;
    try {
      return await (known ? pinned(known.ca) : usual());
    } catch (error) {
      if (!isUntrusted(error)) throw error;
      onSent(false);
      if (known) { // A proxy may have taken the place of the server.
        this.#known = undefined;
        return usual();
      }
      const ca = await abortable(this.#find(url, pin), init.signal);
      if (!ca) throw error;
      this.#known = { pin, ca };
      return pinned(ca);
    }
  }

  #find(url: URL, pin: string): Promise<string | undefined> {
    if (this.#search?.pin !== pin) this.#search = { pin, ca: findAuthority(url, pin).finally(() => (this.#search = undefined)) };
    return this.#search.ca;
  }
}
