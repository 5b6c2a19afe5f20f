package run

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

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
	return p, p.group >= 0 // the group is -1 while the process is being reaped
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
