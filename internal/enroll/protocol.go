package enroll

import (
	"log/slog"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/link/webcore"
)

// headerBuild has the [release.Build] of the process that sends a request.
const headerBuild = "X-Tandem-Build"

// mismatchLogPause is the shortest time between two log entries about a process of another protocol, which may ask often.
const mismatchLogPause = time.Minute

// checkProtocol refuses a machine or a server of another protocol, before it uses up a token or changes the list of
// servers. A login needs only the HTTP API, and so may be of any release.
func (s *Service) checkProtocol(r *http.Request, kind Kind) error {
	joiner := map[Kind]string{Join: "the joining machine", JoinServer: "the joining server"}[kind]
	if joiner == "" {
		return nil
	}
	err := release.ParseBuild(r.Header.Get(headerBuild)).Check(joiner, "server "+s.Name)
	if err == nil {
		return nil
	}
	if period := time.Now().Truncate(mismatchLogPause).Unix(); s.mismatchLogged.Swap(period) != period {
		// Log: The machine or server at `peer` cannot join, so [update](upgrades.md) the one that is behind. At most one such
		// refusal a minute is logged.
		s.Log.Error("machine of another release refused", slog.String("peer", r.RemoteAddr), slog.String("reason", err.Error()))
	}
	return webcore.Problemf(http.StatusConflict, "other-release", "%v", err)
}
