//go:build unix

package server

import (
	"fmt"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// detached makes a child process outlive the terminal.
func detached() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

func signalNamed(name string) (syscall.Signal, error) {
	if sig := unix.SignalNum("SIG" + strings.TrimPrefix(strings.ToUpper(name), "SIG")); sig != 0 {
		return sig, nil
	}
	return 0, fmt.Errorf("SIGNAL=%s is not a signal", name)
}

func signalProcess(pid int, sig syscall.Signal) error { return syscall.Kill(pid, sig) }
