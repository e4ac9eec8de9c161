//go:build !grpcnotrace

package otelsetup

import "github.com/tandem-actors/tandem/internal/base/defaultmux"

// gRPC imports this package, unless the build has the tag above.
func init() { defaultmux.Remove("golang.org/x/net/trace") }
