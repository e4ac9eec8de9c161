package job

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func TestTail_hasTheEndOfBothOutputsInOrder(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for _, most := range []int{3, 3000, 3 * MaxTail} {
		var tail tail
		var all []byte
		for range 700 {
			n := 1 + random.IntN(most)
			o := Output{Stdout: bytes.Repeat([]byte{'a' + byte(n%26)}, n)}
			if random.IntN(2) == 0 {
				o = Output{Stderr: bytes.ToUpper(o.Stdout)}
			}
			tail.add(o)
			all = append(append(all[max(0, len(all)-MaxTail-1):], o.Stdout...), o.Stderr...)
			var kept []byte
			for _, piece := range tail.pieces {
				kept = append(append(kept, bytes.ToLower(piece.Stdout)...), bytes.ToUpper(piece.Stderr)...)
			}
			isFull := len(kept) == min(len(all), MaxTail) || len(tail.pieces) == maxPieces
			if !bytes.HasSuffix(all, kept) || !isFull || len(tail.pieces) > maxPieces || tail.isCut != (len(kept) < len(all)) {
				t.Fatalf("of %d bytes it has %d in %d pieces, and is cut: %v", len(all), len(kept), len(tail.pieces), tail.isCut)
			}
		}
	}
}
