package observe

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/telemetry"
)

func TestNameTable_keepsDeclaredNames(t *testing.T) {
	t.Parallel()
	var names nameTable
	for name, want := range map[string]string{
		"images": "images", "gpu-2": "gpu-2", "model-20240229": "model-20240229", "kind:cart": "kind:cart",
		"entity:cart:ann": "entity:cart", "entity:cart:": "entity:cart",
		"job-01a282e3-bd79-7b98-bcf9-ad2efe003c82": "job-#", "9f2c41d07ab39f2c.reader": "#.reader",
	} {
		if first, again := names.short(name), names.short(name); first != want || again != want {
			t.Errorf("%q becomes %q and %q, want %q", name, first, again, want)
		}
	}
}

func TestNameTable_boundsGeneratedNames(t *testing.T) {
	t.Parallel()
	var names nameTable
	for i := range 2 * maxNames {
		name := fmt.Sprint("session-", i)
		if got := names.short(name); (got == name) != (i < maxNumbered) || got != name && got != "session-#" {
			t.Fatalf("%q becomes %q", name, got)
		}
	}
	if first, other := names.short("session-0"), names.short("images"); first != "session-#" || other != "images" {
		t.Errorf("the first session is %q, and a later pool %q", first, other)
	}
	last := ""
	for i := range maxNames {
		last = names.short(strings.Map(func(digit rune) rune { return digit - '0' + 'q' }, fmt.Sprint(i)))
	}
	if n := len(names.state.Load().short); last != telemetry.Other || n != maxNames || names.short("images") != "images" {
		t.Errorf("with %d names, a new one becomes %q, and a known one %q", n, last, names.short("images"))
	}
}
