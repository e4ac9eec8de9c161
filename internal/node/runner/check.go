package runner

import (
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/runs/runlog"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// maxLimit is the highest value of the settings that limit a count.
const maxLimit = 1 << 20

// Check returns a usage error if the settings cannot work. flag names the flag with the invalid value, if there is one.
// Check also rewrites Origins as browsers send them.
func (c *Config) Check() (flag string, err error) {
	if err := usererr.CheckNames("--name", c.Name, identity.DefaultRealm); err != nil {
		return "name", err
	}
	if err := usererr.CheckNames("", "", c.Realm); err != nil {
		return "realm", err
	}
	if err := CheckURL("--nats", c.URL); err != nil {
		return "nats", err
	}
	for flag, d := range map[string]time.Duration{"cancel-grace": c.CancelGrace, "join-timeout": c.JoinTimeout} {
		if d <= 0 {
			return flag, usererr.Errorf(usererr.Usage, "give a duration, like 500ms or 10s", "--%s %v: not positive", flag, d)
		}
	}
	if err := CheckLinkTimeout(c.LinkTimeout); err != nil {
		return "link-timeout", err
	}
	if c.DrainGrace < 0 {
		return "drain-grace", usererr.Errorf(usererr.Usage, "give a duration, like 30s, or 0", "--drain-grace %v: negative", c.DrainGrace)
	}
	for flag, n := range map[string]int{"max-tasks": c.MaxTasks, "buffer": c.Buffer, "max-runs": c.MaxRuns, "max-queued": c.MaxQueued} {
		if n < 1 || n > maxLimit {
			return flag, usererr.Errorf(usererr.Usage, fmt.Sprintf("give a number from 1 to %d", maxLimit), "--%s %d: out of range", flag, n)
		}
	}
	if c.MaxMessage < 64<<10 || c.MaxMessage > 1<<30 {
		return "max-message", usererr.Errorf(usererr.Usage, "give a size from 64KiB to 1GiB", "--max-message %d: out of range", c.MaxMessage)
	}
	for flag, n := range map[string]int{"owner-requests": c.OwnerRequests, "owner-runs": c.OwnerRuns} {
		if n < 0 || n > maxLimit {
			return flag, usererr.Errorf(usererr.Usage, fmt.Sprintf("give a number from 1 to %d, or 0 for no limit", maxLimit), "--%s %d: out of range", flag, n)
		}
	}
	for flag, size := range map[string]pool.Bytes{"http-memory": c.HTTPMemory, "owner-memory": c.OwnerMemory} {
		if size != 0 && size < 1<<20 {
			return flag, usererr.Errorf(usererr.Usage, "give at least 1MiB", "--%s %d: too little", flag, size)
		}
	}
	for flag, size := range map[string]pool.Bytes{"run-output": c.RunOutput, "run-memory": c.RunMemory} {
		if size != 0 && size < 64<<10 {
			return flag, usererr.Errorf(usererr.Usage, "give at least 64KiB", "--%s %d: too little", flag, size)
		}
	}
	if c.Origins, err = ParseOrigins(c.Origins); err != nil {
		return "allow-origin", err
	}
	if c.RunLogSize < runlog.MinSize {
		return "run-log-size", usererr.Errorf(usererr.Usage, "give at least 4MiB", "--run-log-size %d: too little", c.RunLogSize)
	}
	for flag, addr := range map[string]string{"http": c.HTTP, "ring": c.Ring, "direct": c.Direct} {
		if addr == "" || flag == "direct" && addr == cluster.DirectOff {
			continue
		}
		if err := usererr.CheckBind(flag, addr, c.Keys, c.Insecure); err != nil {
			return flag, err
		}
	}
	return "", c.Pools.Check()
}

// ParseOrigins returns the origins of web pages as browsers send them, or a usage error.
func ParseOrigins(texts []string) (origins []string, err error) {
	for _, text := range texts {
		origin, err := web.ParseOrigin(text)
		if err != nil {
			const hint = "name each site as a browser's address bar does, like https://app.example.com or http://localhost:8000"
			return nil, usererr.Errorf(usererr.Usage, hint, "--allow-origin %q: %w", text, err)
		}
		origins = append(origins, origin)
	}
	return origins, nil
}
