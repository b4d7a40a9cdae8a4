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
	"github.com/quire-log/quire/internal/wire/peer"
)

// A cluster is the brokers of one command.
type cluster struct {
	*eraseclient.Cluster
	admin *client.Admin
	pool  *peer.Pool
}

func openCluster(env command.Env, a *client.Admin) (*cluster, error) {
	pool, _, err := a.Peers()
	if err != nil {
		return nil, err
	}
	a.AvoidSilentBrokers()
	c, err := eraseclient.Connect(context.Background(), eraseclient.Options{
		Client: brokers{a, pool}, Patience: a.APITimeout, Progress: newStatusLine(env).show, Lost: func(text string) { fmt.Fprintln(env.Stderr, text) },
	})
	if err != nil {
		pool.Close()
		return nil, err
	}
	return &cluster{c, a, pool}, nil
}

// brokers is the eraseclient.Client of a command.
type brokers struct {
	*client.Admin
	pool *peer.Pool
}

func (b brokers) Describe() (*kmsg.DescribeClusterResponse, error) {
	return b.DescribeCluster(client.BrokerEndpoints, true)
}

func (b brokers) Topic(name string) (*kmsg.MetadataResponseTopic, error) {
	return connect.Topic(b.Admin, name)
}

func (b brokers) AlterConfigs(req *kmsg.IncrementalAlterConfigsRequest) (*kmsg.IncrementalAlterConfigsResponse, error) {
	resp, err := client.Call[*kmsg.IncrementalAlterConfigsResponse](b.Admin, "incrementalAlterConfigs", req)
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
	resp, err := b.pool.Request(ctx, net.JoinHostPort(to.Host, strconv.Itoa(int(to.Port))),
		&private.Message{APIKey: private.EraseKey, Body: body})
	if err != nil {
		return nil, err
	}
	return resp.(*private.Message).Body, nil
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
