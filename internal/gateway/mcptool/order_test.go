package mcptool

import (
	"strings"
	"testing"
)

func TestOrder_fillsTheGroupFromTheArguments(t *testing.T) {
	t.Parallel()
	tool := Tool{Description: "d", Detach: true, Args: Args{{"{version}"}}, Priority: new(5), Group: "deploy {site}", Replace: true, LostAfter: -1, AtMostOnce: true}
	o, err := tool.Prepare("deploy")
	if err != nil {
		t.Fatal(err)
	}
	arguments := []byte(`{"site": "eu", "version": "1"}`)
	if _, program, err := o.Argument(arguments); err != nil || len(program.Args) != 1 {
		t.Errorf("the program gets %+v, %v", program, err)
	}
	if spec, err := o.Order(arguments); err != nil || spec.Priority != 5 || spec.Group != "deploy eu" || !spec.Replace || spec.LostAfter != -1 || !spec.AtMostOnce {
		t.Errorf("Order = %+v, %v", spec, err)
	}
	for arguments, want := range map[string]string{``: "missing", `null`: "missing", `{"site": ""}`: "empty", `{"site": "a\nb"}`: "one line"} {
		if _, err := o.Order([]byte(arguments)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Order(%s) fails with %v, want %q", arguments, err, want)
		}
	}
}

func TestOrder_refusesSettingsThatCannotWork(t *testing.T) {
	t.Parallel()
	for want, tool := range map[string]Tool{
		"add detach":       {Priority: new(0)},
		"lost_after: only": {LostAfter: -1},
		"has no group":     {Detach: true, Replace: true},
		"a priority must":  {Detach: true, Priority: new(2_000_000)},
		"no property":      {Detach: true, Group: "{site}"},
	} {
		tool.Description = "d"
		if err := (Set{"t": tool}).Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", tool, err, want)
		}
	}
}
