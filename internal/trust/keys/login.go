package keys

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/google/uuid"

	"github.com/tandem-actors/tandem/identity"
)

// A NodeKey is a key pair that proves the ownership of a UUID. The UUID is a fingerprint of the public key, and
// the private key never leaves this process, so no other process can claim the UUID.
type NodeKey struct {
	uuid identity.UUID
	key  ed25519.PrivateKey
}

// NewNodeKey generates a NodeKey.
func NewNodeKey() *NodeKey {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		panic("BUG: " + err.Error()) // The system's source of randomness does not fail.
	}
	return &NodeKey{fingerprint(identity.New(), public), private}
}

// UUID returns the UUID that belongs to the key. Like every version 7 UUID, it contains its creation time.
func (p *NodeKey) UUID() identity.UUID { return p.uuid }

// fingerprint returns the UUID for key with the timestamp of born. 74 bits come from a hash of both, and the rest
// are the timestamp, version and variant.
func fingerprint(born identity.UUID, key ed25519.PublicKey) (id identity.UUID) {
	const timeSize = 6
	sum := sha256.Sum256(append(born[:timeSize:timeSize], key...))
	copy(id[:], born[:timeSize])
	copy(id[timeSize:], sum[:])
	id[6] = id[6]&0x0F | 0x70
	id[8] = id[8]&0x3F | 0x80
	return id
}

// A Claim is what a client asserts to a broker: its realm, its UUID, and the role whose keys it has, [Node] or
// [Registrar].
type Claim struct {
	Role, Realm string
	UUID        identity.UUID
}

// claimVersion begins every statement.
const claimVersion = "tandem-1"

// statement encodes the claim and the public key as the text that [Verify] parses.
func (c Claim) statement(key ed25519.PublicKey) string {
	return strings.Join([]string{claimVersion, c.Role, c.Realm, c.UUID.String(), base64.RawURLEncoding.EncodeToString(key)}, " ")
}

// A Login proves a claim to brokers without revealing a secret key.
type Login struct {
	ring      *Keyring
	nodeKey   *NodeKey
	statement string
}

// Login returns a Login that proves that the owner of p has a role in a realm. r must be the keyring of that role.
func (r *Keyring) Login(role, realm string, p *NodeKey) *Login {
	claim := Claim{role, realm, p.uuid}
	return &Login{r, p, claim.statement(p.key.Public().(ed25519.PublicKey))}
}

// UUID returns the UUID that the login claims.
func (l *Login) UUID() identity.UUID { return l.nodeKey.uuid }

// Statement returns the encoded claim.
func (l *Login) Statement() string { return l.statement }

// Sign answers a broker's challenge, which is new for each connection. The answer is an HMAC with the keyring's
// first key, followed by a signature with the NodeKey.
func (l *Login) Sign(nonce []byte) ([]byte, error) {
	if len(nonce) == 0 {
		return nil, ErrOpen
	}
	text := challenge(l.statement, nonce)
	return append(seal(l.ring.Derive(login)[0], text), ed25519.Sign(l.nodeKey.key, text)...), nil
}

// Prove answers the challenge of another node, as Sign does that of a broker.
func (l *Login) Prove(nonce []byte) ([]byte, error) {
	signature, err := l.Sign(ofNode(nonce))
	return append([]byte(l.statement+"\n"), signature...), err
}

// Verify returns an error unless proof is what Prove has returned on the node with that uuid.
func (l *Login) Verify(node identity.UUID, nonce, proof []byte) error {
	statement, signature, _ := strings.Cut(string(proof), "\n")
	c, err := Verify(map[string]*Keyring{Node: l.ring}, statement, []byte(signature), ofNode(nonce))
	if err == nil && c.UUID != node {
		err = fmt.Errorf("uuid %v is not its own", node)
	}
	return err
}

// A Peer is a [Login] for direct connections between nodes that our own brokers have admitted. Each machine may have
// another key, so it checks only that a node owns its uuid. The ticket of a connection has passed through a broker, which has
// checked the keys of both.
type Peer struct{ *Login }

// Verify returns an error unless proof is what Prove has returned on the node with that uuid, whatever its keyring.
func (Peer) Verify(node identity.UUID, nonce, proof []byte) error {
	statement, signature, _ := strings.Cut(string(proof), "\n")
	p, err := ReadProof(statement, []byte(signature), ofNode(nonce))
	if err == nil && p.UUID != node {
		err = fmt.Errorf("uuid %v is not its own", node)
	}
	return err
}

// ofNode marks a challenge as coming from a node. A broker cannot send such a challenge, because its nonce is
// UTF-8, which never contains 0xff.
func ofNode(nonce []byte) []byte { return append([]byte{0xff}, nonce...) }

// ErrOpen means that a broker asks for no proof, so it cannot be trusted to belong to this cluster.
var ErrOpen = errors.New("the NATS there asks for no keys, but this process has some: start its registrars with --keys, too, or this process without; one that others run needs credentials")

// Verify returns the claim that a client has proved. signature is the client's answer to nonce, and rings has the
// keyring of each role. The errors are for the broker's log and are not sent to the client.
func Verify(rings map[string]*Keyring, statement string, signature, nonce []byte) (Claim, error) {
	p, err := ReadProof(statement, signature, nonce)
	if err == nil {
		err = p.Check(rings)
	}
	if err != nil {
		return Claim{}, err
	}
	return p.Claim, nil
}

// A Proof is a claim of a client that owns its UUID. Which key it has is still to be checked.
type Proof struct {
	Claim
	text, mark []byte
}

// ReadProof is the first half of [Verify]. It parses statement, and checks that the client owns the UUID in it.
func ReadProof(statement string, signature, nonce []byte) (*Proof, error) {
	if statement == "" {
		return nil, errors.New("it shows no key: it was started without --keys")
	}
	words := strings.Split(statement, " ")
	if len(words) != 5 || words[0] != claimVersion {
		return nil, errors.New("its login has an unknown format")
	}
	id, err := uuid.Parse(words[3])
	if err != nil {
		return nil, errors.New("it names no uuid")
	}
	c, text := Claim{words[1], words[2], id}, challenge(statement, nonce)
	key, err := base64.RawURLEncoding.DecodeString(words[4])
	switch {
	case identity.CheckRealm(c.Realm) != nil: // It becomes part of subjects.
		return nil, errors.New("its realm is not a valid name")
	case err != nil || len(key) != ed25519.PublicKeySize || fingerprint(id, key) != id:
		return nil, fmt.Errorf("uuid %v is not its own", id)
	case len(nonce) == 0 || len(signature) != sha256.Size+ed25519.SignatureSize:
		return nil, errors.New("it does not answer the challenge")
	case !ed25519.Verify(key, text, signature[sha256.Size:]):
		return nil, fmt.Errorf("uuid %v is not its own", id)
	}
	return &Proof{c, text, signature[:sha256.Size]}, nil
}

// Check is the second half of [Verify]. It returns an error unless the client has a key in the keyring of its role.
func (p *Proof) Check(rings map[string]*Keyring) error {
	switch ring := rings[p.Role]; {
	case ring == nil:
		return fmt.Errorf("the role %.20q is not accepted here", p.Role)
	case !ring.isSealed(login, p.text, p.mark):
		return fmt.Errorf("its key is not in the file %q of this registrar", p.Role)
	}
	return nil
}

// challenge returns the text that both the keyring and the NodeKey sign.
func challenge(statement string, nonce []byte) []byte {
	return append([]byte(statement+"\n"), nonce...)
}

// seal returns the HMAC-SHA256 of text.
func seal(key, text []byte) []byte {
	h := hmac.New(sha256.New, key)
	_, _ = h.Write(text) // It never fails.
	return h.Sum(nil)
}

// isSealed reports whether mark is the HMAC of text under any key of the keyring, derived for p.
func (r *Keyring) isSealed(p Purpose, text, mark []byte) bool {
	ok := false
	for _, key := range r.Derive(p) {
		ok = hmac.Equal(seal(key, text), mark) || ok
	}
	return ok
}
