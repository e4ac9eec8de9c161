package registrar

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/cli/asking"
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

func statusCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Print the state of the registrar",
		Long:  "Print the state of the registrar and of the queue. With --require-fresh, exit with code 6 if its answers may be out of date.",
	}
	a := addAsker(cmd, defaultTimeout)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		s, err := ask(cmd.Context(), a, func(ctx context.Context, c *httpapi.Client) (fullStatus, error) {
			own, err := c.Status(ctx)
			if err != nil {
				return fullStatus{}, err
			}
			own.Findings = nil // They only repeat the texts.
			return fullStatus{status(own), a.askQueue(ctx, c)}, nil
		})
		if err != nil {
			return err
		}
		return a.show(httpapi.Head{Registrar: s.Name, Degraded: cmp.Or(s.Degraded, s.NotReady)}, s)
	}
	return cmd
}

func checkCommand() *cobra.Command {
	var nagios, strict bool
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Check whether registrars are well",
		Long: `Check that every registrar of the cluster answers, is ready and has no fault.
Exits with code 0 if all are well, and with code 1 if not. Registrars that
--registrar does not name are asked through those that it names.

Each registrar tries the ports of the others. The check also fails for dead
registrars, nodes that run but do not reach NATS, files of tokens, state or
history that cannot be used, too few live voters, a queue that no
registrar serves, unknown runs that hold up their group or batch, and a certificate
that is about to expire.

Warnings fail the check only with --strict. They are about a history that has
lost records or is shorter than asked, clocks that differ, registrars that do
not vote, a queue that is nearly full, runs on hold, nodes on which runs fail,
other unknown runs, queued runs without lasting storage, and schedules whose
cron expressions need review.

A note, which never fails the check, says if joined machines may read the history
of every login although no admin has asked for that.

Each cause is printed once, without its effects. -o json has all that each
registrar has found.

With --nagios, print one line and exit with the code of a monitoring plugin: 0
OK, 1 WARNING (some are not well), 2 CRITICAL (none answers), 3 UNKNOWN (the
check could not run).`,
		Example: `  tandem check && echo well
  tandem check --registrar https://10.0.0.1:8400,https://10.0.0.2:8400 --nagios`,
	}
	cmd.Flags().BoolVar(&nagios, cli.NagiosFlag, false, "print one line, and exit with the codes of a monitoring plugin")
	cmd.Flags().BoolVar(&strict, "strict", false, "fail for warnings, too")
	a := addAsker(cmd, defaultTimeout)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if nagios && cmd.Flags().Changed("output") {
			return cli.Errorf(cli.Usage, "use only one of them", "--nagios excludes --output")
		}
		c, err := a.checkAll(cmd.Context())
		if err != nil {
			return err
		}
		if strict {
			c.failWarnings()
		}
		if nagios {
			fmt.Fprintln(cmd.OutOrStdout(), strings.Map(cli.Printable, c.line()))
			return cli.Silent(c.severity())
		}
		for _, name := range c.Unchecked {
			if !c.Healthy && a.out.ForPrograms() { // Standard error then has only the error, as JSON.
				break
			}
			a.warn("registrar %s was not checked, because it cannot be asked through the others: add its address to --registrar", name)
		}
		for _, s := range c.Registrars {
			if s.Healthy && !s.CertificateExpires.IsZero() && time.Until(s.CertificateExpires) < httpapi.ExpiryNotice {
				a.remark("registrar %s: its certificate expires at %s", s.Name, s.CertificateExpires.Format(time.RFC3339))
			}
		}
		if err := a.out.Print(cmd.OutOrStdout(), c); err != nil || c.Healthy {
			return err
		}
		return cli.Errorf(cli.Failed, "for details, use tandem status, or curl URL/healthz?verbose",
			"%d of %d registrars are not well", len(c.Registrars)-c.numHealthy(), len(c.Registrars))
	}
	return cmd
}

// A checkResult is the output of the command check.
type checkResult struct {
	API        string            `json:"api"`
	Healthy    bool              `json:"healthy"`
	Registrars []registrarHealth `json:"registrars"`
	Unchecked  []string          `json:"unchecked,omitempty"` // Names of registrars that the others cannot ask.
}

// A registrarHealth is the result of checking one registrar.
type registrarHealth struct {
	Addr    string `json:"addr"`          // With Via, that of the registrar that has asked this one.
	Via     string `json:"via,omitempty"` // The name of that registrar.
	Name    string `json:"name,omitempty"`
	Healthy bool   `json:"healthy"`
	Reason  string `json:"reason,omitempty"` // Why it is not healthy.
	TookMS  int64  `json:"took_ms"`
	Nodes   int    `json:"nodes"`
	Actors  int    `json:"actors"`

	CertificateExpires time.Time `json:"certificate_expires,omitzero"`
	Warnings           []string  `json:"warnings,omitempty"` // Advice and past losses.

	id          identity.UUID     // Zero if nothing answers at Addr.
	isUnchecked bool              // Via cannot ask it, or need not.
	cannotServe bool              // It runs, but has refused the check.
	found       []finding.Finding // What Reason and Warnings consist of, if the registrar has answered.
}

// describe fills in what a registrar has said about itself, about what it cannot reach, and about the queue.
func (s *registrarHealth) describe(status httpapi.Status, reach httpapi.Reach, queued queueState) {
	s.id = status.ID
	s.Name = status.Name
	s.Nodes = status.Nodes
	s.Actors = status.Actors
	s.CertificateExpires = status.CertificateExpires
	s.found = faultsFirst(slices.Concat(reach.Findings, status.Findings, queued.faults(), queued.warnings()))
	faults := slices.DeleteFunc(slices.Clone(s.found), func(f finding.Finding) bool { return f.IsWarning })
	s.Reason = strings.Join(finding.Texts(faults), "; ")
	s.Healthy = s.Reason == ""
	s.Warnings = slices.Concat(status.Warnings, finding.Texts(queued.warnings()))
}

// findings returns the faults and then the warnings, or "".
func (s *registrarHealth) findings() string {
	texts := []string{s.Reason}
	for _, text := range s.Warnings {
		texts = append(texts, "warning: "+text)
	}
	return joinReasons(texts)
}

// joinReasons joins the texts that are not empty. It may modify the slice.
func joinReasons(texts []string) string {
	return strings.Join(slices.DeleteFunc(texts, func(text string) bool { return text == "" }), "; ")
}

// failWarnings turns all warnings into faults.
func (c *checkResult) failWarnings() {
	for i := range c.Registrars {
		s := &c.Registrars[i]
		s.Reason = s.findings()
		s.Warnings = nil
		s.Healthy = s.Reason == ""
	}
	c.Healthy = c.numHealthy() == len(c.Registrars)
}

// checkAll checks all registrars at the same time, within the timeout.
func (a *asker) checkAll(ctx context.Context) (checkResult, error) {
	c := checkResult{API: cli.API}
	if _, err := a.client(); err != nil {
		return c, err // The flags are wrong.
	}
	c.Registrars = make([]registrarHealth, len(a.addrs))
	others, errs := make([][]registrarHealth, len(a.addrs)), make([]error, len(a.addrs))
	// A named registrar that is silent must leave time to check the others.
	naming, stop := context.WithTimeout(ctx, a.timeout/10)
	defer stop()
	list := &checklist{unanswered: len(a.addrs), named: naming.Done(), allNamed: stop, items: make(map[identity.UUID]*checkItem)}
	var wg sync.WaitGroup
	for i, addr := range asking.Resolve(a.addrs, a.bearer) {
		wg.Go(func() { c.Registrars[i], others[i], errs[i] = a.checkOne(ctx, addr, list) })
	}
	wg.Wait()
	c.addOthers(others)
	c.Healthy = c.numHealthy() == len(c.Registrars)
	return c, cmp.Or(errs...)
}

// addOthers adds the registrars that were not named to those that were. others has what each named one has found.
func (c *checkResult) addOthers(others [][]registrarHealth) {
	hasAll := !slices.ContainsFunc(others, func(found []registrarHealth) bool { return len(found) >= len(others) })
	if hasAll && slices.ContainsFunc(c.Registrars, func(s registrarHealth) bool { return s.Name == "" }) {
		c.explainRefusal(slices.Concat(others...))
		return // A registrar that is named and does not answer would be listed twice.
	}
	for _, other := range slices.Concat(others...) {
		if !other.isUnchecked && !c.has(other.id) {
			c.Registrars = append(c.Registrars, other)
		}
	}
	for _, other := range slices.Concat(others...) {
		if !c.has(other.id) && !slices.Contains(c.Unchecked, other.Name) {
			c.Unchecked = append(c.Unchecked, other.Name)
		}
	}
}

// explainRefusal gives a named registrar that cannot serve the findings that it has sent through the others: with a failed
// disk, it cannot check a token. Which one it is, is certain only if all other named ones have answered.
func (c *checkResult) explainRefusal(others []registrarHealth) {
	isUnknown := func(s registrarHealth) bool { return s.Name == "" }
	to := slices.IndexFunc(c.Registrars, isUnknown)
	from := slices.IndexFunc(others, func(s registrarHealth) bool { return !c.has(s.id) && hasCode(s.found, finding.Disk, finding.File) })
	if s := &c.Registrars[to]; s.cannotServe && from >= 0 && !slices.ContainsFunc(c.Registrars[to+1:], isUnknown) {
		s.Name, s.found = others[from].Name, others[from].found
		s.Reason += "; " + others[from].Reason
	}
}

func (c *checkResult) has(id identity.UUID) bool {
	return slices.ContainsFunc(c.Registrars, func(s registrarHealth) bool { return s.id == id })
}

// checkOne checks one registrar, and through it those that list still lacks. It returns an error only if the check
// itself could not run: ctx is done, or the registrar requires a token.
func (a *asker) checkOne(ctx context.Context, addr string, list *checklist) (s registrarHealth, others []registrarHealth, err error) {
	s.Addr = strings.TrimSpace(addr)
	c, err := a.client(addr)
	if err != nil {
		return s, nil, err
	}
	defer c.Close()
	began := time.Now()
	timed, stop := context.WithTimeout(ctx, a.timeout)
	defer stop()
	status, err := c.Status(timed)
	s.TookMS = time.Since(began).Milliseconds()
	list.addNamed(status.ID)
	if ctx.Err() != nil {
		return s, nil, fmt.Errorf("check: %w", context.Cause(ctx))
	}
	if e, ok := errors.AsType[*cli.Error](asking.Explain(err)); ok && e.Code == cli.Permission {
		return s, nil, fmt.Errorf("check %s: %w", s.Addr, e)
	}
	if refusal, ok := errors.AsType[*httpapi.StatusError](err); ok && strings.HasSuffix(refusal.Type, ":"+webcore.CodeCannotServe) {
		s.Reason, s.cannotServe = err.Error(), true
		return s, nil, nil
	}
	if err != nil {
		s.Reason = err.Error() + "; is it running, and is that port open?"
		if e := usererr.AboutKeys(err); e != nil {
			s.Reason = err.Error() + "; " + cli.Named(e.Hint)
		}
		return s, nil, nil
	}
	members := slices.DeleteFunc(slices.Clone(status.Members), func(m discovery.Member) bool { return m.ID == status.ID })
	others = make([]registrarHealth, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		others[i] = registrarHealth{Addr: s.Addr, Via: status.Name, Name: m.Name, id: m.ID, isUnchecked: true}
		wg.Go(func() { list.once(m.ID, func() bool { return others[i].askThrough(timed, c) }) })
	}
	var queued queueState
	wg.Go(func() { queued = a.askQueue(timed, c) })
	reach, err := c.Reach(timed)
	if err != nil {
		reach.Findings = finding.Of(fmt.Errorf("it did not finish trying the ports of the others, which takes 4 seconds if one is closed: %w", err))
	}
	wg.Wait()
	s.describe(status, reach, queued)
	return s, others, context.Cause(ctx)
}

// askThrough checks the registrar of s through that of c. It reports whether that one can ask it.
func (s *registrarHealth) askThrough(ctx context.Context, c *httpapi.Client) bool {
	began := time.Now()
	checkup, err := c.Checkup(ctx, s.id)
	s.TookMS = time.Since(began).Milliseconds()
	s.isUnchecked = false
	if err == nil {
		s.describe(checkup.Status, checkup.Reach, queueState{})
		return true
	}
	refusal, isRefusal := errors.AsType[*httpapi.StatusError](err)
	s.Reason = err.Error()
	if isRefusal {
		s.Reason, s.isUnchecked = refusal.Detail, refusal.Status == http.StatusNotFound
	}
	return !s.isUnchecked
}

// numHealthy returns the number of healthy registrars.
func (c checkResult) numHealthy() (n int) {
	for _, s := range c.Registrars {
		if s.Healthy {
			n++
		}
	}
	return n
}

// severity returns the exit code of a monitoring plugin.
func (c checkResult) severity() cli.Code {
	switch c.numHealthy() {
	case len(c.Registrars):
		return 0
	case 0:
		for _, s := range c.Registrars {
			if s.Name != "" {
				return 1 // This registrar answered, so the state is not critical.
			}
		}
		return 2
	default:
		return 1
	}
}

// line returns the output of a monitoring plugin: result, reason and performance data.
func (c checkResult) line() string {
	what := ""
	actors := 0
	nodes := 0
	for i, found := range c.whys() {
		s := c.Registrars[i]
		actors, nodes = max(actors, s.Actors), max(nodes, s.Nodes)
		if found != "" {
			what += ", " + s.label() + ": " + strings.ReplaceAll(found, "|", "/")
		}
	}
	if what == "" {
		what = fmt.Sprintf(", %d nodes and %d actors are up", nodes, actors)
	}
	if len(c.Unchecked) > 0 {
		what += ", not checked: " + strings.ReplaceAll(strings.Join(c.Unchecked, " "), "|", "/")
	}
	return fmt.Sprintf("TANDEM %s - %d of %d registrars are well%s | well=%d;;;0;%d nodes=%d actors=%d",
		[]string{"OK", "WARNING", "CRITICAL"}[c.severity()], c.numHealthy(), len(c.Registrars), what, c.numHealthy(), len(c.Registrars), nodes, actors)
}
