package telemetry_test

import (
	"fmt"

	"github.com/tandem-actors/tandem/telemetry"
)

// A call has two spans. A sampler or a trace query can select them by these names.
func Example() {
	fmt.Println(telemetry.OpenSpan("crawler", "fetch"))
	fmt.Println(telemetry.RunSpan("crawler", "fetch"))
	// Output:
	// crawler/fetch
	// run crawler/fetch
}
