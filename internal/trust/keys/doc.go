// Package keys reads and writes the keys of a cluster. They are one directory of
// small text files, the same on a laptop, under systemd and as a mounted Secret of
// Kubernetes:
//
//	node       every process has it: it lets a node into the cluster
//	registrar  only registrars have it: it lets them speak as such
//	tokens     who may do what by HTTP: scopes and a token or its hash on each line, see [AddToken]
//
// If it also holds tls.crt and tls.key, the process answers over TLS, and if it holds
// ca.crt, that says whom it trusts. With ca.key in place of the first two, a server
// issues its own certificate; see [OpenServerTLS].
//
// The files node and registrar are keyrings: 32 bytes in base64 on each line. The first key is
// used, and both are taken, so that a key is replaced without a moment in which
// two processes do not understand each other: the new one is added as the second
// everywhere, then made the first everywhere, then the old one is dropped.
//
// Processes read the files again when they change. A keyring that can no longer be read
// stays in force; a token that is no longer in its file is refused. The keys themselves are
// never sent. Each purpose, such as a proof or encryption, has its own key derived from them.
package keys
