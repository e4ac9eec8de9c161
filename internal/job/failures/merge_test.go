package failures

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/journal"
)

var (
	users  = []string{"ann", "bob", "cyd", "dee", "eve", "fred", "gus", "hal", "ida", "user7", "o'brien", "Zoë"}
	people = []string{"Ann Lee", "Bob", "Mary Jane Watson", "José Núñez", "Bob van Dyke", "Ana de la Cruz"}
	hosts  = []string{"db.example.com", "cache-1.eu.internal.net", "mail.example.org", "10.0.0.7", "localhost"}
	mails  = []string{"ann@example.com", "no-reply@example.org", "bob.lee+x@mail.test"}
	files  = []string{"report.pdf", "error.log", "in/a.png", "IMG_0042.jpg", "Makefile"}
	titles = []string{"report.pdf", "my new notes.txt", "Q3 plan", "budget"}
	keys   = []string{"size", "model", "user_id", "name", "createdAt"}
)

// causes has messages as Go, Python and programs write them, with the values for their %[1]s. Each is one cause.
var causes = map[string][]string{
	"smtp: the mailbox of %[1]s is full":                                   users,
	"smtp: the mailbox of %[1]s is locked":                                 users,
	"smtp: the calendar of %[1]s is full":                                  users,
	"%[1]s has no mailbox":                                                 users,
	"%[1]s's card was declined":                                            users,
	"%[1]s's card was stolen":                                              users,
	"no such user: %[1]s":                                                  users[:3],
	`user "%[1]s" not found`:                                               users[:2],
	`user "%[1]s" is suspended`:                                            users[:2],
	"cannot move %[1]s's files to %[1]s-old":                               users[:9],
	"transfer from %[1]s to %[1]sson failed: insufficient funds":           users[:3],
	`pq: password authentication failed for user "%[1]s"`:                  users,
	`{"error":"user %[1]s is over quota"}`:                                 users,
	"user=%[1]s action=login: forbidden":                                   users,
	"no invoice for %[1]s in this period":                                  people,
	"dial tcp %[1]s:5432: connect: connection refused":                     hosts,
	"dial tcp %[1]s:5432: connect: connection reset":                       hosts,
	"dial tcp: lookup %[1]s: no such host":                                 hosts,
	"curl: (6) Could not resolve host: %[1]s":                              hosts[:2],
	"ssh: connect to host %[1]s port 22: No route to host":                 hosts,
	"HTTPSConnectionPool(host='%[1]s', port=443): Read timed out.":         hosts,
	"GET https://%[1]s/x: status 404":                                      hosts,
	"GET https://%[1]s/x: status 500":                                      hosts,
	"%[1]s returned 404":                                                   hosts,
	"%[1]s returned 503":                                                   hosts,
	"550 5.1.1 <%[1]s>: Recipient address rejected":                        mails,
	"Key (email)=(%[1]s) already exists.":                                  mails[:2],
	"open %[1]s: permission denied":                                        files,
	"open %[1]s: no such file or directory":                                files,
	"cat: %[1]s: Is a directory":                                           files,
	"cp: cannot stat ‘%[1]s’: No such file or directory":                   titles,
	"FileNotFoundError: [Errno 2] No such file or directory: '%[1]s'":      titles,
	"PermissionError: [Errno 13] Permission denied: '%[1]s'":               titles,
	"KeyError: '%[1]s'":                                                    keys,
	"ValueError: '%[1]s'":                                                  keys,
	"AttributeError: 'NoneType' object has no attribute '%[1]s'":           keys,
	"An error occurred (NoSuchBucket) for the bucket %[1]s":                users,
	"An error occurred (AccessDenied) for the bucket %[1]s":                users,
	"environment variable %[1]s is not set":                                {"API_KEY", "HOME", "DSN"},
	"bucket '%[1]s' does not exist":                                        {"media", "error-reports", "lost-and-found", "old"},
	"用户%[1]s不存在":                                                           users[:9],
	"用户 %[1]s 不存在":                                                         strings.Fields("张三 李四 王五 赵六 孙七 周八 吴九 欧阳修"),
	"sync for %[1]s failed:" + strings.Repeat(" the server said more", 20): {"al", "priya", "oluwaseun", "Ann Lee"},
	"%[1]s:" + strings.Repeat(" une très longue réponse", 20):              users,
	"call entity:cart:%[1]s@a: the link was lost":                          users[:2],
}

// nearMisses has messages whose values each make another cause, even if a run has got them as its argument.
var nearMisses = map[string]string{
	"connection %s":            "refused reset aborted closed lost dropped terminated",
	"the mailbox is %s":        "full locked sealed frozen unverified dormant read-only gone away",
	"payment %s":               "declined refunded disputed reversed pending voided blocked expired",
	"%s expired":               "token session license certificate password",
	"failed to %s the message": "parse sign compress deliver render encrypt store queue",
	"out of %s":                "memory range space time stock paper credit",
	"%s":                       "Absturz Sperre Datenverlust Speichermangel Formatfehler Abbruch Überlauf Stau",
	"错误：%s":                    "连接超时 权限不足 磁盘已满 文件不存在 内存不足 格式错误 余额不足 服务不可用",
	strings.Repeat("the server said more ", 13) + "on %s, and it went on for a long time": "timeout overflow conflict",
	"write: %s":                       "ENOSPC EACCES EPIPE EIO EROFS EBADF EINTR EAGAIN",
	"rpc error: code = %s":            "Unavailable NotFound Unimplemented DataLoss OutOfRange Aborted Internal Unknown",
	`{"error":"%s"}`:                  "rate_limited invalid_token not_found access_denied",
	`the server says "%s"`:            "timeout forbidden busy conflict",
	"%s: it went wrong":               "KeyError ValueError OSError socket.timeout socket.gaierror requests.ConnectionError",
	"upstream responded with %s":      "404 429 500 503",
	"HTTP %s for the page":            "401 403 404 500 502",
	"terminated by signal %s":         "SIGKILL SIGSEGV SIGTERM 9 11",
	"%s the file: input/output error": "open read write close",
}

// addProgram adds a run of a program that has got arg, and has printed line.
func (m *memory) addProgram(arg, line string) {
	m.add(1, "a", "exit status 1", printing(line), func(r *journal.RunRecord) {
		r.Args = must.Get(json.Marshal(map[string][]string{"args": {arg}}))
	})
}

// countsOf returns the ids and texts of all groups with their counts, and checks that each id selects what it counts.
func countsOf(t *testing.T, m *memory) map[string]int {
	t.Helper()
	s, counts := NewSource(m, nil), make(map[string]int)
	r := report(t, s, asAdmin)
	for _, g := range r.Groups {
		counts[g.ID+" "+g.Error] = g.Count
		q := asAdmin
		q.Group = g.ID
		opened := report(t, s, q).Groups
		if len(opened) != 1 || opened[0].Count != g.Count || opened[0].ID != g.ID || opened[0].Error != g.Error || !journal.IsID(g.ID) {
			t.Errorf("%s, %q has %d failures, but opens as %+v", g.ID, g.Error, g.Count, opened)
		}
		if a := s.openRuns(q, identity.UUID{}, false); len(a.Open) != g.Count {
			t.Errorf("%q has %d failures, but a retry takes %d", g.Error, g.Count, len(a.Open))
		}
	}
	return counts
}

func TestMerge_makesOneGroupOfEachCauseInAnyOrder(t *testing.T) {
	t.Parallel()
	var lines []string
	for format, values := range causes {
		var m memory
		for _, value := range values {
			lines = append(lines, fmt.Sprintf(format, value))
			m.addProgram("", lines[len(lines)-1])
		}
		if got := countsOf(t, &m); len(got) != 1 {
			t.Errorf("%q makes the groups %v", format, got)
		}
	}
	var first map[string]int
	for range 2 {
		rand.Shuffle(len(lines), func(i, j int) { lines[i], lines[j] = lines[j], lines[i] })
		var m memory
		for _, line := range lines {
			m.addProgram("", line)
		}
		got := countsOf(t, &m)
		if len(got) != len(causes) || first != nil && !maps.Equal(got, first) {
			t.Fatalf("%d causes make these %d groups:\n%s", len(causes), len(got), strings.Join(slices.Sorted(maps.Keys(got)), "\n"))
		}
		first = got
	}
}

func TestMerge_keepsDifferentCausesApart(t *testing.T) {
	t.Parallel()
	for format, values := range nearMisses {
		var m memory
		for value := range strings.FieldsSeq(values) {
			m.addProgram(strings.ReplaceAll(value, ".", " "), fmt.Sprintf(format, value))
		}
		if got := countsOf(t, &m); len(got) != len(m.all) {
			t.Errorf("%q with %s makes the groups %v", format, values, got)
		}
	}
	var m memory
	for _, line := range []string{"printer has no toner", "scanner has no lamp", "plotter has no pen"} {
		m.addProgram(line, line)
	}
	if got := countsOf(t, &m); len(got) != len(m.all) {
		t.Errorf("messages that are arguments make the groups %v", got)
	}
}

func TestMerge_takesArgumentsAndKeysOfEntitiesForNames(t *testing.T) {
	t.Parallel()
	var programs, entities, neither memory
	for _, name := range users[:3] {
		line := "cannot greet " + name
		programs.addProgram(name, line)
		neither.addProgram("", line)
		entities.add(1, "a", actorname.OfEntity("cart", name)+"@a: "+line, func(r *journal.RunRecord) { r.Run.Actor.Name = actorname.OfEntity("cart", name) })
	}
	a, b := countsOf(t, &programs), countsOf(t, &entities)
	if c := countsOf(t, &neither); len(a) != 1 || len(b) != 1 || len(c) != 3 {
		t.Errorf("arguments make %v, keys make %v, and neither makes %v", a, b, c)
	}
}

func TestMerge_anIDKeepsItsMeaningWhenMoreFailuresArrive(t *testing.T) {
	t.Parallel()
	var m memory
	s := NewSource(&m, nil)
	fail := func(names ...string) Report {
		for _, name := range names {
			m.add(1, "a", "the mailbox of "+name+" returned 500")
		}
		return report(t, s, asAdmin)
	}
	alone, three := fail("ann"), fail("bob", "cyd")
	if g := fail("dee", "eve").Groups[0]; g.Count != 5 || g.Error != "the mailbox of <name> returned <n> [500]" || g.Runs[0].ID != m.all[4].ID {
		t.Errorf("got %+v", g)
	}
	for _, tt := range []struct {
		q    Query
		want int
	}{
		{Query{Filter: Filter{Group: alone.Groups[0].ID}}, 1},
		{Query{Filter: Filter{Group: three.Groups[0].ID}, Until: three.Until}, 3},
		{Query{Filter: Filter{Group: three.Groups[0].ID}}, 5},
	} {
		tt.q.Reader = asAdmin.Reader
		if shown, retried := report(t, s, tt.q).Total, len(s.openRuns(tt.q, identity.UUID{}, false).Open); shown != tt.want || retried != tt.want {
			t.Errorf("%+v shows %d failures and retries %d, want %d", tt.q, shown, retried, tt.want)
		}
	}
}

func TestMerge_countsMoreNamesThanItTracksGroups(t *testing.T) {
	t.Parallel()
	f := grouping{reader: asAdmin.Reader}
	const n = maxTracked + 100
	for i := range n {
		name := strings.Map(func(digit rune) rune { return digit - '0' + 'q' }, fmt.Sprintf("%05d", i))
		f.add(&FailedRun{Run: journal.Run{State: journal.RunFailed, Reason: name + " has no mailbox"}}, Cause{})
	}
	if groups, others := f.largest(); len(groups) != 1 || groups[0].Count != n || others != 0 {
		t.Errorf("got %d groups, the first with %d failures, and %d others", len(groups), groups[0].Count, others)
	}
}

func FuzzShape_keepsTheMessage(f *testing.F) {
	f.Add("Ann Lee's \"a b\" ‘x’ \xff Bob  Lee 'open")
	f.Add(strings.Repeat("ann 'b c' 张三 ", 20) + "…")
	f.Fuzz(func(t *testing.T, message string) {
		if pattern := generalize(message); shapeOf(pattern).text(0) != pattern {
			t.Errorf("%q becomes %q", pattern, shapeOf(pattern).text(0))
		}
	})
}
