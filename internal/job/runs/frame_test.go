package runs

import "testing"

func FuzzBlock(f *testing.F) {
	f.Add([]byte("\x01\x01a\x02\x05b"))
	f.Add([]byte("\x01\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"))
	f.Fuzz(func(t *testing.T, data []byte) {
		size := 0
		for frame := range (Block{1, data}).Frames() {
			size += 2 + len(frame.Data)
		}
		if size > len(data) {
			t.Errorf("%d bytes of frames in %d", size, len(data))
		}
	})
}
