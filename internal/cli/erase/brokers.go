package erase

import (
	"context"
	"fmt"
	"io"
	"net"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/erase/eraseclient"
	"github.com/quire-log/quire/internal/private"
)

// A cluster is the brokers of one command.
type cluster struct {
	*eraseclient.Cluster
	admin  *client.Admin
	direct *client.Direct
	close  func()
}

func openCluster(ctx context.Context, env command.Env, a *client.Admin) (*cluster, error) {
	direct, closePool, err := a.Direct()
	if err != nil {
		return nil, err
	}
	a.UseQuickestBroker()
	c, err := eraseclient.Connect(ctx, eraseclient.Options{
		Client: brokers{a, direct}, Patience: a.APITimeout,
		Progress: newStatusLine(env).show, Lost: func(text string) { fmt.Fprintln(env.Stderr, text) },
	})
	if err != nil {
		closePool()
		return nil, err
	}
	return &cluster{c, a, direct, closePool}, nil
}

// brokers is the eraseclient.Client of a command.
type brokers struct {
	*client.Admin
	direct *client.Direct
}

func (b brokers) Describe(ctx context.Context) (*kmsg.DescribeClusterResponse, error) {
	return b.DescribeCluster(ctx, client.BrokerEndpoints, true)
}

func (b brokers) Topic(ctx context.Context, name string) (*kmsg.MetadataResponseTopic, error) {
	return connect.Topic(ctx, b.Admin, name)
}

func (b brokers) AlterConfigs(
	ctx context.Context, req *kmsg.IncrementalAlterConfigsRequest,
) (*kmsg.IncrementalAlterConfigsResponse, error) {
	resp, err := client.Call[*kmsg.IncrementalAlterConfigsResponse](ctx, b.Admin, "incrementalAlterConfigs", req)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Resources {
		if r.ErrorMessage != nil {
			*r.ErrorMessage = command.Printable(*r.ErrorMessage)
		}
	}
	return resp, nil
}

func (b brokers) Ask(ctx context.Context, to kmsg.DescribeClusterResponseBroker, body []byte) ([]byte, error) {
	address := net.JoinHostPort(to.Host, strconv.Itoa(int(to.Port)))
	resp, err := client.Ask[*private.Message](ctx, b.direct, address, &private.Message{APIKey: private.EraseKey, Body: body})
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

// A statusLine is one line on a terminal that is written over.
type statusLine struct {
	out   io.Writer // nil unless it is a terminal
	shown bool
}

func newStatusLine(env command.Env) *statusLine {
	if command.IsTerminal(env.Stderr) {
		return &statusLine{out: env.Stderr}
	}
	return &statusLine{}
}

func (s *statusLine) show(text string) {
	if s.out != nil && (s.shown || text != "") {
		fmt.Fprint(s.out, "\r\x1b[K"+text)
		s.shown = text != ""
	}
}
