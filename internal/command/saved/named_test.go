package saved

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/user/logins"
)

// runWithAllFlags runs a command that add has prepared. It returns its NATS, realm, gateway, registrar and keys.
func runWithAllFlags(t *testing.T, add func(*cobra.Command), args string) string {
	t.Helper()
	ask := &cobra.Command{Use: "ask"}
	var values []*string
	for _, f := range [][2]string{{"nats", clusterVar}, {"realm"}, {"gateway", gatewayVar}, {"registrar", "REGISTRAR_ADDR"}, {"keys", keysVar}} {
		values = append(values, ask.Flags().String(f[0], os.Getenv(f[1]), ""))
	}
	ask.Flags().String("config", "", "")
	cli.AddTokenFile(ask, values[4])
	ask.RunE = func(cmd *cobra.Command, _ []string) error {
		for _, v := range values {
			fmt.Fprintln(cmd.OutOrStdout(), cmp.Or(*v, "-"))
		}
		return nil
	}
	root := &cobra.Command{Use: "program"}
	root.AddCommand(ask)
	add(root)
	var out bytes.Buffer
	cli.Run(t.Context(), root, strings.Fields("ask "+args), &out, &out)
	return strings.Join(strings.Fields(out.String()), " ")
}

func TestNamedLocal_oneVariableIsEnough(t *testing.T) {
	newHome(t)
	for _, n := range []string{"1", "2", "3", "4"} {
		announce := logins.AnnounceFurther
		if n == "1" {
			announce = logins.Announce
		}
		withdraw, err := announce(logins.Local{Cluster: logins.Cluster{Gateway: "g" + n, Registrars: []string{"r" + n}}, NATS: "n" + n, Realm: "realm" + n, Keys: "k" + n})
		if err != nil {
			t.Fatal(err)
		}
		if n == "4" {
			withdraw()
		} else {
			defer withdraw()
		}
	}
	programs := map[string]func(*cobra.Command){
		"tandem":        AddFallback,
		"tandem config": func(root *cobra.Command) { AddLocalFallback(root.Commands()[0]) },
		"node":          AddNamedLocal,
	}
	for _, c := range []struct{ env, args, want string }{
		{"TANDEM_CLUSTER=n1", "", "n1 realm1 - r1 k1"},
		{"REGISTRAR_ADDR=r1", "", "n1 realm1 - r1 k1"},
		{"TANDEM_GATEWAY=g1", "", "n1 realm1 g1 r1 k1"},
		{"TANDEM_CLUSTER=n2", "", "n2 realm2 - r2 k2"},
		{"REGISTRAR_ADDR=r3", "", "n3 realm3 - r3 k3"},
		{"TANDEM_CLUSTER=n2 REGISTRAR_ADDR=r2 TANDEM_GATEWAY=g2 TANDEM_REALM=realm2", "", "n2 realm2 g2 r2 k2"},
		{"TANDEM_CLUSTER=n2", "--token-file mine", "n2 realm2 g2 r2 k2"},
		{"TANDEM_CLUSTER=n2", "--config file", "n2 realm2 - r2 k2"},
		{"TANDEM_CLUSTER=n1 TANDEM_REALM=stale", "", "n1 realm1 - r1 k1"},
		{"TANDEM_CLUSTER=n2/ REGISTRAR_ADDR=r2/ TANDEM_GATEWAY=g2/", "", "n2 realm2 g2 r2 k2"},
		// What the user has said stays.
		{"TANDEM_CLUSTER=n1 TANDEM_KEYS=mine", "", "n1 realm1 - r1 mine"},
		{"TANDEM_CLUSTER=n1", "--realm mine --keys mine", "n1 mine - r1 mine"},
		// The keys go to no job, and to nothing that may be another cluster.
		{"TANDEM_CLUSTER=n1 TANDEM_JOB_NO_LOGIN=1", "", "n1 realm1 - r1 -"},
		{"TANDEM_CLUSTER=n4", "", "n4 - - - -"},
		{"TANDEM_CLUSTER=n1 REGISTRAR_ADDR=r2", "", "n1 - - r2 -"},
		{"TANDEM_CLUSTER=n1 TANDEM_GATEWAY=other", "", "n1 - other - -"},
		{"TANDEM_CLUSTER=n1", "--registrar other", "n1 - - other -"},
		{"REGISTRAR_ADDR=r1", "--config file", "- - - r1 -"},
	} {
		t.Run(c.env+" "+c.args, func(t *testing.T) {
			for variable := range strings.FieldsSeq(c.env) {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv(name, value)
			}
			for program, add := range programs {
				if got := runWithAllFlags(t, add, c.args); got != c.want {
					t.Errorf("%s has %q, want %q", program, got, c.want)
				}
			}
		})
	}
	if got := runWithAllFlags(t, AddNamedLocal, ""); got != "- - - - -" {
		t.Errorf("without a variable, node has %q", got)
	}
}

func TestNamedLocal_isAskedAtTheAddressOfItsListener(t *testing.T) {
	newHome(t)
	const byName, byNumber = "http://localhost:80", "http://127.0.0.1:80"
	for _, announced := range []string{byName, byNumber} {
		withdraw, err := logins.Announce(logins.Local{Cluster: logins.Cluster{Gateway: announced, Registrars: []string{"r"}}, NATS: "n", Realm: "realm", Keys: "k"})
		if err != nil {
			t.Fatal(err)
		}
		for _, variable := range []string{byName, byNumber} {
			t.Setenv(gatewayVar, variable)
			if got, want := runWithAllFlags(t, AddFallback, ""), "n realm "+byNumber+" r k"; got != want {
				t.Errorf("with %s announced and %s in the variable, the command has %q, want %q", announced, variable, got, want)
			}
		}
		withdraw()
	}
}

func TestPlainURL_joinsOnlySpellingsOfOneAddress(t *testing.T) {
	t.Parallel()
	const announced = "https://127.0.0.1:80"
	for address, want := range map[string]bool{
		"https://127.0.0.1:80/": true, "https://localhost:80": true, "HTTPS://Localhost:80/": true,
		"http://127.0.0.1:80": false, "https://localhost:81": false, "https://localhost": false, "https://127.0.0.2:80": false,
		"https://localhost.example:80": false, "https://127.0.0.1:80/other": false, "https://bob@localhost:80": false, "::": false,
	} {
		if got := plainURL(address) == plainURL(announced); got != want {
			t.Errorf("%s means %s: %t", address, announced, got)
		}
	}
}
