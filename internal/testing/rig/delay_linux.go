package rig

import (
	"bytes"
	"errors"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// framesInFlightMax bounds each direction of a delayed link, which drops further frames.
const framesInFlightMax = 4096

// Delay adds to the round trip between the host and all others, until the test ends.
// Not every kernel has netem, so this process relays the link's Ethernet frames. TCP sees the delay, as it would not through a proxy.
func (h *Host) Delay(roundTrip time.Duration) {
	r, zone := h.rig, h.name+"-zone"
	var relays sync.WaitGroup
	r.tb.Cleanup(relays.Wait)
	r.Run("ip", "link", "add", zone, "up", "type", "bridge")
	near, far := r.openTap(h.name+"-near", bridge), r.openTap(h.name+"-far", zone)
	for from, to := range map[*os.File]*os.File{near: far, far: near} {
		frames := make(chan frame, framesInFlightMax)
		relays.Go(func() { r.checkRelay(readFrames(from, frames, roundTrip/2)) })
		relays.Go(func() { r.checkRelay(writeFrames(to, frames)) })
	}
	r.Run("ip", "link", "set", h.name, "master", zone)
}

// openTap adds a port to a bridge. Each read or write of the file is one frame.
func (r *Rig) openTap(name, bridge string) *os.File {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	r.Must(os.NewSyscallError("open /dev/net/tun", err))
	request, err := unix.NewIfreq(name)
	r.Must(err)
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	r.Must(unix.IoctlIfreq(fd, unix.TUNSETIFF, request))
	tap := os.NewFile(uintptr(fd), name)
	r.tb.Cleanup(func() { r.Must(tap.Close()) })
	r.Run("ip", "link", "set", name, "up", "master", bridge)
	return tap
}

func (r *Rig) checkRelay(err error) {
	if err != nil && !errors.Is(err, os.ErrClosed) {
		r.tb.Error("a delayed link has failed:", err)
	}
}

type frame struct {
	content []byte
	due     time.Time
}

func readFrames(tap *os.File, frames chan<- frame, delay time.Duration) error {
	defer close(frames)
	buffer := make([]byte, 64<<10)
	for {
		size, err := tap.Read(buffer)
		if err != nil {
			return err
		}
		select {
		case frames <- frame{bytes.Clone(buffer[:size]), time.Now().Add(delay)}:
		default:
		}
	}
}

func writeFrames(tap *os.File, frames <-chan frame) error {
	for f := range frames {
		time.Sleep(time.Until(f.due))
		if _, err := tap.Write(f.content); err != nil {
			return err
		}
	}
	return nil
}
