//go:build linux

package e2e_test

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// diskSize is the size of a registrar's disk.
func diskSize() int64 { return 24<<20 + int64(*historyRuns)*32<<10 }

// mountDisk gives m a small file system as its state directory. It is unmounted at once and only reached through an open
// file, so it goes with the process of the test, however that ends.
func (h *history) mountDisk(m *historyMachine) {
	h.Helper()
	dir := h.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("mode=700,size=", diskSize())); err != nil {
		h.Skipf("this machine mounts no tmpfs: %v", err)
	}
	root, err := os.Open(dir)
	if err = errors.Join(err, unix.Unmount(dir, unix.MNT_DETACH)); err != nil {
		h.Fatal(err)
	}
	h.Cleanup(func() { _ = root.Close() })
	m.disk = pathOfOpen(root)
}

// fillDisk takes all free space on the disk of m.
func (h *history) fillDisk(m *historyMachine) {
	h.Helper()
	if err := os.WriteFile(filepath.Join(m.disk, "filler"), make([]byte, 2*diskSize()), 0o600); !errors.Is(err, syscall.ENOSPC) {
		h.Fatalf("fill the disk of %s: %v, want %v", m.name, err, syscall.ENOSPC)
	}
}

func (h *history) freeDisk(m *historyMachine) {
	h.Helper()
	if err := os.Remove(filepath.Join(m.disk, "filler")); err != nil {
		h.Fatal(err)
	}
	// A failure of the disk would otherwise bring the file back.
	if m.loop != nil {
		succeed(h.T, m.loop.root.Sync())
	}
}

// on calls f in the network of m. The processes that f starts stay there.
func (h *history) on(m *historyMachine, f func()) {
	h.Helper()
	if err := m.inside(func() error { f(); return nil }); err != nil {
		h.Fatal(err)
	}
}

// Linux has no wall clock for a single process, and Go asks no library for the time. So a wrong clock is a change of
// the constant that time.Now adds to the Unix time, in the code of the test's own registrar. Its monotonic clock stays
// right, as on a real machine.
const secondsFrom1885To1970 = 2682288000

// A clockSite is where that constant is.
type clockSite struct{ inFile, inMemory int64 }

var clockSites = map[string]func() (clockSite, error){
	"registrar": sync.OnceValues(func() (clockSite, error) { return findClock("registrar") }),
	"tandem":    sync.OnceValues(func() (clockSite, error) { return findClock("tandem") }),
}

func findClock(name string) (site clockSite, err error) {
	f, err := elf.Open(filepath.Join(bin, name))
	if err != nil {
		return site, err
	}
	defer f.Close()
	symbols, err := f.Symbols()
	i := slices.IndexFunc(symbols, func(s elf.Symbol) bool { return s.Name == "time.Now" })
	if i < 0 || f.Type != elf.ET_EXEC {
		return site, errors.Join(errors.New("the registrar has no fixed address for time.Now"), err)
	}
	text, code := f.Sections[symbols[i].Section], make([]byte, symbols[i].Size)
	start := int64(symbols[i].Value - text.Addr)
	if _, err := text.ReadAt(code, start); err != nil {
		return site, err
	}
	if n := bytes.Count(code, clockConstant(0)); n != 1 {
		return site, fmt.Errorf("time.Now has its constant %d times, want once", n)
	}
	start += int64(bytes.Index(code, clockConstant(0)))
	return clockSite{int64(text.Offset) + start, int64(text.Addr) + start}, nil
}

// canSetClocks says whether the machine code has the constant in one piece.
const canSetClocks = runtime.GOARCH == "amd64"

func clockConstant(ahead time.Duration) []byte {
	return binary.LittleEndian.AppendUint32(nil, uint32(secondsFrom1885To1970+int64(ahead/time.Second)))
}

// stepClock sets the clock of the running registrar of m.
func (h *history) stepClock(m *historyMachine, ahead time.Duration) {
	h.Helper()
	site, err := clockSites[h.registrarBinary()]()
	if err == nil {
		err = writeAt(fmt.Sprintf("/proc/%d/mem", m.process.cmd.Process.Pid), clockConstant(ahead), site.inMemory)
	}
	if err != nil {
		h.Fatalf("set the clock of %s: %v", m.name, err)
	}
}

// registrarWithClock returns the name of a binary in bin whose clock is wrong from its start.
func (h *history) registrarWithClock(ahead time.Duration) string {
	h.Helper()
	site, err := clockSites[h.registrarBinary()]()
	if err != nil {
		h.Fatal(err)
	}
	original, err := os.Open(filepath.Join(bin, h.registrarBinary()))
	if err != nil {
		h.Fatal(err)
	}
	defer original.Close()
	// A process that is forked meanwhile would inherit the open file, and the copy could not be executed.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	patched, err := os.CreateTemp(bin, h.registrarBinary()+"-")
	if err != nil {
		h.Fatal(err)
	}
	h.Cleanup(func() { _ = os.Remove(patched.Name()) })
	_, err = io.Copy(patched, original)
	if err = errors.Join(err, patched.Chmod(0o700), patched.Close(), writeAt(patched.Name(), clockConstant(ahead), site.inFile)); err != nil {
		h.Fatal(err)
	}
	return filepath.Base(patched.Name())
}

func writeAt(path string, data []byte, offset int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, offset)
	return errors.Join(err, f.Close())
}

// awaitExec waits until the process of m is a server or a node, and no longer the command that starts it.
func (h *history) awaitExec(m *historyMachine) {
	h.Helper()
	testkit.Eventually(h.T, "the start of "+m.name, func() bool {
		h.supervise(m)
		// The command line appears when the program is loaded.
		command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", m.process.cmd.Process.Pid)) // It may have ended.
		isGoStarting := m.isGoRunning() && !hasBinary(m.goProcess.cmd.Process.Pid, bin)
		return bytes.HasPrefix(command, []byte(bin)) && !isGoStarting
	})
}

// checkClock fails the test if the registrar of m answers, and its clock is not that far ahead.
func (h *history) checkClock(m *historyMachine, ahead time.Duration) {
	h.Helper()
	date := h.ask(time.Second, h.api(m), http.MethodGet, "/livez", "").date
	if got := time.Until(date); !date.IsZero() && (got-ahead).Abs() > 10*time.Minute {
		h.Errorf("the clock of %s is ahead by %v, want %v", m.name, got, ahead)
	}
}
