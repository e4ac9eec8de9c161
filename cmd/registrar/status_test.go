package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

func TestCheckAndStatus_showEveryProblem(t *testing.T) {
	t.Parallel()
	const text = "this is wrong"
	for name, s := range map[string]httpapi.Status{
		"history": {History: httpapi.HistoryStatus{Oldest: time.Now(), Error: text}},
		"clocks":  {Clock: httpapi.ClockStatus{Compared: 2, Problem: text}},
		"voters":  {VotersError: text},
	} {
		if got := problems(s); !slices.Equal(got, []string{text}) {
			t.Errorf("%s: check reports %q", name, got)
		}
		if got := fmt.Sprint(status(s).Table().Rows); !strings.Contains(got, name+" "+text) {
			t.Errorf("%s: status shows %s", name, got)
		}
	}
}

func TestCheck_namesOnlyThoseUncheckedThatNobodyCouldAsk(t *testing.T) {
	t.Parallel()
	registrar := func(name string, isUnchecked bool) registrarHealth {
		return registrarHealth{Name: name, id: identity.UUID{name[0]}, isUnchecked: isUnchecked}
	}
	c := checkResult{Registrars: []registrarHealth{registrar("a", false), registrar("b", false)}}
	c.addOthers([][]registrarHealth{ // a is of an earlier release, and so is d.
		{registrar("b", true), registrar("c", true), registrar("d", true)},
		{registrar("a", true), registrar("c", false), registrar("d", true)},
	})
	if len(c.Registrars) != 3 || c.Registrars[2].Name != "c" || !slices.Equal(c.Unchecked, []string{"d"}) {
		t.Errorf("got %+v, want a, b and c checked, and d not", c)
	}
}
