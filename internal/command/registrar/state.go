package registrar

// Only the chart sets these, so they are variables, which no help lists.
const (
	handoverVar       = "TANDEM_HANDOVER"        // See [daemon.Config].Handover.
	handoverServerVar = "TANDEM_HANDOVER_SERVER" // A host:port, where serve runs a handover server in place of a registrar.
	handoverKeysVar   = "TANDEM_HANDOVER_KEYS"   // The directory with that server's registrar key.
)
