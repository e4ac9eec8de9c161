package driver

import (
	"fmt"
	"strings"

	"github.com/tandem-actors/tandem/identity"
)

// ReasonOf returns the text of the cause of a cancel, which may be empty, and whether it is a kill.
func ReasonOf(cause error) (reason string, isKill bool) {
	c := NewCancel(identity.ActorID{}, cause)
	if c.Cause != nil {
		reason = strings.ToValidUTF8(fmt.Sprintf("%.1024s", c.Cause.Error()), "\uFFFD") // Gateways refuse a longer one.
	}
	return reason, c.Kill
}
