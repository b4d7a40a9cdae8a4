package quorum

import (
	"context"
	"fmt"
	"log/slog"
)

// raftLogger forwards raft's log output. Raft warns of ordinary events, such as a leader that steps down, so everything below an error
// is logged at debug level.
type raftLogger struct{ log *slog.Logger }

func (l raftLogger) debug(format string, args ...any) {
	if l.log.Enabled(context.Background(), slog.LevelDebug) {
		l.log.Debug("raft: " + fmt.Sprintf(format, args...))
	}
}

func (l raftLogger) Debug(...any)                        {}
func (l raftLogger) Debugf(string, ...any)               {}
func (l raftLogger) Info(args ...any)                    { l.debug("%s", fmt.Sprint(args...)) }
func (l raftLogger) Infof(format string, args ...any)    { l.debug(format, args...) }
func (l raftLogger) Warning(args ...any)                 { l.debug("%s", fmt.Sprint(args...)) }
func (l raftLogger) Warningf(format string, args ...any) { l.debug(format, args...) }
func (l raftLogger) Error(args ...any)                   { l.log.Error("raft: " + fmt.Sprint(args...)) }
func (l raftLogger) Errorf(format string, args ...any)   { l.Error(fmt.Sprintf(format, args...)) }
func (l raftLogger) Fatal(args ...any)                   { l.Panic(args...) }
func (l raftLogger) Fatalf(format string, args ...any)   { l.Panicf(format, args...) }
func (l raftLogger) Panic(args ...any)                   { panic(fmt.Sprint(args...)) }
func (l raftLogger) Panicf(format string, args ...any)   { l.Panic(fmt.Sprintf(format, args...)) }
