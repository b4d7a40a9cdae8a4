package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/wire"
)

// DescribeUserScramCredentials, version 0. The response never has keys or salts.

func (h *Metadata) handleDescribeUserScramCredentials(_ context.Context, req *wire.Request) wire.Response {
	var r kmsg.DescribeUserSCRAMCredentialsRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	return wire.Reply(controller.DescribeScramCredentials(h.Image(), &r))
}
