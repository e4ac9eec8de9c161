package enroll

import (
	"encoding/json"
	"time"

	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/trust/issuer"
)

const (
	// DescribeInterval is how often a node repeats its description, for servers that have started since.
	DescribeInterval = 30 * time.Second
	// MaxDescription is how many bytes an encoded description may have.
	MaxDescription = 8 << 10
)

// A Description is what a node tells the servers about itself, for the list of machines. Nobody checks it.
type Description struct {
	KeyHash    string        `json:"key_hash,omitempty"` // See [HashIn].
	Address    string        `json:"address,omitempty"`
	IsTunneled bool          `json:"tunneled,omitempty"`
	Pools      []MachinePool `json:"pools,omitempty"` // Sorted by their names.
	// Boot is the id of the boot of its system. It tells clones apart that have one key.
	Boot string `json:"boot,omitempty"`
	// Cordon is the one that the node obeys. It is nil in a stored record.
	Cordon *Cordon `json:"cordon,omitempty"`
}

// Describe returns the description of a node on this machine that has the directory keys, without its pools and cordon.
func Describe(keys, boot string, isTunneled bool) Description {
	d := Description{KeyHash: HashIn(keys), Boot: boot, IsTunneled: isTunneled}
	if own := issuer.OwnAddresses(); len(own) > 0 {
		d.Address = own[0].String()
	}
	return d
}

// A MachinePool is a pool that a node runs.
type MachinePool struct {
	Name string `json:"name"`
	Code string `json:"code,omitempty" doc:"A hash of the source files of its app. It is the same on all machines that have these files."`
}

// DescriptionSubject returns where the node with that uuid publishes its description. Brokers let no other node do that.
func DescriptionSubject(realm, node string) string {
	return namespace.Of(realm) + "reg.in.about." + node
}

// Encode returns d with as many of its pools as fit.
func (d Description) Encode() []byte {
	for {
		data, _ := json.Marshal(d) // It cannot fail.
		if len(data) <= MaxDescription || len(d.Pools) == 0 {
			return data
		}
		d.Pools = d.Pools[:len(d.Pools)*3/4]
	}
}
