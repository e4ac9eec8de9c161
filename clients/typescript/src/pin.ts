// The end of a token from `tandem server` is a pin: a hash of the public key of the cluster's authority.

import type { X509Certificate } from "node:crypto";
import type { DetailedPeerCertificate, TLSSocket } from "node:tls";

import { builtin } from "./platform.js";

/** How many milliseconds a server may take to show its certificates. */
const askTimeout = 10_000;

/** A chain ends with a certificate that has issued itself, but a false server may send a circle. */
const maxChain = 8;

/** Returns the pin of the token in a header Authorization, if it has one. */
export const pinIn = (authorization: string): string | undefined =>
  /^Bearer [\w.-]+~tdm_[A-Z2-7]{26,}\.([A-Z2-7]{26})$/.exec(authorization)?.[1];

/** Returns the first 16 bytes of the hash in base32. */
function pinOf({ publicKey }: X509Certificate): string {
  const hash = builtin("node:crypto").createHash("sha256").update(publicKey.export({ type: "spki", format: "der" }));
  const bits = BigInt("0x" + hash.digest("hex").slice(0, 32)) << 2n;
  return bits.toString(32).padStart(26, "0").replace(/./g, (digit) => "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567".charAt(parseInt(digit, 32)));
}

/** Returns the protocols (ALPN) that ask a server for the certificate of its cluster, and not for its operator's. */
const protocols = (pin: string): string[] => ["http/1.1", `tandem-ca/${pin}`];

let last: { ca: string; protocols: string[] } | undefined;

/** Is protocols for the first authority in a PEM text. */
export function protocolsFor(ca: string): string[] {
  if (last?.ca !== ca) last = { ca, protocols: protocols(pinOf(new (builtin("node:crypto").X509Certificate)(ca))) };
  return last.protocols;
}

/**
 * Returns the authority with that pin in PEM, if the server at url shows it. That proves nothing about the server, so the
 * request has no token. An error has the syscall "connect".
 */
export function findAuthority(url: URL, pin: string): Promise<string | undefined> {
  // With a text of its own as ca, the global agent uses no connection or session again, which would show no chain.
  const trust = { rejectUnauthorized: false, ca: builtin("node:crypto").randomUUID(), ALPNProtocols: protocols(pin) };
  const options = { ...trust, headers: { connection: "close" }, signal: AbortSignal.timeout(askTimeout) };
  return new Promise<DetailedPeerCertificate>((resolve, reject) => {
    const request = builtin("node:https").get(new URL("/livez", url), options, ({ socket }) => {
      resolve((socket as TLSSocket).getPeerCertificate(true));
      request.destroy();
    });
    request.on("error", (error) => reject(Object.assign(error, { syscall: "connect" })));
  }).then((leaf) => authorityIn(leaf, pin));
}

function authorityIn(leaf: DetailedPeerCertificate, pin: string): string | undefined {
  let issuer = leaf.issuerCertificate as DetailedPeerCertificate | undefined;
  for (let n = 0; issuer && n < maxChain; n++, issuer = issuer.issuerCertificate) {
    const certificate = new (builtin("node:crypto").X509Certificate)(issuer.raw);
    if (pinOf(certificate) === pin) return certificate.toString();
  }
  return undefined;
}
