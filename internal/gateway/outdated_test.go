package gateway

import "testing"

func TestOutdated_clientIsToldToUpdate(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Insecure: true})
	const double = "POST /v1/actors/math/double"
	const ours, advice = "X-Tandem-Part: gateway", "update the package"
	for _, header := range []string{ours, "User-Agent: tandem-python"} {
		w.expect(400, advice, double, "1", header)
		w.expect(400, advice, "GET /v1/runs", "", header)
		w.expect(400, advice, double, "1", header, "X-Tandem-Client: 0.7.0")
		w.expect(200, "2", double, "1", header, "X-Tandem-Client: 0.8.0")
	}
	for _, parameter := range []string{"ordered", "background", "extras"} {
		w.expect(400, advice, double+"?"+parameter+"=true", "1")
	}
	w.expect(200, "2", double, "1")
	w.expect(200, "", "GET /livez", "", ours)
}
