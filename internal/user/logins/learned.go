package logins

import (
	"crypto/sha256"
	"fmt"
	"os"
)

// ForgetLearned removes the file in which the Python and TypeScript clients keep a newer list of the servers of c. They
// may have learned it from the trial of a backup.
func (c *Cluster) ForgetLearned() {
	digest := sha256.Sum256([]byte(c.Gateway + "\n" + c.CA))
	if path, err := PathOf(fmt.Sprintf("servers-%x", digest[:8])); err == nil {
		_ = os.Remove(path) // Most logins have none.
	}
}
