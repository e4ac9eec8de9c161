package shim

import (
	"encoding/binary"
	"encoding/json"
	"slices"
	"testing"
)

func frame(text string) string {
	return string(binary.BigEndian.AppendUint32(nil, uint32(len(text)))) + text
}

func TestAnsweredJobs_findsOnlyRealAnswers(t *testing.T) {
	t.Parallel()
	result := frame(`{"frame":"result","id":12,"value":"long"}`) // It has 45 bytes.
	for frames, want := range map[string][]uint64{
		"":          nil,
		result:      {12},
		result[:40]: {12},
		result[:28]: nil, // It ends within the id.
		result[2:]:  nil,

		`[10,` + result[4:]: nil,
		frame(`{"value": ["\"}"], "id": 3, "frame": "error"}`) + result:     {3, 12},
		frame(`{"frame":"canceled","id":3}`):                                nil,
		frame(`{"frame":"message","id":3,"value":{"a":1,"frame":"error"}}`): nil,
		frame(`{"frame":"message","id":3,"bytes":45}`) + result + result:    {12},
		frame(`{"frame":"message","id":3,"text":99}`) + result:              nil,
	} {
		if got := answeredJobs(frames); !slices.Equal(got, want) {
			t.Errorf("answeredJobs(%q) = %v, want %v", frames, got, want)
		}
	}
}

func FuzzAnsweredJobs_ignoresValues(f *testing.F) {
	f.Add(`{"frame":"result","id":1}`)
	f.Add(`"\\\",\"frame\":\"result\"}"`)
	f.Add(frame(`{"bytes":-1}`) + "\x00\x00\x00\x00{")
	f.Fuzz(func(t *testing.T, value string) {
		answeredJobs(value)
		frames := frame(`{"frame":"message","id":1,"value":`+value+`}`) + frame(`{"value":`+value+`,"frame":"result","id":2}`)
		if got := answeredJobs(frames); json.Valid([]byte(value)) && !slices.Equal(got, []uint64{2}) {
			t.Errorf("answeredJobs(%q) = %v, want [2]", frames, got)
		}
	})
}
