package daemon

import (
	"encoding/csv"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/usertext"
)

const (
	// QueueForVar has names for [Config].QueueFor, with commas between them.
	QueueForVar = "TANDEM_QUEUE_FOR"
	// temporaryVar says that the state directory ends with the machine, as in a pod without a volume.
	temporaryVar = "TANDEM_STATE_TEMPORARY"
)

// ReadQueueEnv adds what the variables say about the queue to cfg. It returns an error for a name that no pool can have.
func ReadQueueEnv(cfg *Config) error {
	cfg.IsStateTemporary = usertext.Env(temporaryVar) == "true"
	if text := usertext.Env(QueueForVar); text != "" {
		more, err := csv.NewReader(strings.NewReader(text)).Read() // As the flag does.
		if err != nil {
			return err
		}
		cfg.QueueFor = append(cfg.QueueFor, more...)
	}
	for _, name := range cfg.QueueFor {
		if err := identity.CheckName(name); err != nil {
			return err
		}
	}
	return nil
}
