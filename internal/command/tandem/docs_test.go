package tandem

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/template"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// documented returns the tree of commands as its help shows it, without defaults that come from this machine. The test
// cannot be parallel.
func documented(t *testing.T) *cobra.Command {
	t.Helper()
	testkit.WithoutSettings(t)
	t.Setenv("REGISTRAR_ADDR", "")
	t.Setenv("TANDEM_AS", "$USER")
	t.Setenv("HOME", "/home/you")
	t.Setenv("XDG_STATE_HOME", "")
	cli.Rename("tandem")
	t.Cleanup(func() { cli.Rename(name) })
	top := root("tandem", "")
	var help strings.Builder
	if code := cli.Run(t.Context(), top, []string{"--help"}, &help, &help); code != cli.OK {
		t.Fatal(help.String())
	}
	return top
}

func find(t *testing.T, top *cobra.Command, path ...string) *cobra.Command {
	t.Helper()
	cmd, rest, err := top.Find(path)
	if err != nil || len(rest) > 0 {
		t.Fatalf("no command %v: %v", path, err)
	}
	return cmd
}

// generate fills the template of a page with parts, and checks or writes the page.
func generate(t *testing.T, page string, parts map[string]string) {
	t.Helper()
	text, err := os.ReadFile("testdata/" + page + ".tmpl")
	if err != nil {
		t.Fatal(err)
	}
	for key, part := range parts {
		parts[key] = strings.TrimSpace(part)
	}
	var b strings.Builder
	if err := template.Must(template.New(page).Option("missingkey=error").Parse(string(text))).Execute(&b, parts); err != nil {
		t.Fatal(err)
	}
	testkit.Generated(t, page, b.String())
}

func TestDocs_commands(t *testing.T) {
	top := documented(t)
	var all []*cobra.Command
	var index, sections, exits strings.Builder
	for _, group := range groups {
		fmt.Fprintf(&index, "\n| %s | |\n|---|---|\n", strings.TrimSuffix(group.title, ":"))
		for _, word := range group.commands {
			cmd := find(t, top, word)
			index.WriteString(testkit.Row(fmt.Sprintf("[`tandem %s`](#tandem-%[1]s)", word), prose(cmd.Short)))
			all = append(all, withChildren(cmd)...)
		}
	}
	ofNode, shared := rowsOf(find(t, top, "start")), sharedRows(all)
	for _, cmd := range all {
		sections.WriteString(section(cmd, ofNode, shared))
	}
	for _, m := range regexp.MustCompile(`(?m)^ +(\d+)  (\w+) +(.*)$`).FindAllStringSubmatch(find(t, top, "exit-codes").Long, -1) {
		exits.WriteString(testkit.Row(m[1], "`"+m[2]+"`", prose(m[3])))
	}
	generate(t, "commands.md", map[string]string{
		"index": index.String(), "commands": sections.String(), "exits": exits.String(),
		"shared": flagHeader + strings.Join(shared, ""), "formats": "`" + strings.Join(cli.Formats(), "`, `") + "`",
	})
}

// withChildren returns cmd and the commands below it that its help lists.
func withChildren(cmd *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{cmd}
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			all = append(all, withChildren(sub)...)
		}
	}
	return all
}

// section returns the text about a command. Flags that are described elsewhere are only named.
func section(cmd *cobra.Command, ofNode, shared []string) string {
	var b strings.Builder
	path := cmd.CommandPath()
	fmt.Fprintf(&b, "\n%s %s\n\n```text\n%s\n```\n", strings.Repeat("#", min(3, 1+strings.Count(path, " "))), path, cmd.UseLine())
	text := cmd.Long
	if text == "" {
		text = cmd.Short + "."
	}
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		if strings.HasPrefix(paragraph, " ") || strings.Contains(paragraph, "\n  ") {
			fmt.Fprintf(&b, "\n```text\n%s\n```\n", unindent(paragraph))
		} else {
			fmt.Fprintf(&b, "\n%s\n", prose(paragraph))
		}
	}
	if cmd.Example != "" {
		fmt.Fprintf(&b, "\n```sh\n%s\n```\n", unindent(cmd.Example))
	}
	switch path {
	case "tandem start":
		return b.String() + "\nIts flags are the [settings of a node](settings.md#nodes).\n"
	case "tandem registrar start":
		return b.String() + "\nIts flags are the [settings of a registrar](settings.md#registrars).\n"
	}
	var own, nodeNames, sharedNames []string
	for _, row := range rowsOf(cmd) {
		switch {
		case isNode(cmd) && slices.Contains(ofNode, row):
			nodeNames = append(nodeNames, nameIn(row))
		case slices.Contains(shared, row):
			sharedNames = append(sharedNames, nameIn(row))
		default:
			own = append(own, row)
		}
	}
	if len(own) > 0 {
		b.WriteString("\n" + flagHeader + strings.Join(own, ""))
	}
	if len(nodeNames) > 0 {
		fmt.Fprintf(&b, "\n[Settings of a node](settings.md#nodes): %s.\n", strings.Join(nodeNames, ", "))
	}
	if len(sharedNames) > 0 {
		fmt.Fprintf(&b, "\n[Shared flags](#shared-flags): %s.\n", strings.Join(sharedNames, ", "))
	}
	return b.String()
}

func isNode(cmd *cobra.Command) bool { return cmd.Flags().Lookup("max-tasks") != nil }

// sharedRows returns the rows of the flags that many commands have. Of several with one name, it takes the most common.
func sharedRows(all []*cobra.Command) []string {
	const many = 8
	counts := map[string]int{}
	var rows []string
	for _, cmd := range all {
		for _, row := range rowsOf(cmd) {
			if counts[row]++; counts[row] == many {
				rows = append(rows, row)
			}
		}
	}
	slices.SortStableFunc(rows, func(a, b string) int { return counts[b] - counts[a] })
	slices.SortStableFunc(rows, func(a, b string) int { return strings.Compare(nameIn(a), nameIn(b)) })
	return slices.CompactFunc(rows, func(a, b string) bool { return nameIn(a) == nameIn(b) })
}

const flagHeader = "| flag | default | meaning |\n|---|---|---|\n"

// rowsOf returns a row of a table for each flag of cmd.
func rowsOf(cmd *cobra.Command) (rows []string) {
	eachFlag(cmd, func(_ *pflag.Flag, flag, byDefault, meaning string) {
		rows = append(rows, testkit.Row(flag, byDefault, meaning))
	})
	return rows
}

var (
	longFlag    = regexp.MustCompile(`--[\w-]+`)
	textDefault = regexp.MustCompile(` \(default: (.*)\)$`)
	// literal matches what help has in plain text and Markdown should show as code.
	literal = regexp.MustCompile(`"tandem [^"]*"|'[^' ]+'|\B--?[a-zA-Z][\w-]*(=\w+)?|\$[A-Z_]{2,}|\w+://[^\s,;)]*[^\s,;).]|[^\s,;(]*[{<*\\~][^\s,;)]*[^\s,;).:]`)
)

func nameIn(row string) string { return "`" + longFlag.FindString(row) + "`" }

// eachFlag calls visit with the cells for each flag of cmd that its help shows.
func eachFlag(cmd *cobra.Command, visit func(f *pflag.Flag, flag, byDefault, meaning string)) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" || f.Name == "version" {
			return
		}
		value, usage := pflag.UnquoteUsage(f)
		flag, byDefault := "--"+f.Name, ""
		if f.Shorthand != "" {
			flag = "-" + f.Shorthand + ", " + flag
		}
		switch {
		case f.Value.Type() == "bool" || strings.HasPrefix(value, "*"):
		case f.NoOptDefVal != "":
			flag += "[=" + value + "]"
		default:
			flag += " " + value
		}
		if m := textDefault.FindStringSubmatch(usage); m != nil {
			usage, byDefault = strings.TrimSuffix(usage, m[0]), prose(m[1])
		} else if f.Name == "name" && f.DefValue != "" {
			byDefault = "the host's name"
		} else if !slices.Contains([]string{"", "[]", "false"}, f.DefValue) {
			byDefault = "`" + strings.Trim(f.DefValue, "[]") + "`"
		}
		visit(f, "`"+flag+"`", byDefault, prose(usage))
	})
}

// prose turns a text of the help into Markdown.
func prose(text string) string {
	return literal.ReplaceAllStringFunc(text, func(s string) string {
		if strings.HasPrefix(s, `"tandem`) {
			s = strings.Trim(s, `"`)
		}
		return "`" + s + "`"
	})
}

func unindent(text string) string { return regexp.MustCompile(`(?m)^  `).ReplaceAllString(text, "") }
