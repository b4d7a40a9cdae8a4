package kubernetes

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"

	"github.com/quire-log/quire/internal/base/timing"
)

// hookLogFile carries the log of pre-stop to start. A kubelet drops the output of a hook, and keeps only that of process 1.
// The file gets a line each logEvery, until the hook's deadline.
const hookLogFile = runDir + "/node/pre-stop.log"

// preStopHook is preStop with a log that reaches the pod's. If that is impossible, the pod still waits.
func (p *pod) preStopHook(ctx context.Context) error {
	file, err := os.OpenFile(p.path(hookLogFile), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		p.logFailure("the pod's log will not say why it waits", err)
		return p.preStop(ctx)
	}
	p.log = slog.New(slog.NewTextHandler(io.MultiWriter(p.env.Stderr, file), nil))
	err = p.preStop(ctx)
	p.logFailure("the pod stops anyway", err)
	return errors.Join(err, file.Close())
}

// relayHookLog copies what the hook logs from now on to standard error. stop copies the rest.
func (p *pod) relayHookLog() (stop func(), err error) {
	if err := p.write(hookLogFile, nil); err != nil {
		return nil, err
	}
	file, err := os.Open(p.path(hookLogFile))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		var err error
		for more := true; more && err == nil; {
			more = timing.Sleep(ctx, pollEvery)
			_, err = io.Copy(p.env.Stderr, file)
		}
		p.logFailure("cannot copy the log of pre-stop", errors.Join(err, file.Close()))
	}()
	return func() {
		cancel()
		<-done
	}, nil
}
