package process

import (
	"context"
	"errors"
	"fmt"
)

// ErrAlive is matched by the error of [Lineage.End] if the process of the lineage still runs.
var ErrAlive = errors.New("it still runs")

// A Lineage identifies one process and all trees that it ever starts. The process stores it as JSON before its first
// tree, so that a successor can end what is left.
type Lineage struct {
	Boot      string `json:"boot,omitempty"`      // See [BootID].
	Namespace string `json:"namespace,omitempty"` // The PID namespace.
	PID       int    `json:"pid"`                 // In that namespace.
	Start     int64  `json:"start,omitempty"`     // In ticks since boot.
	// EndsNamespace says that the kernel kills all processes of the namespace when this one ends, as in a container.
	EndsNamespace bool `json:"ends_namespace,omitempty"`
	// Lock is zero unless [LockLineage] has taken one.
	Lock Lock `json:"lock,omitzero"`

	Tag    uint64   `json:"tag,omitempty,string"` // What the tags of its trees have in common; 0 if they have none.
	Groups []string `json:"groups,omitempty"`     // The control groups below which its trees get theirs.
	Tmp    string   `json:"tmp,omitempty"`        // Where its trees get their temporary directories.
}

// A Lock is held by all processes of a lineage.
type Lock struct {
	Inode  uint64 `json:"inode,string"` // Of its file.
	Offset int64  `json:"offset,string"`
	// Dir has the file. The caller of [Lineage.End] sets it, because its container may have that at another path.
	Dir string `json:"-"`
}

// End kills what the process of l has left, and removes its control groups and temporary directories. It returns how
// many processes it has found, and a nil error only if all are gone. It may be repeated.
//
// The caller must know that l is of this machine. It must also know that the process has ended, for example by a lock,
// because End cannot see into other containers. If End does see the process, it touches nothing and returns [ErrAlive].
//
// The error matches [ErrCannotTell] if processes may be left that End can never find. Any other error says that
// processes were still there when ctx was done, or hold the lock in another container.
func (l Lineage) End(ctx context.Context) (killed int, err error) {
	if boot := BootID(); boot == "" || l.Boot == "" || boot == l.Boot {
		killed, err = l.endProcesses(ctx)
	}
	if err != nil {
		return killed, fmt.Errorf("end what process %d has left: %w", l.PID, err)
	}
	removeOldTmps(l.Tmp)
	return killed, nil
}
