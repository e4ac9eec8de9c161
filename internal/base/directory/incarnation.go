package directory

// Incarnation returns a number that grows when the node of a *discovery.Client returns from an eviction. Package
// discovery sets it.
var Incarnation func(client any) uint64
