package backend

import (
	"crypto/tls"
	"crypto/x509"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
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
	a := tryAt(t, runapi.Request{Op: runapi.Call, Actor: "math"}, reworded.Write)
	if f := a.Failure; f == nil || f.Kind != runapi.TooLarge || f.Limit != 1000 {
		t.Errorf("got %+v, want the limit 1000", f)
	}
}
