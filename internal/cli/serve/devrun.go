package serve

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/node/demo"
)

// A devRun is what `quire dev` does with a node or a cluster.
type devRun struct {
	*command.Parser
	demo    bool
	signals <-chan os.Signal
	log     *slog.Logger
}

func (r devRun) properties() map[string]string {
	p := map[string]string{
		"admin.listener": "127.0.0.1:0", "console.listener": "127.0.0.1:0",
		// Too short to notice, but enough for kafka-python to load the metadata that it assigns partitions by.
		"group.initial.rebalance.delay.ms": "150",
	}
	if r.demo {
		p["log.retention.check.interval.ms"] = "10000"
		for _, topic := range []string{"offsets.topic", "transaction.state.log", "share.coordinator.state.topic"} {
			p[topic+".num.partitions"] = "3"
		}
	}
	return p
}

// serve runs the demo if it was asked for, and stops the nodes at a signal.
func (r devRun) serve(address, consoleURL string, closeNodes func(context.Context) error) int {
	stopDemo := func() {}
	if r.demo {
		d, err := demo.Start(address, r.log)
		if err != nil {
			return r.Fail(errors.Join(err, closeNodes(context.Background())))
		}
		stopDemo = d.Close
		fmt.Fprintln(r.Env.Stdout, "Sample producers and consumers are running. Some topics are misconfigured on purpose.")
	}
	fmt.Fprintf(r.Env.Stdout, "The web console is at %s\n", consoleURL)
	<-r.signals
	return stop(func(ctx context.Context) error {
		stopDemo()
		return closeNodes(ctx)
	}, r.signals, r.log)
}
