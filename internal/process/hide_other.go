//go:build !linux

package process

import (
	"errors"
	"os"
	"runtime"
	"slices"
)

// foundSecrets is empty, because nothing is hidden here.
type foundSecrets struct{}

func (foundSecrets) close() {}

// Outlook returns all secrets as exposed, except for those that are lent or shown.
func (h *Hiding) Outlook(*User) (o Outlook) {
	h.Secrets.mu.Lock()
	defer h.Secrets.mu.Unlock()
	for _, path := range h.Secrets.paths {
		overlaps := func(other string) bool { return isWithin(path, other) || isWithin(other, path) }
		isShown := func(file string) bool { return isWithin(path, file) }
		if _, err := os.Stat(path); err == nil && !slices.ContainsFunc(h.Lent, overlaps) && !slices.ContainsFunc(h.Shown, isShown) {
			o.Exposed = append(o.Exposed, path)
		}
	}
	o.Why = errors.New("this needs Linux, and the system is " + runtime.GOOS)
	return o
}
