package node

import (
	"log/slog"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
)

// A process is what every part of a node shares from the beginning: its lifetime, its file system and its log output.
type process struct {
	*lifetime
	incarnation kmeta.UUID

	fs      vfs.FS
	log     *slog.Logger
	loggers *loggers
}

// An identity is what a node's directories say of it.
type identity struct {
	id        int32
	clusterID string
}

// newProcess discards the log output if log is nil.
func newProcess(fsys vfs.FS, log *slog.Logger, guards *guard.Counter) *process {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	loggers := newLoggers(log, guards)
	return &process{lifetime: newLifetime(), incarnation: kmeta.RandomUUID(), fs: fsys, log: loggers.named(loggerServer), loggers: loggers}
}
