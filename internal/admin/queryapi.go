package admin

import (
	"context"
	"net/http"
	"time"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/quota"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/calls"
)

// queryBytesMax bounds the path and query of a request over a Kafka listener.
const queryBytesMax = 1 << 20

// Calls serves the routes on Kafka listeners, to other nodes and to Quire's commands.
func (a *Server) Calls() calls.Handler {
	return calls.Handler{Serve: a.serveCall, BytesMax: queryBytesMax, ForClients: true}
}

func (a *Server) serveCall(ctx context.Context, req *wire.Request, c calls.Call) (status int, body []byte) {
	req.Authorizer = a.node.Authorizer
	defer a.throttle(req, time.Now())
	r, err := http.NewRequestWithContext(acl.NewContext(ctx, req.Session()), c.Method, c.URL, nil)
	if err != nil {
		return http.StatusBadRequest, []byte(err.Error())
	}
	if denial := authorize(req.Session(), r); denial != nil {
		return http.StatusForbidden, []byte(denial.String())
	}
	b := &bufferedResponse{header: http.Header{}, status: http.StatusOK}
	a.ServeHTTP(b, r)
	return b.status, b.Bytes()
}

// throttle charges the duration of a query to the client's request quota, including the time that other brokers spend on it.
// Brokers are exempt, if an authorizer identifies them.
func (a *Server) throttle(req *wire.Request, began time.Time) {
	s := req.Session()
	now := time.Now()
	isBroker := s.Authorizer != nil && s.Has(acl.ClusterAction, acl.Cluster, acl.ClusterName)
	if !isBroker {
		req.Throttle(a.node.Quotas.Handled(quota.Client{User: s.Principal.Name, ID: s.ClientID}, now.Sub(began), now))
	}
}
