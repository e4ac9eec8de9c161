package directory

// MaxActors returns how many actors the node of a *discovery.Client may register. The limit is lower until a registrar
// has answered, and while one of an earlier release does. Package discovery sets the function.
var MaxActors func(client any) int
