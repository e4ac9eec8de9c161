package backend

import (
	"fmt"
	"strings"
)

// Gateways of release 0.6.0 give some facts only in texts for people. This file alone reads these texts. It can go when
// 0.6.0 is no longer the previous release. Gateways must keep the texts, because programs built with 0.6.0 read them.

// namesSilentNode reports whether the doubt of a list without the field Silent is about a node that does not answer.
func namesSilentNode(doubt string) bool {
	return strings.HasPrefix(doubt, "node ") && strings.HasSuffix(doubt, " does not answer")
}

// limitIn returns the limit in the text of a problem without the field Limit, or zero if it names no number of bytes.
func limitIn(detail string) (limit int) {
	for _, before := range []string{"more than ", "limit of "} {
		if _, rest, ok := strings.Cut(detail, before); ok {
			_, _ = fmt.Sscanf(rest, "%d", &limit) // It then stays zero.
		}
	}
	return limit
}
