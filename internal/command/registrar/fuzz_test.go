package registrar

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/tandem-actors/tandem/internal/registrar/daemon"
)

func FuzzReadyFile_destroysNoOtherData(f *testing.F) {
	path := filepath.Join(f.TempDir(), "ready")
	ready := daemon.Ready{PID: 7, HTTPURL: "http://a.example:1", GossipAddr: "a.example:2"}
	seed, _ := json.Marshal(ready)
	f.Add(seed)
	f.Add([]byte(`{"pid":7}`))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, data []byte) {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		file := readyFile{path: path}
		refusal := file.write(ready)
		if err := file.remove(); err != nil {
			t.Fatal(err)
		}
		var old daemon.Ready
		isOther := len(data) > 0 && (json.Unmarshal(data, &old) != nil || old.GossipAddr == "")
		if text, _ := os.ReadFile(path); (isOther || refusal != nil) && !bytes.Equal(text, data) {
			t.Errorf("%q has become %q: %v", data, text, refusal)
		}
	})
}
