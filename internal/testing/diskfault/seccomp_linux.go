package diskfault

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// notification is the kernel's struct seccomp_notif: a system call that waits for a response.
type notification struct {
	id     uint64
	thread uint32
	_      [20]byte // flags, call number, architecture and instruction pointer
	args   [6]uint64
}

// response is the kernel's struct seccomp_notif_resp.
type response struct {
	id    uint64
	_     [12]byte // return value and errno
	flags uint32
}

// AttachThread attaches the calling thread, and every process that it starts. That cannot be undone, so the goroutine
// must be locked to its thread, and end without unlocking it.
func (d *Disk) AttachThread() error {
	// Without this setting, only root may install a filter.
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("set no_new_privs: %w", err)
	}

	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // load the number of the call
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_FSYNC, Jt: 2},
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_FDATASYNC, Jt: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP,
		unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_NEW_LISTENER, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return fmt.Errorf("install a seccomp filter: %w", errno)
	}

	if err := unix.SetNonblock(int(fd), true); err != nil { // makes NewFile use the network poller
		return errors.Join(err, unix.Close(int(fd)))
	}
	listener := os.NewFile(fd, "seccomp listener")
	d.wg.Go(func() { d.serve(listener) })
	return nil
}

// serve intercepts fsyncs until the disk is closed, or no thread is attached any more.
func (d *Disk) serve(listener *os.File) {
	defer listener.Close()
	stop := context.AfterFunc(d.ctx, func() { listener.SetReadDeadline(time.Now()) })
	defer stop()

	for awaitCall(listener) {
		d.receive(listener)
	}
}

// awaitCall reports whether a system call has arrived. It waits in Go's network poller. Goroutines that block in
// poll(2) would take turns in holding up the scheduler, and with it the test's proxies.
func awaitCall(listener *os.File) bool {
	conn, err := listener.SyscallConn()
	if err != nil {
		return false
	}

	var events int16
	err = conn.Read(func(fd uintptr) (done bool) {
		polled := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
		for {
			// A signal shows as EINTR or as POLLERR.
			_, err := unix.Poll(polled, 0)
			events = polled[0].Revents
			if err == nil && events&unix.POLLERR == 0 {
				return events != 0
			}
		}
	})
	return err == nil && events&unix.POLLIN != 0
}

// receive handles one fsync. It ignores errors, which mean that the process has got a signal. If the process survives
// that, it repeats the call.
func (d *Disk) receive(listener *os.File) {
	var call notification
	if err := ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&call)); err != nil {
		return
	}

	path, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", call.thread, call.args[0]))
	d.intercept(path, func() {
		proceed := response{id: call.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
		for ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&proceed)) == unix.EINTR {
			continue
		}
	})
}

func ioctl(f *os.File, request uintptr, arg unsafe.Pointer) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}

	var errno unix.Errno
	err = conn.Control(func(fd uintptr) { // keeps the descriptor open during the call
		_, _, errno = unix.Syscall(unix.SYS_IOCTL, fd, request, uintptr(arg))
	})
	if errno != 0 {
		return errno
	}
	return err
}
