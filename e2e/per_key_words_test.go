//go:build linux

package e2e_test

import (
	"fmt"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestPerKey_showsKeysAsTheyWereGivenAndTakesThemBack(t *testing.T) {
	t.Parallel()
	local := start(t, nil, "node", "local", "--nodes", "1")
	registrar := local.prints(1, `^  registrar .*(http://\S+)`)[1]
	r := joinReloading(t, local.prints(1, `^  registrar .* (nats://\S+)$`)[1], "pools:\n"+strings.Replace(keyPool("s", "one"), "}", ", shared_keys: true}", 1))
	ours := regexp.MustCompile(`kind:|%2F|%C3|%20|absorbed|context|\x1b`)
	shows := func(want, command string, args ...string) {
		t.Helper()
		testkit.Retry(t, func() error {
			out, errOut, _ := run(t, nil, command, args...)
			text := out + errOut
			if !strings.Contains(text, want) || ours.MatchString(text) {
				return fmt.Errorf("%s %q prints, in place of %q:\n%s", command, args, want, text)
			}
			return nil
		})
	}
	const name, shown = "entity:s:a%2Fb%20%C3%A9%1B", "entity:s:a/b é%1B"
	r.wantCall(url.PathEscape(name)+"/who", "200")
	gate := filepath.Join(r.dir, "gate")
	job := start(t, nil, "node", "exec", "--join", r.registrar, shown+"/hold", "--json", `"`+gate+`"`)
	r.prints(1, `"line":"holding"`)

	shows("job   "+shown, "node", "ps", "--join", r.registrar)
	shows("\n  s  1 of 5 workers busy", "node", "top", "--registrar", registrar)
	shows("\n  "+shown+"\n", "node", "top", "--registrar", registrar)
	shows(`holds the name "`+shown, "node", "explain", "--registrar", registrar, shown)
	shows(`"`+shown+`" declares`, "node", "exec", "--join", r.registrar, shown+"/nope")
	shows("call entity:s:KEY", "node", "exec", "--gateway", r.url, "s/who")
	for _, typed := range []string{shown, "s"} {
		for _, command := range []string{"list", "find", "wait"} {
			shows("\n"+typed+"  ", "registrar", command, "--registrar", registrar, typed)
		}
	}
	shows("\n"+shown+"  ", "registrar", "list", "--leases", "--registrar", registrar, shown)
	if got := r.call(url.PathEscape(name)+"/nope", "{}"); !strings.Contains(got, shown) {
		t.Errorf("the problem is %s", got)
	}
	if out, _, _ := run(t, nil, "registrar", "list", "--registrar", registrar, "-o", "name"); !strings.Contains(out, name+"\n") || !strings.Contains(out, "kind:s\n") {
		t.Errorf("programs get the names %q", out)
	}

	var id string
	testkit.Eventually(t, "the id of the job", func() bool {
		id, _, _ = run(t, nil, "node", "ps", "--join", r.registrar, "-q")
		id = strings.TrimSpace(id)
		return len(id) == 36
	})
	shows("canceled job "+id[28:]+", hold of "+shown, "node", "cancel", "--join", r.registrar, "--kill", id)
	job.wait()
	shows("job "+id+": hold of "+shown, "node", "explain", "--registrar", registrar, id)
	shows("1 actor and 1 job", "node", "explain", "--registrar", registrar, id)

	// The name of this key is cut, and ends with a hash.
	r.wantCall(url.PathEscape("entity:s:"+strings.Repeat("é", 100))+"/who", "200")
	var cut string
	testkit.Eventually(t, "the long key is listed", func() bool {
		table, _, _ := run(t, nil, "registrar", "list", "--registrar", registrar)
		cut = regexp.MustCompile(`entity:s:éé\S+`).FindString(table)
		return cut != ""
	})
	for _, typed := range []string{cut, "s"} {
		if out, errOut, code := run(t, nil, "node", "cancel", "--gateway", r.url, typed); code != 0 || !strings.HasPrefix(out, "canceled "+typed+"@") {
			t.Errorf("the cancel of %q prints %s%s", typed, out, errOut)
		}
	}
}
