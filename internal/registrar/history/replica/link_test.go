package replica

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

func TestLink_deliversOnlyWholeMessages(t *testing.T) {
	t.Parallel()
	data := store.Marshal(message{Raft: []byte("abcdef")})
	size := len(data)
	part := func(from, end int) piece { return piece{Message: 1, Offset: from, Size: size, Data: data[from:end]} }
	first := part(0, size-4)
	second, third := part(size-4, size-2), part(size-2, size)
	for name, c := range map[string]struct {
		pieces []piece
		want   []string
	}{
		"in order":   {[]piece{first, second, third}, []string{"abcdef"}},
		"repeated":   {[]piece{first, second, second, third}, []string{"abcdef"}},
		"swapped":    {[]piece{first, third, second}, nil},
		"unfinished": {[]piece{first, second}, nil},
		"no message": {[]piece{{Size: 1, Data: []byte{0xff}}}, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			a, b := slowLinks(t)
			var got []string
			b.listen("b", func(data []byte) { got = append(got, string(data)) })
			for _, p := range c.pieces {
				a.bus.Publish(a.prefix+"b", "", store.Marshal(p))
			}
			time.Sleep(time.Second)
			synctest.Wait()
			if !slices.Equal(got, c.want) {
				t.Errorf("%s: %q arrives, want %q", name, got, c.want)
			}
		})
	}
}
