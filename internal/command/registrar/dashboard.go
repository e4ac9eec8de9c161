package registrar

import (
	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/user/weblink"
)

const dashboardVar = "TANDEM_DASHBOARD_URL"

// AddLinkFlags gives cmd the flags --dashboard-url, which [CheckDashboardFlag] checks, and --trace-url.
func AddLinkFlags(cmd *cobra.Command, cfg *daemon.Config) {
	cmd.Flags().StringVar(&cfg.DashboardURL, "dashboard-url", usertext.Env(dashboardVar),
		"`URL` at which users reach the dashboard, like https://example.com/tandem, for the links of commands and gateways; off for no links; also $"+dashboardVar+" (default: from --http and --advertise)")
	cmd.Flags().StringVar(&cfg.TraceURL, "trace-url", usertext.Env("TANDEM_TRACE_URL"), "URL of a trace, like http://jaeger:16686/trace/{trace_id}, for links in the dashboard; also $TANDEM_TRACE_URL")
	cli.HideLogin(cmd, "dashboard-url")
}

// CheckDashboardFlag returns a usage error unless links can begin with the URL in cfg.
func CheckDashboardFlag(cfg *daemon.Config) error {
	if cfg.DashboardURL == "" || cfg.DashboardURL == daemon.NoLinks {
		return nil
	}
	if _, err := weblink.Parse(cfg.DashboardURL); err != nil {
		return cli.Errorf(cli.Usage, "give the address that users open in a browser, like https://example.com/tandem; or off", "--dashboard-url or $%s: %w", dashboardVar, err)
	}
	return nil
}
