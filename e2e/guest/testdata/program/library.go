package main

import (
	_ "github.com/tandem-actors/tandem/builtin/echo"
	_ "github.com/tandem-actors/tandem/builtin/search"
	_ "github.com/tandem-actors/tandem/client"
	_ "github.com/tandem-actors/tandem/cluster"
	_ "github.com/tandem-actors/tandem/context"
	_ "github.com/tandem-actors/tandem/discovery"
	_ "github.com/tandem-actors/tandem/fault"
	_ "github.com/tandem-actors/tandem/identity"
	_ "github.com/tandem-actors/tandem/internal/journal"
	_ "github.com/tandem-actors/tandem/telemetry"
	_ "github.com/tandem-actors/tandem/transport"
	_ "github.com/tandem-actors/tandem/worker"
	_ "github.com/tandem-actors/tandem/worker/otelworker"
)
