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

// A Passport makes a uuid that nobody else can show: it is a fingerprint of a key
// that this process has made and tells nobody.
type Passport struct {
	uuid identity.UUID
	key  ed25519.PrivateKey
}

// NewPassport makes one.
func NewPassport() *Passport {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		panic("BUG: " + err.Error()) // The system's source of randomness does not fail.
	}
	return &Passport{fingerprint(identity.New(), public), private}
}

// UUID returns the uuid that the passport is for. It tells the time of its birth,
// as all do.
func (p *Passport) UUID() identity.UUID { return p.uuid }

// fingerprint returns the uuid that belongs to a key and the time of born: 74 bits
// are of the hash, the rest is the time, version and variant.
func fingerprint(born identity.UUID, key ed25519.PublicKey) (id identity.UUID) {
	const timeSize = 6
	sum := sha256.Sum256(append(born[:timeSize:timeSize], key...))
	copy(id[:], born[:timeSize])
	copy(id[timeSize:], sum[:])
	id[6] = id[6]&0x0F | 0x70
	id[8] = id[8]&0x3F | 0x80
	return id
}

// A Claim is what a client says of itself to a broker: that it is of a realm, has
// the keys of a role, [Node] or [Registrar], and which uuid is its own.
type Claim struct {
	Role, Realm string
	UUID        identity.UUID
}

// claimVersion begins every statement.
const claimVersion = "tandem-1"

// statement puts the claim into words, for [Verify].
func (c Claim) statement(key ed25519.PublicKey) string {
	return strings.Join([]string{claimVersion, c.Role, c.Realm, c.UUID.String(), base64.RawURLEncoding.EncodeToString(key)}, " ")
}

// A Login proves a claim to brokers, without telling them a key.
type Login struct {
	ring      *Ring
	passport  *Passport
	statement string
}

// Login returns what proves that the owner of p has a role in a realm. The ring
// is that of the role.
func (r *Ring) Login(role, realm string, p *Passport) *Login {
	claim := Claim{role, realm, p.uuid}
	return &Login{r, p, claim.statement(p.key.Public().(ed25519.PublicKey))}
}

// UUID returns whose login it is.
func (l *Login) UUID() identity.UUID { return l.passport.uuid }

// Statement says what is proved.
func (l *Login) Statement() string { return l.statement }

// Sign answers the challenge of a broker, which is fresh for each connection, with
// the first key of the ring and the passport's.
func (l *Login) Sign(nonce []byte) ([]byte, error) {
	if len(nonce) == 0 {
		return nil, ErrOpen
	}
	text := challenge(l.statement, nonce)
	return append(seal(l.ring.Derive(login)[0], text), ed25519.Sign(l.passport.key, text)...), nil
}

// Prove answers the challenge of another node, as Sign does that of a broker.
func (l *Login) Prove(nonce []byte) ([]byte, error) {
	signature, err := l.Sign(ofNode(nonce))
	return append([]byte(l.statement+"\n"), signature...), err
}

// Verify returns an error unless proof is what Prove has returned on the node with that uuid.
func (l *Login) Verify(node identity.UUID, nonce, proof []byte) error {
	statement, signature, _ := strings.Cut(string(proof), "\n")
	c, err := Verify(map[string]*Ring{Node: l.ring}, statement, []byte(signature), ofNode(nonce))
	if err == nil && c.UUID != node {
		err = fmt.Errorf("uuid %v is not its own", node)
	}
	return err
}

// ofNode marks a challenge as that of a node. A broker cannot pose it, because its nonce is UTF-8.
func ofNode(nonce []byte) []byte { return append([]byte{0xff}, nonce...) }

// ErrOpen says that a broker asks for no proof, so that anybody may be behind it.
var ErrOpen = errors.New("the NATS there asks for no keys, but this process has some: start its registrars with --keys, too, or this process without; one that others run needs credentials")

// Verify returns what a client has proved: signature is its answer to nonce. Rings
// has the keys of each role. The errors are for the broker's log; a stranger is told
// nothing.
func Verify(rings map[string]*Ring, statement string, signature, nonce []byte) (Claim, error) {
	if statement == "" {
		return Claim{}, errors.New("it shows no key: it was started without --keys")
	}
	words := strings.Split(statement, " ")
	if len(words) != 5 || words[0] != claimVersion {
		return Claim{}, errors.New("it speaks of keys in a way that is not known here")
	}
	id, err := uuid.Parse(words[3])
	if err != nil {
		return Claim{}, errors.New("it names no uuid")
	}
	c := Claim{words[1], words[2], id}
	key, err := base64.RawURLEncoding.DecodeString(words[4])
	ring := rings[c.Role]
	switch {
	case ring == nil:
		return Claim{}, fmt.Errorf("nobody is a %.20q here", c.Role)
	case identity.CheckRealm(c.Realm) != nil: // It becomes part of subjects.
		return Claim{}, errors.New("its realm is none")
	case err != nil || len(key) != ed25519.PublicKeySize || fingerprint(id, key) != id:
		return Claim{}, fmt.Errorf("uuid %v is not its own", id)
	case len(nonce) == 0 || len(signature) != sha256.Size+ed25519.SignatureSize:
		return Claim{}, errors.New("it does not answer the challenge")
	}
	text := challenge(statement, nonce)
	if !ring.isSealed(login, text, signature[:sha256.Size]) {
		return Claim{}, fmt.Errorf("its key is not in the file %q of this registrar", c.Role)
	}
	if !ed25519.Verify(key, text, signature[sha256.Size:]) {
		return Claim{}, fmt.Errorf("uuid %v is not its own", id)
	}
	return c, nil
}

// challenge is what both keys sign.
func challenge(statement string, nonce []byte) []byte {
	return append([]byte(statement+"\n"), nonce...)
}

func seal(key, text []byte) []byte {
	h := hmac.New(sha256.New, key)
	_, _ = h.Write(text) // It never fails.
	return h.Sum(nil)
}

// isSealed reports whether mark is the seal of text by any key of the ring.
func (r *Ring) isSealed(p Purpose, text, mark []byte) bool {
	ok := false
	for _, key := range r.Derive(p) {
		ok = hmac.Equal(seal(key, text), mark) || ok
	}
	return ok
}
