// Command cross is go vet for another system, which GOOS and GOARCH name. It reads dependencies from
// their source. go vet compiles them first, which takes several minutes for each system.
package main

import (
	"golang.org/x/tools/go/analysis/multichecker"
	"golang.org/x/tools/go/analysis/suite/vet"
)

func main() { multichecker.Main(vet.Suite...) }
