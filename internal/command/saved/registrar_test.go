package saved

import "testing"

func TestIsAsPrivate_sendsNoTokenUnencryptedToAnotherHost(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		dashboard, gateway string
		want               bool
	}{
		{"https://b.example", "https://a.example", true},
		{"http://a.example:8400", "a.example:8080", true},
		{"http://a.example:8400", "https://a.example", false},
		{"http://b.example:8400", "http://127.0.0.1:8080", false},
	} {
		if got := isAsPrivate(tt.dashboard, tt.gateway); got != tt.want {
			t.Errorf("from %s to %s: %t", tt.gateway, tt.dashboard, got)
		}
	}
}
