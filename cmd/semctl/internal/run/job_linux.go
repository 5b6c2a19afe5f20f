package run

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// clockTick is the unit of the times in /proc. It is the same on all architectures that Go supports.
const clockTick = 10 * time.Millisecond

// bindToParent makes the kernel kill the command when semctl dies. It also makes semctl the parent of the job's
// orphans, so that semctl can find them and notices when they exit. If the kernel refuses the latter, init reaps
// the orphans as usual.
func bindToParent(attr *syscall.SysProcAttr) {
	attr.Pdeathsig = syscall.SIGKILL
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
}

// executable returns a path that runs this program, even after an upgrade has deleted its file.
// The kernel names the new process "exe", so "killall semctl" does not match it.
func executable() (string, error) { return "/proc/self/exe", nil }

// processTable returns all processes by PID. It is not a snapshot: processes start and exit while it reads.
//
// The table is empty if /proc is missing or belongs to another PID namespace, where the same numbers mean other processes.
func processTable() map[int]process {
	self, err := os.Readlink("/proc/self")
	if err != nil || self != strconv.Itoa(os.Getpid()) {
		return nil
	}

	table := map[int]process{}
	entries, _ := os.ReadDir("/proc") // after an error, use the entries before it
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		if p, exists := readProcess(pid); exists {
			table[pid] = p
		}
	}
	return table
}

// readProcess returns one entry of the process table.
func readProcess(pid int) (p process, exists bool) {
	// os.ReadFile needs three times as many system calls, and a search must fit into the lead before a permit ends.
	fd, err := syscall.Open("/proc/"+strconv.Itoa(pid)+"/stat", syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return process{}, false
	}
	stat := make([]byte, 1024)
	n, err := syscall.Read(fd, stat)
	_ = syscall.Close(fd)
	if err != nil {
		return process{}, false
	}
	stat = stat[:n]

	// The fields follow the name, which is in parentheses and can contain any character; see proc_pid_stat(5).
	const (
		state   = 0
		parent  = 1
		group   = 2
		session = 3
		cpu     = 11 // the first of four: user and system time, of the process and of its reaped children
		start   = 19
	)
	nameEnd := bytes.LastIndexByte(stat, ')')
	fields := strings.Fields(string(stat[nameEnd+1:]))
	if len(fields) <= start {
		return process{}, false
	}

	p = process{pid: pid, zombie: fields[state] == "Z"}
	p.name = string(stat[bytes.IndexByte(stat, '(')+1 : nameEnd])
	p.parent, _ = strconv.Atoi(fields[parent]) // the kernel writes valid numbers
	p.group, _ = strconv.Atoi(fields[group])
	p.session, _ = strconv.Atoi(fields[session])
	p.start, _ = strconv.ParseUint(fields[start], 10, 64)
	for _, field := range fields[cpu : cpu+4] {
		ticks, _ := strconv.ParseInt(field, 10, 64)
		p.cpu += time.Duration(ticks) * clockTick
	}
	return p, p.group >= 0 // the group is -1 while the process is being reaped
}

// bytesMoved returns how much a process and its reaped children have written, plus what its main thread has read. The
// reads of the children do not count, because even "sleep" reads kilobytes when it starts.
func bytesMoved(pid int) int64 {
	_, written := readIO(fmt.Sprintf("/proc/%d/io", pid))
	read, _ := readIO(fmt.Sprintf("/proc/%d/task/%d/io", pid, pid))
	return read + written
}

// readIO returns the first two counters of proc_pid_io(5), or zeros if the process has exited or hides them.
func readIO(path string) (read, written int64) {
	counters, _ := os.ReadFile(path)
	_, _ = fmt.Sscanf(string(counters), "rchar: %d\nwchar: %d", &read, &written)
	return read, written
}

// inputEnded reports whether the standard input of a process is a pipe that has no writer any more. The input of semctl
// itself does not count: under cron, that is such a pipe, and any helper can inherit it.
func inputEnded(pid int) bool {
	path := fmt.Sprintf("/proc/%d/fd/0", pid)
	input, err := os.Stat(path)
	if err != nil || input.Mode().Type() != os.ModeNamedPipe {
		return false
	}
	if own, err := os.Stdin.Stat(); err == nil && os.SameFile(input, own) {
		return false
	}

	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Close(fd) }()

	state := []unix.PollFd{{Fd: int32(fd)}}
	if _, err := unix.Poll(state, 0); err == nil && state[0].Revents&unix.POLLHUP != 0 {
		return true
	}

	// A named pipe reports no hang-up from before it was opened. tee(2) finds its end, and takes no data from the reader.
	var sink [2]int
	if err := unix.Pipe2(sink[:], unix.O_CLOEXEC); err != nil {
		return false
	}
	defer func() { _ = unix.Close(sink[0]) }()
	defer func() { _ = unix.Close(sink[1]) }()
	n, err := unix.Tee(fd, sink[1], 1, unix.SPLICE_F_NONBLOCK)
	return err == nil && n == 0
}

// isSetUID reports whether the effective user ID of a process differs from its real user ID, as with sudo.
func isSetUID(pid int) bool {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // empty if the process has just exited
	_, ids, _ := strings.Cut(string(status), "\nUid:")

	var realID, effectiveID uint32
	_, err := fmt.Sscan(ids, &realID, &effectiveID)
	return err == nil && realID != effectiveID
}

// hasVariable reports whether a process was started with pair, a NAME=value, in its environment.
func hasVariable(pid int, pair string) bool {
	env, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid)) // empty for a zombie, and for another user
	return slices.Contains(strings.Split(string(env), "\x00"), pair)
}
