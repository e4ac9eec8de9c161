package memlimit

import (
	"testing"
	"testing/fstest"
)

func TestRead(t *testing.T) {
	const unit = "system.slice/tandem-node.service"
	for name, tt := range map[string]struct {
		groups string
		files  map[string]string
		want   int64
	}{
		"not Linux":        {},
		"no limit":         {"0::/", map[string]string{"memory.max": "max\n"}, 0},
		"container":        {"0::/", map[string]string{"memory.max": "256\n"}, 256},
		"systemd":          {"0::/" + unit, map[string]string{unit + "/memory.max": "512\n"}, 512},
		"MemoryHigh":       {"0::/" + unit, map[string]string{unit + "/memory.max": "512\n", unit + "/memory.high": "400\n"}, 400},
		"slice":            {"0::/" + unit + "/node", map[string]string{unit + "/memory.max": "max\n", "system.slice/memory.max": "128\n"}, 128},
		"another unit":     {"0::/" + unit, map[string]string{"user.slice/memory.max": "128\n"}, 0},
		"version 1":        {"5:pids:/\n4:memory:/a/b\n0::/", map[string]string{"memory/a/memory.limit_in_bytes": "64\n"}, 64},
		"version 1, none":  {"4:memory:/", map[string]string{"memory/memory.limit_in_bytes": "9223372036854771712\n"}, 0},
		"version 1, moved": {"4:memory:/docker/f00d", map[string]string{"memory/memory.limit_in_bytes": "32\n"}, 32},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(tt.groups)}}
		for file, text := range tt.files {
			root["sys/fs/cgroup/"+file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := read(root); got != tt.want {
			t.Errorf("%s: %d, want %d", name, got, tt.want)
		}
	}
}

func TestPercentFor_onlySmallHeapsGetHeadroom(t *testing.T) {
	for live, want := range map[uint64]int{0: 400, 4 << 20: 400, 5 << 20: 300, 8 << 20: 200, 9 << 20: 100, 1 << 40: 100} {
		if got := percentFor(live); got != want {
			t.Errorf("percentFor(%d) = %d, want %d", live, got, want)
		}
	}
}
