package defaultdir

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
)

func FuzzLabel_keepsADirectoryForItsOwner(f *testing.F) {
	root := f.TempDir()
	path := filepath.Join(root, "a")
	if err := os.Mkdir(path, 0o700); err != nil {
		f.Fatal(err)
	}
	seed, _ := json.Marshal(Label{Owner: Owner{Host: "a", Name: "b", Realm: "default"}, Address: ":4222", Gossip: ":7946"})
	f.Add(seed)
	f.Add([]byte(`{"host":"a","keys":7}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		if err := os.WriteFile(filepath.Join(path, labelFile), data, 0o600); err != nil {
			t.Fatal(err)
		}
		var written Label
		isWhole := json.Unmarshal(data, &written) == nil
		all, err := list(root)
		if got := candidates(all, written); err != nil || isWhole != (len(got) == 1) {
			t.Errorf("the owner gets %+v, %v", got, err)
		}
		written.KeysID += "new"
		if got := candidates(all, written); len(got) > 0 {
			t.Errorf("a registrar with other keys gets %+v", got)
		}
	})
}
