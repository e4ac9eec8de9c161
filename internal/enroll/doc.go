// Package enroll lets machines and people into a cluster with a token.
//
// The first server makes the keys of the cluster, and a certificate authority. Each token ends with the pin, a hash of
// that authority's public key, so its holder can verify a server before it sends the token.
//
// # Rules
//
// The name of each rule's test has its number.
//
//	E1  A client sends a token only to a server whose certificate is from the
//	    authority that the token names. People and machines also accept a proxy for
//	    whose name the system's authorities vouch, if its server names that authority.
//	E2  A join token yields a key for one machine, and a server token all keys. A
//	    login token yields nothing. No kind works instead of another.
//	E3  A token that has expired or was revoked is refused.
//	E4  Servers agree on the tokens, in whatever order they hear of them, and a
//	    revocation is never undone.
//	E5  A login token that was deleted from the file of tokens counts as revoked.
//	    Other lines of that file stay as they are.
//	E6  A server has a valid certificate for each name by which a machine or an admin
//	    has reached it. Nobody else adds a name.
//	E7  A machine that cannot reach the cluster's NATS at its own port uses a tunnel
//	    through the address that it was given.
//	E8  A request without a valid token reads no file that has not changed.
//	E9  A server never replaces a certificate that another authority has issued. Who
//	    trusts the cluster's authority never gets the certificate of the operator.
//	E10 Each machine has a key of its own. A repeated request adds no second one.
//	E11 The key of a removed machine is refused, and an operator's removal is never undone.
//	E12 A machine that still has the shared key exchanges it for its own.
//	E13 A machine that ran when it was removed cannot use its token again.
//	E14 Servers agree on the latest cordon of a machine, and on whether it is ephemeral.
//	E15 The ledger forgets a machine that has expired once all servers know that, but
//	    none that an operator removed.
//	E16 The removal of a server is never undone. That server stops when it hears of
//	    it, and cannot change the list of servers.
//	E17 --forget and a lower --voters act once, and never on a server that answers.
//	E18 Machines may work only for the owners in the file owners, and servers agree on
//	    its latest edit. A new cluster has the line *, which never includes logins.
//	E19 A name that a token has had counts as a login's for good, on all servers.
//	E20 The secret stands for a token. The server proves it first, together with its
//	    pin. What the client then shows is of no use at another cluster, or later.
//	E21 A copy without state confirms a change only once its database has it, and gives
//	    back what the database has lost.
//	E22 A copy without keys joins any peer that has them. It founds a cluster only
//	    while no copy has keys, and all of them say so.
//	E23 Servers tell whoever takes the port of a listed one that they expect it there.
//	E24 A machine hears of each change of the servers from the one to which it is
//	    connected. It saves a bounded list, and keeps the address that its user gave.
//	E25 A machine uses no address at which another cluster answers. It follows a
//	    restored server by itself only if none of its own servers runs beside that one.
//	E26 The next answer tells a client that the servers have changed. A restored server
//	    serves a client of its original only if that reaches no other server.
//
// The ledger is not in the store, because servers must let machines in, and keep others out, while that is away. And the
// restore of a history must bring back no token and no machine. backup.go saves and restores them on request, and
// copied.go keeps a copy from passing for its original, by the files server.json and restored in the state directory.
//
// # Files
//
// A server's directory of keys has these files besides those of package keys:
//
//	ca.key         the private key of the authority
//	ledger.json    the hashes of all tokens, and the addresses of all servers
//	machines.json  the keys of all machines
//	self.json      the address of this server
//	flags.json     --voters and --forget of its last start
//	names          further names for this server's certificate, one on each line
//	owners         the owners for which machines may work, one on each line; * is all
//	front          the address of a load balancer before all servers, if there is one
//	tokens.logged  the tokens as tokenlog.go has last logged them
//	tokens.seeded  the tokens that the server has taken from its seed, if it has one
//
// A machine that has joined has node, ca.crt, and cluster.json with the addresses of the servers. All these JSON files
// have the version 1.
//
// # Inside
//
// ledger.go, machine.go and certificate.go decide, without I/O. state.go and names.go are the directory of a server, and member.go
// that of a machine that has joined. handler.go and client.go are the two ends of the HTTP routes, and admit.go and
// ownkey.go those of a machine's key. trust.go verifies a
// server, and route.go finds the way to it. upkeep.go renews a server's certificate, and sends its ledger to the others.
// policy.go, owners.go and ephemeral.go have what operators decide about machines.
// ledger_servers.go, servers.go and servers_flags.go keep the list of servers.
// proof.go, proof_handler.go and proof_client.go let in those who have the secret.
// shared.go and shared_content.go keep the directory of a copy without state like its database.
// founding.go decides whether an equal copy founds or joins; founding_newcomer.go, founding_peers.go and keyless.go do that.
// knock.go finds a server that has founded a second cluster without a secret.
// member_survey.go, member_routes.go, member_home.go and notice.go keep a machine with its cluster while servers change.
// stamp.go does that for clients.
// clone.go gives the clones of a machine their own keys.
// seed.go, peers.go and front.go are for servers that start all alike, change their addresses, and have a load balancer.
package enroll
