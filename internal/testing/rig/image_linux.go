package rig

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/quire-log/quire/internal/testing/must"
)

// This is as much of FUSE as a loop device needs of its file. Linux's include/uapi/linux/fuse.h has the layouts.
const (
	fuseGetattr, fuseOpen, fuseRead, fuseWrite, fuseInit, fuseInterrupt = 3, 14, 15, 16, 26, 36

	fuseAsyncRead, fuseBigWrites, fuseAsyncDirectIO, fuseMaxPages = 1 << 0, 1 << 5, 1 << 15, 1 << 22

	fuseHeaderBytes, fuseWriteHeaderBytes, fuseWriteBytesMax = 40, 40, 1 << 20
)

type fuseInitReply struct {
	Major, Minor, Readahead, Flags uint32
	Background, Congestion         uint16
	WriteBytesMax, TimeGranularity uint32
	PagesMax                       uint16
	_                              [34]byte
}

type fuseAttrReply struct {
	ValidSeconds, _, Inode, Size uint64
	_                            [44]byte
	Mode, Links                  uint32
	_                            [20]byte
}

// An image is a file in memory whose writes are answered late.
type image struct {
	tb      testing.TB
	device  int // /dev/fuse
	content []byte
	delay   func(pos int64, bytes int) time.Duration
	running sync.WaitGroup
}

// serveImage mounts an image at name. stop returns when its last user has closed it.
func serveImage(tb testing.TB, name string, size int, delay func(pos int64, bytes int) time.Duration) (stop func() error) {
	content, mapped := unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_NORESERVE)
	device, opened := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	must.Succeed(tb, mapped, opened, os.WriteFile(name, nil, 0o600))
	must.Succeed(tb, unix.Mount("image", name, "fuse", 0, fmt.Sprintf("fd=%d,rootmode=%o,user_id=0,group_id=0", device, unix.S_IFREG)))
	m := &image{tb: tb, device: device, content: content, delay: delay}
	m.running.Go(m.serve)
	return func() error {
		if err := unix.Unmount(name, unix.MNT_DETACH); err != nil {
			return err
		}
		m.running.Wait()
		return errors.Join(unix.Close(device), unix.Munmap(content))
	}
}

// serve answers requests until the file is unmounted.
func (m *image) serve() {
	request := make([]byte, fuseWriteBytesMax+os.Getpagesize())
	for {
		switch n, err := unix.Read(m.device, request); {
		case err == nil:
			m.answer(binary.NativeEndian.Uint32(request[4:]), binary.NativeEndian.Uint64(request[8:]), request[fuseHeaderBytes:n])
		case errors.Is(err, unix.ENODEV):
			return
		case !errors.Is(err, unix.EINTR):
			m.tb.Error("reading a request of FUSE: ", err)
			return
		}
	}
}

func (m *image) answer(operation uint32, id uint64, body []byte) {
	pos := func() int64 { return int64(binary.NativeEndian.Uint64(body[8:])) }
	addressed := func() []byte { return m.content[pos():][:binary.NativeEndian.Uint32(body[16:])] }
	switch operation {
	case fuseInit:
		m.reply(id, 0, fuseInitReply{
			Major: 7, Minor: 31, Flags: fuseAsyncRead | fuseBigWrites | fuseAsyncDirectIO | fuseMaxPages,
			Background: 256, Congestion: 256, WriteBytesMax: fuseWriteBytesMax, PagesMax: uint16(fuseWriteBytesMax / os.Getpagesize()),
		})
	case fuseGetattr:
		m.reply(id, 0, fuseAttrReply{ValidSeconds: 3600, Inode: 1, Size: uint64(len(m.content)), Mode: unix.S_IFREG | 0o600, Links: 1})
	case fuseOpen:
		m.reply(id, 0, [2]uint64{})
	case fuseRead:
		m.reply(id, 0, addressed())
	case fuseWrite:
		written := copy(addressed(), body[fuseWriteHeaderBytes:])
		delay := m.delay(pos(), written)
		m.running.Go(func() {
			time.Sleep(delay)
			m.reply(id, 0, [2]uint32{uint32(written)})
		})
	case fuseInterrupt: // it takes no reply
	default:
		m.reply(id, unix.ENOSYS, []byte{})
	}
}

func (m *image) reply(id uint64, failure unix.Errno, body any) {
	const headerBytes = 16
	message, err := binary.Append(make([]byte, headerBytes), binary.NativeEndian, body)
	if err == nil {
		binary.NativeEndian.PutUint32(message, uint32(len(message)))
		binary.NativeEndian.PutUint32(message[4:], -uint32(failure))
		binary.NativeEndian.PutUint64(message[8:], id)
		_, err = unix.Write(m.device, message)
	}
	if withdrawn := errors.Is(err, unix.ENOENT); err != nil && !withdrawn {
		m.tb.Error("answering a request of FUSE: ", err)
	}
}
