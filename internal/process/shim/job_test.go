package shim

import (
	"reflect"
	"strings"
	"testing"
)

var everything = Job{Deadline: 1 << 62, IsWorker: true, Leaf: "/a,b", Path: "x", Args: []string{"x"}, Restrictions: &Restrictions{
	User: &User{UID: 1, GID: 2, Groups: []uint32{3, 4}, Private: true}, Tmp: "/tmp/a=b",
	Limits: Limits{{Resource: Memory, Max: 1 << 40, Group: "/a,b"}, {Resource: Processes, Max: 1, Group: "/c", IsV1: true}},
}}

// Arguments are either refused, or describe a valid job that Argv and parse reproduce.
func FuzzParse(f *testing.F) {
	f.Add(strings.Join(everything.Argv()[1:], "\x00"))
	f.Add(strings.Join(Job{Files: 2, Path: "x", Args: []string{"x"}}.Argv()[1:], "\x00"))
	f.Fuzz(func(t *testing.T, args string) {
		job, err := parse(append([]string{Name}, strings.Split(args, "\x00")...))
		if err != nil {
			return
		}
		if again, err := parse(job.Argv()); err != nil || !reflect.DeepEqual(again, job) {
			t.Errorf("%+v becomes %+v, %v", job, again, err)
		}
		if job.Files < 0 || job.Files > maxFiles || len(job.Args) == 0 {
			t.Errorf("parse accepts %+v", job)
		}
	})
}

func TestJob_argumentsRoundTrip(t *testing.T) {
	for _, want := range []Job{
		{Tag: 1<<63 - 1, Files: 2, Leaf: "/sys/fs/cgroup/x", Dir: "/tmp", Path: "/bin/sh", Args: []string{"sh", "-c", ""}},
		{Path: "x", Args: []string{"x"}},
		{Path: "--tmp=/", Args: []string{"--restricted"}, Restrictions: &Restrictions{}},
		everything,
	} {
		got, err := parse(want.Argv())
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("parse = %+v, %v; want %+v", got, err, want)
		}
	}
}

func TestJob_othersAreRefused(t *testing.T) {
	good := Job{Path: "x", Args: []string{"x"}}.Argv()
	for _, argv := range [][]string{
		nil,
		{Name},
		good[:len(good)-1],
		append([]string{"shim"}, good[1:]...),
		{Name, "-1", "0", "", "", "x", "x"},
		{Name, "1", "many", "", "", "x", "x"},
		{Name, "1", "9999999999", "", "", "x", "x"},
		{Name, restricted, "--unknown", "1", "0", "", "", "x", "x"},
		{Name, restricted, "--user=true,4294967295,1", "1", "0", "", "", "x", "x"},
		{Name, restricted, "--tmp=.", "1", "0", "", "", "x", "x"},
	} {
		if job, err := parse(argv); err == nil {
			t.Errorf("parse(%q) = %+v, want an error", argv, job)
		}
	}
}
