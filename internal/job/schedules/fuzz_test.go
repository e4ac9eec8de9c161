package schedules

import (
	"encoding/json"
	"errors"
	"testing"
)

func FuzzDefinition_staysValidAsJSON(f *testing.F) {
	f.Add([]byte(`{"cron":"0 3 * * *","timezone":"Europe/Berlin","actor":"a","endpoint":"e","arg":1,"retries":2,"retry_on":"lost","timeout":"1h"}`))
	f.Add([]byte(`{"cron":"@every 30s","overlap":"wait","actor":"a","args":["-v"],"env":{"A":"b"}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		var d, again Definition
		if json.Unmarshal(data, &d) != nil || d.Check("name") != nil {
			return
		}
		sent, err := json.Marshal(d)
		if err := errors.Join(err, json.Unmarshal(sent, &again), again.Check("name")); err != nil && len(sent) < MaxRequest/2 {
			t.Errorf("%s: %v", sent, err)
		}
	})
}
