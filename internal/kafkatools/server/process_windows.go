package server

import (
	"errors"
	"syscall"

	"golang.org/x/sys/windows"
)

var errNoSignals = errors.New("processes cannot be signalled on Windows")

// detached makes a child process outlive the console.
func detached() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{CreationFlags: windows.DETACHED_PROCESS}
}

func signalNamed(string) (syscall.Signal, error) { return 0, errNoSignals }
func signalProcess(int, syscall.Signal) error    { return errNoSignals }
