package worker_test

import (
	"encoding/json"
	"testing"

	"github.com/tandem-actors/tandem/worker"
)

// A zero that is sent forbids repeats, and one that is missing allows them.
func TestDefaults_tellZeroFromUnset(t *testing.T) {
	t.Parallel()
	for d, want := range map[worker.Defaults]string{
		{}:                       `{}`,
		{Retries: 2}:             `{"retries":2}`,
		{Retries: -1}:            `{"retries":0}`,
		{NoRetries: true}:        `{"retries":0}`,
		{NoRequeueOnDrain: true}: `{"requeue_on_drain":false}`,
		{AtMostOnce: true}:       `{"at_most_once":true}`,
	} {
		var read worker.Defaults
		if err := json.Unmarshal([]byte(want), &read); err != nil {
			t.Fatal(err)
		}
		for _, each := range []worker.Defaults{d, read} {
			if got, err := json.Marshal(each); string(got) != want || err != nil {
				t.Errorf("%+v is sent as %s, %v; want %s", each, got, err, want)
			}
		}
	}
}
