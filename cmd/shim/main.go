// Command shim runs one program, and ends it together with all of its descendants. Programs that use Tandem start
// it if it is in their directory. See internal/process/shim.
package main

import "github.com/tandem-actors/tandem/internal/process/shim"

func main() { shim.Main() }
