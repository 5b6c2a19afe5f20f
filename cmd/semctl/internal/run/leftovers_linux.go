package run

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// separateDaemons finds the daemons among the survivors. They have stayed in it only because their authors have
// left out setsid(2), and a job starts them without any "&". There are two kinds:
//
//   - A server on a Unix socket whose output nobody can read, such as the credential cache of git.
//   - Whatever reads its input from a daemon, such as the ProxyJump of a shared ssh connection.
//
// The answer holds only for now, because a daemon can close its end of a pipe.
func (s *scope) separateDaemons() (others, daemons []process) {
	table := s.search() // only one, or a process that starts in between would seem to be outside the scope
	processes := s.survivors(table)

	fed := map[string]bool{} // the pipes that a daemon can write to
	addPipesOf := func(pid int) {
		for target, writable := range openFiles(pid) {
			fed[target] = fed[target] || (writable && isPipe(target))
		}
	}

	wholeJob := scope{Marker: s.Marker, Reaper: s.Reaper, Watchdog: s.Watchdog}
	for pid := range wholeJob.members(table) {
		if _, inScope := s.known[pid]; !inScope {
			addPipesOf(pid)
		}
	}

	// One daemon can feed the next, as with two jump hosts.
	for {
		before := len(daemons)
		others = nil
		for _, p := range processes {
			if fed[ownFile(p.pid, 0)] || isAbandonedServer(p.pid) {
				daemons = append(daemons, p)
				addPipesOf(p.pid)
			} else {
				others = append(others, p)
			}
		}
		if len(daemons) == before {
			return others, daemons
		}
		processes = others
	}
}

func descriptorPath(pid, fd int) string { return fmt.Sprintf("/proc/%d/fd/%d", pid, fd) }

func isPipe(target string) bool { return strings.HasPrefix(target, "pipe:") }

// openFiles returns whether a process can write to each of its open files, by path or by a name such as "pipe:[123]". It is
// empty if the process has exited or hides them.
func openFiles(pid int) (writable map[string]bool) {
	dir := fmt.Sprintf("/proc/%d/fd/", pid)
	entries, _ := os.ReadDir(dir)

	writable = map[string]bool{}
	for _, entry := range entries {
		target, _ := os.Readlink(dir + entry.Name())
		link, err := entry.Info() // the mode of the link is that of the descriptor
		writable[target] = writable[target] || (err == nil && link.Mode()&0o200 != 0)
	}
	return writable
}

// ownFile returns the target of a process's descriptor. It is empty if semctl has the same one, because any process can
// inherit that.
func ownFile(pid, fd int) string {
	target, _ := os.Readlink(descriptorPath(pid, fd))
	if inherited, _ := os.Readlink(descriptorPath(os.Getpid(), fd)); target == inherited {
		return ""
	}
	return target
}

// isAbandonedServer reports whether a process listens on a Unix socket, and its output is closed or a pipe without a reader.
// That is how a client leaves the server that it has started. A shell's "&" leaves a terminal, a file or /dev/null instead.
func isAbandonedServer(pid int) bool {
	_, err := os.Readlink(descriptorPath(pid, 1))
	closed := err != nil
	unread := isPipe(ownFile(pid, 1)) && hasNoReader(descriptorPath(pid, 1))
	return (closed || unread) && listensOnUnixSocket(pid)
}

func hasNoReader(pipe string) bool {
	fd, err := unix.Open(pipe, unix.O_WRONLY|unix.O_NONBLOCK|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Close(fd) }()

	state := []unix.PollFd{{Fd: int32(fd)}}
	_, err = unix.Poll(state, 0)
	return err == nil && state[0].Revents&unix.POLLERR != 0
}

func listensOnUnixSocket(pid int) bool {
	// The columns and the flag of /proc/net/unix; see proc_net(5).
	const (
		flags     = 3
		inode     = 6
		listening = "00010000"
	)
	open := openFiles(pid)
	sockets, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/unix", pid)) // empty if the process has exited
	for line := range strings.Lines(string(sockets)) {
		fields := strings.Fields(line)
		if len(fields) > inode && fields[flags] == listening && open["socket:["+fields[inode]+"]"] {
			return true
		}
	}
	return false
}
