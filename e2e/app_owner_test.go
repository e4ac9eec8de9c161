//go:build linux

package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAppOwner_itsJobsHaveItsRightsOnAJoinedMachine(t *testing.T) {
	t.Parallel()
	s := startSoleServer(t)
	login := func(name string) *loneTandem {
		person := s.withHome()
		person.expect(0, ``, strings.Fields(s.expect(0, `^td login `, "token", "login", name))[1:]...)
		return person
	}
	shop, ann := login("shop"), login("ann")
	settings := filepath.Join(s.dir, "node.yaml")
	writeSettings(t, settings, fmt.Sprintf("pools: {app: {command: [sh, -c], protocol: lines, workers: 3, dir: %q, owner: shop, allow: [shop, ann]}}", s.dir))
	awaitJoin(s.withHome().start(append(s.joinLine(), "--config", settings)...))
	job := func(script string) []string { return []string{"exec", "app", "--", script} }
	shop.await(`up`, job("echo up")...)

	waiting := shop.expect(0, ``, "exec", "app", "-d", "--delay=1h", "--label=of-the-web", "--", "true")
	// The owner is a login, so a new cluster refuses.
	owners := filepath.Join(s.state, "keys", "owners")
	const advice = `add the line shop to the file keys/owners`
	shop.expect(7, advice, job("./td schedule list")...)
	shop.expect(7, advice, job("./td runs")...) // An empty list would be a wrong answer.
	shop.expect(0, `a-child`, job("./td logs -f $(./td exec app --queue -- 'echo a-child')")...)
	shop.expect(0, `a-grandchild`, job(`./td exec app -- './td logs -f $(./td exec app --queue -- "echo a-grandchild")'`)...)
	succeed(t, os.WriteFile(owners, []byte("*\nshop\n"), 0o600))

	shop.expect(0, `of-the-web`, job("./td runs -o json")...)
	shop.expect(0, ``, job("./td cancel "+waiting+" --reason enough")...)
	shop.await(`enough`, job("./td explain "+waiting)...)
	batch := shop.expect(0, ``, job("echo true | ./td exec --each - --queue app 2>/dev/null")...)
	shop.expect(0, ``, job("./td wait "+batch)...)
	shop.expect(0, ``, job("./td schedule add leap app --cron '0 0 29 2 *' -- true")...)
	shop.expect(0, `leap`, "schedule", "list")
	list := job("./td schedule list")
	ann.expect(7, `the token of a job does not allow`, list...)

	// The line that release 0.6.0 has written includes no login.
	succeed(t, os.WriteFile(owners, []byte("*\n"), 0o600))
	shop.expect(7, advice, list...)

	// Once more, as in a cluster that has come from release 0.5.0.
	succeed(t, os.Remove(owners))
	shop.expect(7, advice, list...)
	shop.await(advice, job("./td batch "+batch+" 2>&1")...)
	succeed(t, os.WriteFile(owners, []byte("shop\n"), 0o600))
	shop.expect(0, `leap`, list...)

	chain := shop.expect(0, ``, "exec", "app", "--queue", "--", "until [ -e revoked ]; do sleep 0.05; done; ./td wait $(./td exec app --queue -- './td schedule list')")
	s.expect(0, `revoked the login token`, "token", "revoke", "shop")
	succeed(t, os.WriteFile(filepath.Join(s.dir, "revoked"), nil, 0o600))
	s.expect(0, ``, "wait", chain)
}
