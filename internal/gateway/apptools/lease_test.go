package apptools

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

func TestEncode_keepsALease(t *testing.T) {
	t.Parallel()
	const lease = runopt.LostAfter(time.Minute)
	text, err := Encode("app", nil, mcptool.Set{"f": {Actor: "app", Endpoint: "f", Description: "d", Detach: true, LostAfter: lease}})
	if err != nil {
		t.Fatal(err)
	}
	if v, err := decode(text); err != nil || v.tools["f"].LostAfter != lease {
		t.Errorf("decode = %+v, %v; want the lease %v", v.tools, err, lease)
	}
}
