package stored

import "testing"

func TestHide_changesOnlyTheFractionsOfWholeFloats(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`10.0`:                         `10`,
		`{"a":-0.0,"b":[1.0,2,3.0]}`:   `{"a":-0,"b":[1,2,3]}`,
		`[1.05,1.0e3,1.00,1.5e-1]`:     `[1.05,1.0e3,1.00,1.5e-1]`,
		`["\",1.0,","\\",1.0,"[1.0]"]`: `["\",1.0,","\\",1,"[1.0]"]`,
	} {
		hidden := hide([]byte(text))
		if before, revealed := string(replaceHidden(hidden, "")), string(Reveal(hidden)); before != want || revealed != text {
			t.Errorf("%s becomes %s and %s, want %s and itself", text, before, revealed, want)
		}
	}
	const spaced = "[\t1.5\t,1e-3\t,true\t,1\t\n]"
	if got := string(Reveal([]byte(spaced))); got != spaced {
		t.Errorf("%q is revealed as %q", spaced, got)
	}
}

func TestWithFractions_putsThemAtTheirPlaces(t *testing.T) {
	t.Parallel()
	if got, err := WithFractions([]byte(`[1,2,30]`), []byte{2, 5}); string(got) != `[1.0,2,30.0]` {
		t.Errorf("got %s, with the error %v", got, err)
	}
	if got, err := WithFractions([]byte(`[1]`), []byte{4}); err == nil {
		t.Errorf("a place after the end gives %s", got)
	}
}

func TestReveal_leavesAllButHiddenFractionsAlone(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"", "\"a,1\t,b", "[\t]", "[-\t,1]"} {
		if got := string(Reveal([]byte(text))); got != text {
			t.Errorf("%q becomes %q", text, got)
		}
	}
}

func TestHashedForms_areOnlyForWholeFloats(t *testing.T) {
	t.Parallel()
	for _, arg := range []string{`[1]`, `[1.5]`, `[1.05]`, `["1.0"]`} {
		if got := HashedForms([]byte(arg)); got != nil {
			t.Errorf("%s has the forms %q", arg, got)
		}
	}
}
