package notes

import (
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/trust/provenance"
)

// sample returns the start of a file with one note, and a further note.
func sample() (start, last []byte) {
	start = slices.Concat([]byte(magic), frameOf(header{}), frameOf(note{Kind: begun, Run: identity.UUID{1}}))
	return start, frameOf(note{Kind: ended, Run: identity.UUID{2}, Record: &journal.RunRecord{Result: []byte("42")}})
}

func TestDecode_N2_noticesAnyDamage(t *testing.T) {
	t.Parallel()
	start, last := sample()
	for i := range last {
		flipped := slices.Clone(last)
		flipped[i] ^= 1
		for _, tail := range [][]byte{flipped, last[:max(1, i)], make([]byte, i+1)} {
			if c, err := decode(slices.Concat(start, tail)); err != nil || !c.isDamaged || len(c.runs) != 1 {
				t.Fatalf("with the tail %x, the file says %+v, %v", tail, c, err)
			}
		}
	}
}

// version1 is a file as nodes have written it. Never change it: each later release must read it.
const version1 = `
74616e64656d206e6f74657320310a0000006b7a88f8bea401a201a2646e616d656161647575696450090000000000000000000000000000
0002627b7d02657265616c6d03a501a60164626f6f74026269640364686f73740465626f617264058164636172640681646469736b026466
696c65030704f505f50467636c7573746572000000155395c108a2010102500100000000000000000000000000000000000097e0a514a3a3
010202500200000000000000000000000000000003a201a701500200000000000000000000000000000002a3646e616d6560647575696450
00000000000000000000000000000000646e6f6465a2646e616d6560647575696450000000000000000000000000000000000360046005a2
646e616d65606475756964500000000000000000000000000000000006f607626f6b0342343200000015d435e46ba2010102500300000000
000000000000000000000000000015a081e29aa2010302500300000000000000000000000000000000000003398d1b1da10104
`

func TestDecode_readsVersion1(t *testing.T) {
	t.Parallel()
	m := provenance.Machine{Boot: "boot", ID: "id", Name: "host", Board: "board", Cards: []string{"card"}, Disks: []string{"disk"}}
	end := &journal.RunRecord{Run: journal.Run{ID: identity.UUID{2}, State: journal.RunOK}, Result: []byte("42")}
	want := &content{
		header: header{
			Author: Author{Node: identity.NodeID{Name: "a", UUID: identity.UUID{9}}, Processes: "{}"},
			Realm:  "realm", Cluster: "cluster",
			Provenance: provenance.Provenance{Machine: m, File: "file", Device: 7, IsLocal: true, HasLocks: true},
		},
		runs: map[identity.UUID]note{ // A third run is begun and forgotten.
			{1}: {Kind: begun, Run: identity.UUID{1}},
			{2}: {Kind: ended, Run: identity.UUID{2}, Record: end},
		},
		hasStopped: true,
	}
	data, _ := hex.DecodeString(strings.ReplaceAll(version1, "\n", ""))
	if got, err := decode(data); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(slices.Concat(sample()))
	f.Add([]byte("tandem notes 2\n"))
	_, last := sample()
	f.Add(last[frameHead:])
	f.Fuzz(func(t *testing.T, data []byte) {
		if c, err := decode(data); err == nil && !c.hasStopped && c.leftAt(provenance.Provenance{}).Fate != provenance.Unknown {
			t.Error("a file proves a death to a reader who knows nothing of its machine")
		}
		// Random bytes lack a checksum, so they are also tried as the body of a note.
		start, _ := sample()
		start = binary.BigEndian.AppendUint32(start, uint32(len(data)))
		start = binary.BigEndian.AppendUint32(start, crc32.ChecksumIEEE(data))
		if c, err := decode(append(start, data...)); err != nil || c.isDamaged && len(c.leftAt(provenance.Provenance{}).Begun) != 1 {
			t.Errorf("a bad note has cost an earlier one: %+v, %v", c, err)
		}
	})
}
