package transport

import (
	"encoding/json"
	"testing"
)

// A wrong "nobody subscribes" would end the links of a live node. Here, only one of two servers lists its connections.
func FuzzSurvey_waitsForEachServer(f *testing.F) {
	f.Add([]byte(`{"server":{"id":"A"},"data":{"offset":0,"connections":[{"subscriptions_list":["a.*"]}]}}`))
	f.Add([]byte(`{"server":{"id":"A"},"data":{"offset":64,"connections":[{"subscriptions_list":["a.b"]}]}}`))
	f.Add([]byte(`{"server":{"id":"B"},"data":{"routes":[{"remote_id":"A"}]}}`))
	f.Add([]byte(`{"server":{"id":"A"},"error":{"code":400}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		s := &survey{subject: "a.b", pages: map[string]int{}, complete: map[string]bool{}, linked: map[string][]string{}}
		s.addPage(data)
		s.addRoutes(data)
		s.addRoutes([]byte(`{"server":{"id":"A"},"data":{"routes":[{"remote_id":"B"}]}}`))
		if s.isFinished() && !s.holds {
			t.Errorf("one answer counts for two servers: %+v", s)
		}
	})
}

func FuzzAdvisory_namesNoConnectionIfDamaged(f *testing.F) {
	f.Add([]byte(`{"type":"io.nats.server.advisory.v1.client_disconnect","client":{"acc":"A","name":"a"},"reason":"Client Closed"}`))
	f.Add([]byte(`{"client":{"name":"a"},"client":7}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		var advisory struct{ Client map[string]json.RawMessage }
		if name := endedConnection(data); name != "" && json.Unmarshal(data, &advisory) != nil {
			t.Errorf("connection %q counts as ended", name)
		}
	})
}
