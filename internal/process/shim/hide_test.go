package shim

import (
	"reflect"
	"testing"
)

func FuzzCovers(f *testing.F) {
	f.Add("/a\tb\n", "\"c\"", "\xff\xfe\x00d\n", uint64(1)<<63)
	f.Fuzz(func(t *testing.T, path, name, content string, inode uint64) {
		_, _ = parseCovers(content) // It must not panic.
		want := []Cover{{Path: path, Inode: inode, Files: []File{{Name: name, Mode: 0o400, Content: content}}}, {Path: name}}
		if got, err := parseCovers(string(EncodeCovers(want))); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v, want %+v", got, err, want)
		}
	})
}
