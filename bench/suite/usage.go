package suite

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/vatwork/vatwork/bench/systems"
	"github.com/vatwork/vatwork/internal/testutil/pg"
)

// usage is what processes have used: since their start, or for some operations.
type usage struct {
	Mallocs uint64        `json:"mallocs"`
	CPU     time.Duration `json:"cpu"`               // including the kernel
	Traffic uint64        `json:"traffic,omitempty"` // bytes that Vatwork's vats have sent and received
}

func (u usage) plus(v usage) usage {
	return usage{u.Mallocs + v.Mallocs, u.CPU + v.CPU, u.Traffic + v.Traffic}
}
func (u usage) minus(v usage) usage {
	return usage{u.Mallocs - v.Mallocs, u.CPU - v.CPU, u.Traffic - v.Traffic}
}

// ownUsage returns the usage of this process.
func ownUsage() (usage, error) {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	var r syscall.Rusage
	err := syscall.Getrusage(syscall.RUSAGE_SELF, &r)
	return usage{m.Mallocs, time.Duration(r.Utime.Nano() + r.Stime.Nano()), systems.Traffic()}, err
}

// usageWith returns the usage of this process, plus the CPU time of the database if /proc has it.
func usageWith(database *pg.Server) (usage, error) {
	u, err := ownUsage()
	lockFile, _ := os.ReadFile(filepath.Join(database.Data(), "postmaster.pid"))
	postmaster, _, _ := strings.Cut(string(lockFile), "\n")
	processes, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, file := range processes {
		stat, _ := os.ReadFile(file) // The process may have ended.
		pid, _, _ := strings.Cut(string(stat), " ")
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		if len(fields) < 15 || pid != postmaster && fields[1] != postmaster {
			continue
		}
		for _, field := range fields[11:15] { // user and system time, of the process and of its children that have ended
			ticks, _ := strconv.Atoi(field)
			u.CPU += time.Duration(ticks) * 10 * time.Millisecond
		}
	}
	return u, err
}

// ownPeak returns the most resident memory that this process has had, in bytes, or 0 if that is unknown. Getrusage can't
// tell: on Linux, a new process inherits the peak of its parent.
func ownPeak() (bytes int64) {
	status, _ := os.ReadFile("/proc/self/status")
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	_, _ = fmt.Sscan(peak, &bytes)
	return bytes << 10
}

// ownMemory returns the size of the heap and of the stacks of this process, after garbage collection.
func ownMemory() int64 {
	for range 3 {
		runtime.GC()
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc + m.StackInuse)
}

// growth returns how much f adds to the memory of a process.
func growth(memory func() int64, f func()) int64 {
	before := memory()
	f()
	return memory() - before
}

// addMemory adds a row for n idle things that use the given number of bytes in total. With few things, more memory may be freed meanwhile than
// they use.
func (s *benchRun) addMemory(system, what, transport string, processes, n int, bytes int64) {
	s.memory = append(s.memory, Row{
		Bench: s.bench, System: system, Transport: transport, Mode: "idle", Case: what, Processes: processes,
		Bytes: float64(max(bytes, 1)) / float64(n), Rounds: 1, Measured: n,
	})
}
