package transfer

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/tandem-actors/tandem/internal/job/archive"
)

// storeLinks stores each link after those through which it leads, and then the broken ones, see F4.
func (t *fetch) storeLinks() error {
	for count := 0; count != len(t.links); {
		waiting := t.links
		count, t.links = len(waiting), nil
		for _, e := range waiting {
			if t.isBroken(e) {
				t.links = append(t.links, e)
				continue
			}
			delete(t.withheld, e.Name)
			t.targets[e.Name] = e.Target
			if err := t.store(e, t.linkFacts(e)); err != nil {
				return err
			}
		}
	}
	for _, e := range t.links {
		f := t.linkFacts(e)
		f.isBroken = true
		if err := t.store(e, f); err != nil {
			return err
		}
	}
	for _, e := range t.links {
		t.reportIfDangling(e)
	}
	return nil
}

func (t *fetch) reportIfDangling(e *archive.Entry) {
	if target, _ := t.into.Readlink(e.Name); filepath.ToSlash(target) != e.Target { // It has got another name.
		return
	}
	if !t.isBroken(e) { // It leads to a directory that was created for it.
		return
	}
	line := fmt.Sprintf("%q is a link to %q, which was not fetched", t.shown(e.Name, path.Base(e.Name)), e.Target)
	// A directory may have any links, and the user's own link is no result.
	if f := t.linkFacts(e); t.plan.selectsDirOf(e.Name) || f.fetched == f.sent {
		t.warn("%s", line)
	} else {
		t.conflicts.addLine(leadsNowhere, line)
	}
}

func (t *fetch) linkFacts(e *archive.Entry) *facts {
	f := t.factsOf(e)
	f.fetched = archive.SumOfLink(e.Target)
	return f
}

// isBroken reports whether the link e would lead to nothing of the job, or to the file that it replaces.
func (t *fetch) isBroken(e *archive.Entry) bool {
	name := path.Join(path.Dir(e.Name), e.Target)
	target, err := t.into.Stat(name)
	if err != nil || !t.isOfJob(e.Name, name, maxLinks) {
		return true
	}
	local, err := t.into.Lstat(e.Name)
	return err == nil && os.SameFile(target, local)
}

// maxLinks is how many links a path may pass, as in Linux.
const maxLinks = 40

// isOfJob reports whether the target of a link has been fetched, or was sent from its path here. It follows at most
// hops fetched links.
func (t *fetch) isOfJob(link, target string, hops int) bool {
	if target == "." || strings.HasPrefix(link, target+"/") {
		return true
	}
	for name := target; name != "." && !t.withheld[name]; name = path.Dir(name) {
		if next, ok := t.targets[name]; ok {
			return hops > 0 && t.isOfJob(name, path.Join(path.Dir(name), next, target[len(name):]), hops-1)
		}
		sent := t.entries[keyOf(name)]
		if name == target && (t.arrived[keyOf(name)] || sent.isHome) {
			return true
		}
		if sent.isHome && sent.mode&fs.ModeSymlink != 0 { // The path leads through a link of the user's own.
			return true
		}
	}
	return false
}
