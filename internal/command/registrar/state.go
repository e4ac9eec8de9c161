package registrar

// The chart sets these variables. They are not flags, which the images of earlier releases would refuse.
const (
	handoverVar       = "TANDEM_HANDOVER"        // See [daemon.Config].Handover.
	handoverServerVar = "TANDEM_HANDOVER_SERVER" // A host:port, where serve runs a handover server in place of a registrar.
	handoverKeysVar   = "TANDEM_HANDOVER_KEYS"   // The directory with that server's registrar key.
)
