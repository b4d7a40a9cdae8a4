package node

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
)

// A process is what every part of a node shares: the node's identity, its log output and its lifetime.
type process struct {
	// id and clusterID are known once the data directories have been read.
	id          int32
	clusterID   string
	incarnation kmeta.UUID

	fs      vfs.FS
	log     *slog.Logger
	loggers *loggers

	ready atomic.Bool // clients are served
	// running ends when the node stops or fails, and with it the goroutines of background.
	running    context.Context
	fail       context.CancelCauseFunc
	background sync.WaitGroup
}

// newProcess discards the log output if log is nil.
func newProcess(fsys vfs.FS, log *slog.Logger, guards *guard.Counter) *process {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	loggers := newLoggers(log, guards)
	p := &process{incarnation: kmeta.RandomUUID(), fs: fsys, log: loggers.named(loggerServer), loggers: loggers}
	p.running, p.fail = context.WithCancelCause(context.Background())
	return p
}

// run starts a task that ends with the node, which waits for it.
func (p *process) run(task func(context.Context)) {
	p.background.Go(func() { task(p.running) })
}
