package memlimit

import (
	"fmt"
	"os"
	"strings"
	"syscall"
)

// ReleaseCode takes the pages of the program's file out of the process, so that the kernel can reclaim them first. A
// server calls it once it is up, because much of its code runs only at the start. Pages that are needed again come back
// from the page cache.
func ReleaseCode() {
	program, err := os.Executable()
	if err != nil {
		return
	}
	smaps, _ := os.ReadFile("/proc/self/smaps") // Without it, nothing is released.
	for _, m := range cleanMappings(string(smaps), program) {
		_, _, _ = syscall.Syscall(syscall.SYS_MADVISE, m.start, m.end-m.start, syscall.MADV_DONTNEED) // It is only advice.
	}
}

type mapping struct{ start, end uintptr }

// cleanMappings returns the read-only mappings of file that equal its content; see proc_pid_smaps(5). Those with
// anonymous or swapped pages would lose what a loader or a debugger has written to them.
func cleanMappings(smaps, file string) (clean []mapping) {
	var m mapping
	isClean := false
	for line := range strings.Lines(smaps) {
		fields := strings.Fields(line)
		switch {
		case len(fields) < 2:
		case !strings.HasSuffix(fields[0], ":"):
			_, err := fmt.Sscanf(fields[0], "%x-%x", &m.start, &m.end)
			isClean = err == nil && strings.HasPrefix(fields[1], "r-") && strings.HasSuffix(line, " "+file+"\n")
		case fields[0] == "Anonymous:":
			isClean = isClean && fields[1] == "0"
		case fields[0] == "Swap:" && fields[1] == "0" && isClean:
			clean = append(clean, m)
		}
	}
	return clean
}
