package e2e_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// A farCluster has a pool sh on a node that cannot see the files below home.
type farCluster struct {
	home   string
	shared string              // Jobs and commands both see it.
	ways   map[string][]string // The variables for each way to the cluster.
	pids   map[string]int      // Of the processes of the cluster.
}

func newFarCluster(t *testing.T) *farCluster {
	t.Helper()
	c := &farCluster{home: t.TempDir(), shared: t.TempDir()}
	none, pools := filepath.Join(c.shared, "none.yaml"), filepath.Join(c.shared, "pools.yaml")
	if err := errors.Join(os.WriteFile(none, []byte("{}"), 0o600), os.WriteFile(pools, []byte(
		"pools: {sh: {command: [sh, -c], protocol: lines, workers: 8, accept: {send: true, fetch: true, dir: true, env: [IN]}}}"), 0o600)); err != nil {
		t.Fatal(err)
	}
	l := start(t, nil, "node", "local", "--nodes=1", "--config", none)
	c.ways = map[string][]string{
		"joined":  {"TANDEM_CLUSTER=" + l.prints(1, `export TANDEM_CLUSTER=(\S+)`)[1]},
		"gateway": {"TANDEM_GATEWAY=" + l.prints(1, `export TANDEM_GATEWAY=(\S+)`)[1]},
	}
	node := []string{filepath.Join(bin, "node"), "run", "--name", "far", "--config", pools}
	hide := []string{"unshare", "-m", "sh", "-c", `mount -t tmpfs none "$0" && exec "$@"`, c.home}
	if err := exec.Command(hide[0], append(hide[1:], "true")...).Run(); err == nil {
		node = append(hide, node...)
	} else {
		t.Logf("the node sees the files of the commands, because hiding them needs root: %v", err)
	}
	far := launch(t, append([]string{"TMPDIR=" + c.shared}, c.ways["joined"]...), exec.Command(node[0], node[1:]...))
	l.prints(1, `actor registered +sh$`)
	c.pids = map[string]int{"pool": far.cmd.Process.Pid}
	for name, process := range map[string]string{"gateway": "node-1", "registrar": "registrar"} {
		c.pids[name] = number(t, l.prints(1, `^  `+process+` +pid (\d+) `)[1])
	}
	askUntil(t, "lists without a doubt, which a registrar has just after its start", func() bool {
		_, doubt, code := run(t, c.ways["joined"], "node", "runs", "-o", "name")
		return doubt == "" && code == 0
	})
	return c
}

// newDir returns a new directory below parent.
func newDir(t *testing.T, parent string) string {
	t.Helper()
	dir, err := os.MkdirTemp(parent, "") //nolint:usetesting // It must be below parent, which is temporary.
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// prelude has what the scripts of TestLongBatches_loseNothing use. $S is a directory that jobs see, too.
const prelude = `exec 2>&1
	sees() { until [ -e "$1" ]; do sleep 0.02; done; }
	each() { "$node" exec sh --each list "$@"; echo "status $?"; }
	`

func TestLongBatches_loseNothing(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	c := newFarCluster(t)
	for name, tt := range map[string]struct{ script, want string }{
		"an edit during a job stays": {
			`echo old | tee a b >c
			$node exec sh --send . --fetch '*' -- "touch $S/begun; until [ -e $S/saved ]; do sleep 0.02; done; echo job | tee a >c" &
			sees $S/begun; echo me | tee b >c; touch $S/saved; wait $!; echo status $? $(cat a b c c.*)`,
			`^error: --fetch: "c" has changed here meanwhile, so this job's version is in "c.tandem-\w+"\n.*status 1 job me me job\n$`,
		},
		"two jobs fetch to one path": {
			`seq 2 >list; for i in 1 2; do each -j 1 --fetch r -- 'echo $0 >r'; done; echo $(cat r r.*)`,
			`^(line 2, "2": --fetch: "r" is the result of another job.*hint: give each job.*status 1\n){2}1 2\n$`,
		},
		"a link brings its content": {
			`echo old >l; $node exec sh --fetch l -- 'echo new >f; ln -s f l'; cat l`, `^new\n$`,
		},
		"a name in Latin-1": {
			`printf 'caf\351\0' >list; each -0 --fetch {} -- 'echo new >"$0"' {}; cat caf*`, `status 0\nnew\n$`,
		},
		"a path outside leads to the copy, and its result arrives beside it": {
			`mkdir ../data; echo a >../data/a.txt; printf '%s\n' "${PWD%/*}/data/a.txt" >list
			each --send {} --fetch {.}.up -e IN={} -- 'cmp "$IN" "$0" && tr a A <"$0" >"$1"' {} {.}.up; cat ../data/a.up
			each --send {} -- 'cat {}' 2>/dev/null
			$node exec sh --send ../data --dir ../data -- 'cat "$0"' ../data/a.txt`,
			`status 0\nA\na\nstatus 0\na\n$`,
		},
		"B1 changed inputs and missing results run again": {
			`seq 4 >list; for i in 1 2 3 4; do echo a$i >$i; done; up() { each -k --send {} --fetch {}.up "$@" -- 'tr a A <$0 | tee $0.up' {}; }
			up; echo a5 >1; rm 2.up; touch 3; rm 4; up --dry-run; up; up`,
			`^A1\nA2\nA3\nA4\n.*status 0\nnode exec sh --send 1 .*\nnode exec sh --send 2 [^\n]*\n2 jobs would be skipped.*` +
				`running 2 jobs again.*\nA5\nA2\n.*2 succeeded, 2 skipped.*status 0\n4 jobs in \S+ 0 succeeded, 4 skipped`,
		},
		"B1 results among the inputs change nothing": {
			`seq 3 >list; mkdir out; echo old >out/1
			for i in 1 2; do each --results logs --send . --fetch out -- 'echo new >out/$0' >>said 2>&1; done; cat said`,
			`3 succeeded.*0 succeeded, 3 skipped`,
		},
		"B1 so do the list and the logs": {
			`echo 1 >list; for i in 2 3; do each --results . --send . -- :; echo $i >>list; done`, `1 succeeded\n.*1 succeeded, 1 skipped`,
		},
		"B1 a job looks up its own line": {
			`for rate in 1 9; do printf "a,$rate\nb,2\n" >list; each --csv --send . --fetch {1} -- 'grep $0 list >$0' {1}; done; cat a`,
			`1 succeeded, 1 skipped.*\na,9\n$`,
		},
		"B1 a path that is gone hides no change": {
			`echo a >list; touch a lib; up() { each --send {} --send lib -- :; }; up; rm lib; up; echo x >a; up`,
			`status 0.*1 skipped.*status 0\nerror: line 1, "a": --send lib`,
		},
		"B1 another job has replaced the result": {
			`for line in a b a; do echo $line >list; each --fetch r -- 'echo $0 >r'; done; cat r`, `the result "r" is gone.*status 0\na\n$`,
		},
		"B1 a job sends the result of another": {
			`printf 'a\na.o\n' >list; for j in 1 2; do echo $j >a; each -j $j --send {} --fetch {}.o -- 'cp $0 $0.o' {}; done; cat a.o.o`, `status 0\n2\n$`,
		},
		"B1 successes of an earlier release": {
			`seq 4 >list; touch 1 2 3 4; up() { each --results r -k --send {} --fetch '{}.o*' -- 'echo new >$0.out; echo ran $0' {}; }
			up >/dev/null 2>&1; grep ' ok$' r/progress-v1 >old; mv old r/progress-v1; sleep 0.02
			echo x >1; echo edit >1.out; rm 2.out; up; echo x >3; touch -t 200102030405 3; up; cat 1.out.*`,
			`^running 2 jobs.*ran 1\n.*ran 2\n.*2 skipped.*running 1 job.*ran 3\n.*3 skipped.*\nedit\n$`,
		},
		"B2 a job whose output is lost runs again": {
			`echo 1 >list; $node exec sh --each list --results r -- 'echo out$0' >/dev/full; rm r/*.out; each --results r -- 'echo out$0'`,
			`its log is gone\nout1\n.*status 0\n$`,
		},
		"B8 a batch that is done has no id to wait for": {
			`echo 1 >list; for flag in -d -d --again; do id=$($node exec sh --each list -d $flag -- : 2>/dev/null) && $node wait $id; echo status $?; done`,
			`^status 0\nstatus 1\nstatus 0\n$`,
		},
		"B2 an output that was held back is printed by the next command": {
			`seq 3 >list; job="[ \$0 != 1 ] || [ -e $S/go ] || exec sleep 100; echo \$0"
			$node exec sh --each list -k --results r -- "$job" &
			until [ "$(grep -cs ok r/progress-v1)" = 2 ]; do sleep 0.02; done; kill -9 $!; wait $! 2>/dev/null; touch $S/go
			for flag in -k -k --print-skipped; do each -k $flag --results r -- "$job"; done`,
			`^1\n2\n3\n3 jobs in \S+ 1 succeeded, 2 skipped.*status 0\nerror: nothing was run: 3 jobs .*--print-skipped.*status 1\n1\n2\n3\n3 jobs`,
		},
		"B2 so is one that could not be printed": {
			`seq 2 >list; $node exec sh --each list -k -- 'echo $0' >/dev/full; each -k -- 'echo $0'`,
			`error: print: .*prints the rest\n1\n2\n.*status 0\n$`,
		},
		"B2 a log that is gone is no success": {
			`seq 1 >list; each --results r -- 'echo $0'; rm r/*.out; each --results r --print-skipped -- 'echo $0'`,
			`its output is missing or incomplete.*status 1\n$`,
		},
		"B3 a line that still runs counts": {
			`job="echo out\$0; case \$0 in slow) until [ -e $S/go ]; do sleep 0.02; done; exit 9;; flaky) [ -e $S/fixed ];; esac"
			queue() { $node exec sh --each list -d -- "$job"; }
			printf 'slow\nflaky\n' >list; first=$(queue)
			until [ "$($node runs --batch $first --state failed -o name)" ]; do sleep 0.02; done
			touch $S/fixed; echo quick >>list; [ "$(queue)" = $first ] && echo the same batch
			$node wait $first --timeout 300ms; echo status $?
			each -k -- "$job" >said 2>&1 & until grep -qs waiting said; do sleep 0.02; done; touch $S/go; wait; cat said
			$node wait $first; echo status $?; each --dry-run -- "$job"`,
			`2 queued, 1 skipped.*the same batch\n.*status 4\nwaiting for.*\noutslow\nline 1, "slow": exit status 9.*outflaky\noutquick\n.*1 failed.*status 1\n` +
				`.*3 runs: 2 ok, 1 error\nlink: \S+\nstatus 9\nnode exec [^\n]* slow\n2 jobs would be skipped`,
		},
		"B4 --again forgets only its own lines": {
			`seq 3 >list; each -- :; echo 2 >list; each --again -- :; seq 3 >list; each -- :`,
			`3 succeeded.*: 1 succeeded\n.*nothing was run: 3 jobs`,
		},
		"B5 what cannot work is refused before the first job": {
			`touch a; printf 'a\nb\nc\n' >list
			for flag in --dry-run -k; do each $flag --send {} -- 'echo begun'; each $flag --fetch ../{} -- 'echo begun'; done`,
			`^(error: line 2, "b": --send b: [^\n]*; 2 jobs in all[^\n]*\n[^\n]*\nstatus 2\nerror: line 1, "a": --fetch "../a"[^\n]*\n[^\n]*\nstatus 2\n){2}$`,
		},
	} {
		for way, env := range c.ways {
			t.Run(way+"/"+name, func(t *testing.T) {
				dir := newDir(t, c.home)
				cmd := exec.CommandContext(soon(t), "sh", "-c", "mkdir work; cd work; "+prelude+tt.script)
				cmd.Dir, cmd.WaitDelay = dir, testTimeout
				cmd.Env = append(append(os.Environ(), env...), "node="+filepath.Join(bin, "node"), "XDG_STATE_HOME="+dir, "S="+newDir(t, c.shared))
				if out, _ := cmd.Output(); !regexp.MustCompile("(?s)" + tt.want).Match(out) {
					t.Errorf("%s\nprints:\n%s\nwant %s", tt.script, out, strings.ReplaceAll(tt.want, `\n`, "\n"))
				}
			})
		}
	}
}
