package backend

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

func TestFailure_ofACertificateIsTemporaryOnlyIfItsDatesAreWrong(t *testing.T) {
	t.Parallel()
	for cause, want := range map[error]runapi.Kind{
		x509.CertificateInvalidError{Reason: x509.Expired}:           runapi.Unreachable,
		x509.CertificateInvalidError{Reason: x509.IncompatibleUsage}: runapi.Denied,
		x509.UnknownAuthorityError{}:                                 runapi.Denied,
	} {
		got := new(try).failureOf(&tls.CertificateVerificationError{Err: cause})
		if got.Kind != want || got.IsTemporary != (want == runapi.Unreachable) || got.MayHaveActed {
			t.Errorf("%v: got %+v, want the kind %v", cause, got, want)
		}
	}
}

func TestFailure_ofASizeHasTheLimit(t *testing.T) {
	t.Parallel()
	reworded := api.Problem(&cluster.TooLarge{Size: 2000, Limit: 1000})
	reworded.Detail = "more than 7 other words"
	for name, p := range map[string]*web.Problem{
		"the field":          reworded,
		"a body at 0.6.0":    web.Problemf(http.StatusRequestEntityTooLarge, "too-large", "the body has more than 1000 bytes"),
		"a message at 0.6.0": web.Problemf(http.StatusRequestEntityTooLarge, "too-large", "message of 2000 bytes is over the limit of 1000"),
	} {
		a := tryAt(t, runapi.Request{Op: runapi.Call, Actor: "math"}, p.Write)
		if f := a.Failure; f == nil || f.Kind != runapi.TooLarge || f.Limit != 1000 {
			t.Errorf("%s: got %+v, want the limit 1000", name, f)
		}
	}
}
