package keys

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// A Scope is what the owner of a token may do by HTTP.
type Scope string

// The scopes.
const (
	Observe Scope = "observe" // See what there is, and metrics.
	Tools   Scope = "tools"   // Use the tools at /mcp, and nothing else.
	Call    Scope = "call"    // Run endpoints and tools; list and cancel one's own work.
	Cancel  Scope = "cancel"  // Cancel actors and everyone's work.
	Admin   Scope = "admin"   // Everything; also evict nodes and drain registrars.
)

// Scopes are all scopes.
var Scopes = []Scope{Observe, Tools, Call, Cancel, Admin}

func parseScope(word string) (Scope, error) {
	for _, s := range Scopes {
		if strings.EqualFold(word, string(s)) {
			return s, nil
		}
	}
	if len(word) >= minToken { // The word may be a token in the wrong column, so do not print it.
		word = "..."
	}
	return "", fmt.Errorf("scope %q is none of observe, tools, call, cancel and admin", word)
}

// allows reports whether g includes the scope need. Admin includes every scope, and Call includes Tools.
func (g grant) allows(need Scope) bool {
	return slices.ContainsFunc(g.scopes, func(s Scope) bool {
		isWider := s == Admin || s == Call && need == Tools
		return s == need || isWider
	})
}

func (g grant) hasExpired(now time.Time) bool { return !g.expires.IsZero() && !now.Before(g.expires) }
