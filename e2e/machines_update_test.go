//go:build linux

package e2e_test

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestLongUpdate_needsNoNewTokenOrLogin(t *testing.T) {
	old := filepath.Join(earlierRelease(t), "tandem")
	t.Parallel()
	all := newComputers(t, "a", "b", "c", "early", "late", "laptop")
	servers, laptop := all[:3], all[5]
	early, late := all[3], all[4]
	oldTandem := func(c *computer, line string, more ...string) *program {
		return c.command(nil, old, append(strings.Fields(line), more...)...)
	}
	works := func(tandem func(*computer, string, ...string) *program, pool string) {
		t.Helper()
		askUntil(t, "a job on "+pool, func() bool {
			return tandem(laptop, "exec --queue "+pool).wait() == 0 && tandem(laptop, "exec "+pool).wait() == 0
		})
	}
	lists := func(rows ...string) {
		t.Helper()
		askUntil(t, "the machines "+strings.Join(rows, " and "), func() bool {
			list := laptop.tandem("machines")
			list.wait()
			text := strings.Join(strings.Fields(strings.Join(list.printed(), " ")), " ")
			return strings.Contains(text, rows[0]) && strings.Contains(text, rows[1])
		})
	}
	running := []*program{oldTandem(servers[0], "server")}
	join := running[0].prints(1, `^  tandem (join \S+ --token \S+)$`)[1]
	oldTandem(laptop, running[0].prints(1, `^  tandem (login \S+ --token \S+)$`)[1]).prints(1, `current cluster`)
	further := oldTandem(servers[0], "token server").prints(1, `^tandem (.*)$`)[1]
	for _, s := range servers[1:] {
		running = append(running, oldTandem(s, further))
		running[len(running)-1].prints(1, `^Tandem server `)
	}
	first, second := oldTandem(early, join, "--pool=early=true"), oldTandem(late, join, "--pool=late=true")
	works(oldTandem, "early")
	works(oldTandem, "late")

	first.stop(syscall.SIGTERM) // One machine comes before the servers, against the order of the manual.
	first = early.tandem("join --pool=early=true")
	for i, s := range servers {
		works(oldTandem, "early")
		running[i].stop(syscall.SIGTERM)
		s.tandem("server").prints(1, `^Tandem server `)
		works((*computer).tandem, "late")
	}
	lists("early up own", "late up shared")
	laptop.exits(1, `update it first`, "machines remove late")
	second.stop(syscall.SIGTERM)
	second = late.tandem(join, "--pool=late=true")
	lists("early up own", "late up own")
	works(oldTandem, "late")

	second.stop(syscall.SIGTERM) // The old commands work with the new key, and leave the keys of machines alone.
	oldTandem(late, "join --pool=late=true")
	oldTandem(servers[0], "token login alice").prints(1, `^tandem login`)
	works(oldTandem, "late")
	laptop.exits(0, `once had the key that nodes share`, "machines remove early late")
	first.prints(1, `this machine was removed`)
	laptop.exits(3, `late`, "registrar find late")
}
