package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// livez calls into the registrar, so that the probe fails if the registrar hangs.
func (s *Server) livez(context.Context, *struct{}) (*answer[web.Health], error) {
	s.cfg.Registrar.Status()
	return &answer[web.Health]{web.Healthy}, nil
}

// readyz answers 503 while the registrar is stopping or its answers may be out of date.
func (s *Server) readyz(context.Context, *struct{}) (*answer[web.Health], error) {
	if err := s.notReady(); err != nil {
		return nil, web.Problemf(http.StatusServiceUnavailable, "not-ready", "%v", err)
	}
	return &answer[web.Health]{web.Healthy}, nil
}

// notReady returns why answers may be out of date, or nil.
func (s *Server) notReady() error {
	select {
	case <-s.stopping:
		return errors.New("the registrar is stopping")
	default:
		return s.cfg.Ready()
	}
}

// A check is the result of one check of /healthz. Only a present fault fails it.
type check struct {
	name      string
	err       error
	isWarning bool // err is advice or a past loss, so the check passes.
}

func (c check) warns() bool { return c.err != nil && c.isWarning }

// checks runs the checks of /healthz. Tokens and the certificate are checked only if they are configured. A registrar
// without gossip lists no members, but counts itself as alive.
func (s *Server) checks() []check {
	status := s.cfg.Registrar.Status()
	// Degraded says why the registrar's answers may be stale, and StateError why it cannot save its state.
	checks := []check{
		{name: "registry"}, // Status has returned, so the registry works.
		{name: "ready", err: s.notReady()},
		{name: "nats", err: errorOf(status.BusError)},
		{name: "degraded", err: errorOf(status.Degraded)},
		{name: "state", err: errorOf(status.StateError)},
		{name: "gossip"},
	}
	if alive := max(len(status.Members), 1); alive < status.Known {
		checks[len(checks)-1].err = fmt.Errorf("%d of %d registrars are alive", alive, status.Known)
	}
	// These check the history, the clocks, and the registrars' ability to decide by majority. The Status that they fill
	// in is not needed here.
	checks = append(checks, s.gradedChecks(new(Status))...)
	if s.cfg.Tokens != nil {
		checks = append(checks, check{name: "tokens", err: s.cfg.Tokens.Err()})
	}
	if cert, err := s.cfg.Certificate(); cert != nil {
		checks = append(checks, check{name: "certificate", err: err})
	}
	return checks
}

// gradedChecks runs the checks whose problems may be mere warnings, and also records their results in status. The
// history grades its own problem. A problem with the voters is a failure only without a majority, and clock skew is
// always a warning. Voters are the registrars that decide by majority which node may run an actor of which only one
// instance may exist. Parts that are not configured are skipped.
func (s *Server) gradedChecks(status *Status) (checks []check) {
	if s.cfg.History != nil {
		history := s.cfg.History.Status()
		status.History = describeHistory(history)
		checks = append(checks, check{name: "history", err: history.Problem, isWarning: history.IsWarning})
	}
	if s.cfg.Voter != nil {
		err := s.cfg.Voter.Check()
		status.VotersError = textOf(err)
		checks = append(checks, check{name: "voters", err: err, isWarning: !s.cfg.Voter.LacksMajority()})
	}
	if s.cfg.Clocks != nil {
		report := s.cfg.Clocks()
		status.Clock = ClockStatus{Compared: report.Compared, Offset: report.Offset, Problem: report.Problem}
		checks = append(checks, check{name: "clocks", err: report.Err(), isWarning: true})
	}
	return checks
}

// warningsOf returns the texts of the warnings among checks.
func warningsOf(checks []check) (texts []string) {
	for _, c := range checks {
		if c.warns() {
			texts = append(texts, c.err.Error())
		}
	}
	return texts
}

// findingsOf returns the findings of the faults among checks, and those of the warnings.
func findingsOf(checks []check) (faults, warnings []finding.Finding) {
	for _, c := range checks {
		if c.isWarning {
			warnings = append(warnings, finding.Of(c.err)...)
		} else {
			faults = append(faults, finding.Of(c.err)...)
		}
	}
	return faults, finding.AsWarnings(warnings)
}

// textOf returns the text of err, or "" if it is nil.
func textOf(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// errorOf returns reason as an error, or nil if it is empty.
func errorOf(reason string) error {
	if reason == "" {
		return nil
	}
	return errors.New(reason)
}

// A healthInput holds the query parameters of /healthz.
type healthInput struct {
	Verbose string `query:"verbose" maxLength:"5" doc:"List every check, even if all pass."`
	verbose bool
}

// Resolve makes ?verbose work without a value.
func (in *healthInput) Resolve(ctx huma.Context) []error {
	u := ctx.URL()
	in.verbose = u.Query().Has("verbose") && in.Verbose != "false"
	return nil
}

// A plain is a response in plain text.
type plain struct {
	Status      int
	ContentType string `header:"Content-Type"`
	Body        []byte
}

// describeHealth corrects the description of /healthz, whose answers huma takes for JSON.
func describeHealth(op *huma.Operation) {
	text := &huma.MediaType{Schema: &huma.Schema{Type: huma.TypeString}}
	op.Responses["200"] = &huma.Response{Description: "The word ok, or with verbose a line for each check.", Content: map[string]*huma.MediaType{"text/plain": text}}
	op.Responses["503"].Content["text/plain"] = text // With verbose.
}

// healthz runs all checks, and answers 503 if one fails. Warnings do not fail. With verbose, the body has a line for
// each check.
func (s *Server) healthz(_ context.Context, in *healthInput) (*plain, error) {
	var list strings.Builder
	var failed []string
	for _, c := range s.checks() {
		switch {
		case c.err == nil:
			fmt.Fprintf(&list, "[+]%s ok\n", c.name)
		case c.isWarning:
			fmt.Fprintf(&list, "[+]%s ok, warning: %v\n", c.name, c.err)
		default:
			fmt.Fprintf(&list, "[-]%s failed: %v\n", c.name, c.err)
			failed = append(failed, fmt.Sprintf("%s: %v", c.name, c.err))
		}
	}
	answer := &plain{Status: http.StatusOK, ContentType: "text/plain; charset=utf-8", Body: []byte("ok\n")}
	if len(failed) > 0 {
		answer.Status = http.StatusServiceUnavailable
	}
	switch {
	case in.verbose && len(failed) > 0:
		answer.Body = []byte(list.String() + "healthz check failed\n")
	case in.verbose:
		answer.Body = []byte(list.String() + "healthz check passed\n")
	case len(failed) > 0:
		return nil, web.Problemf(http.StatusServiceUnavailable, "unhealthy", "%s", strings.Join(failed, "; "))
	}
	return answer, nil
}
