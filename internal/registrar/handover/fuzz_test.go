package handover

import (
	"archive/tar"
	"bytes"
	"os"
	"testing"
)

func FuzzUnpack_writesOnlyItsOwnFiles(f *testing.F) {
	var seed bytes.Buffer
	w := tar.NewWriter(&seed)
	for _, name := range []string{idFile, "other", "state"} {
		w.WriteHeader(&tar.Header{Name: name, Size: 4})
		w.Write([]byte("data"))
		f.Add(bytes.Clone(seed.Bytes()))
	}
	f.Add(seed.Bytes()[:seed.Len()-1])
	f.Fuzz(func(t *testing.T, data []byte) {
		c := Client{Dir: t.TempDir(), Files: []string{"state"}}
		if err := c.unpack(bytes.NewReader(data)); (err != nil) != c.isEmpty() {
			t.Errorf("the error is %v, but isEmpty is %v", err, c.isEmpty())
		}
		written, _ := os.ReadDir(c.Dir)
		for _, file := range written {
			if name := file.Name(); name != idFile && name != "state" {
				t.Errorf("it has written %s", name)
			}
		}
	})
}
