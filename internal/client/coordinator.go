package client

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// groupRoutedHere returns the group of a request for which franz-go would keep asking a coordinator that has moved.
func groupRoutedHere(req kmsg.Request) (group string, ok bool) {
	switch r := req.(type) {
	case *kmsg.OffsetDeleteRequest:
		return r.Group, true
	case *kmsg.AlterShareGroupOffsetsRequest:
		return r.GroupID, true
	case *kmsg.DeleteShareGroupOffsetsRequest:
		return r.GroupID, true
	}
	return "", false
}

// requestCoordinator looks up the group's current coordinator and sends it req.
func (a *Admin) requestCoordinator(ctx context.Context, group string, req kmsg.Request) (kmsg.Response, error) {
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorKeys = []string{group}
	found, err := find.RequestWith(ctx, a.Client)
	if err != nil {
		return nil, err
	}
	node, code := found.NodeID, found.ErrorCode
	if len(found.Coordinators) > 0 {
		node, code = found.Coordinators[0].NodeID, found.Coordinators[0].ErrorCode
	}
	if err := kerr.ErrorForCode(code); err != nil {
		return nil, err
	}
	return a.Client.Broker(int(node)).RetriableRequest(ctx, req)
}

// coordinatorPending reports whether a coordinator is still being created or loaded. It covers the requests that franz-go does
// not retry.
func coordinatorPending(resp kmsg.Response) bool {
	loading, unavailable := kerr.CoordinatorLoadInProgress.Code, kerr.CoordinatorNotAvailable.Code
	elsewhere := func(code int16) bool {
		return code == loading || code == unavailable || code == kerr.NotCoordinator.Code
	}
	switch r := resp.(type) {
	case *kmsg.FindCoordinatorResponse:
		lacks := func(c kmsg.FindCoordinatorResponseCoordinator) bool { return c.ErrorCode == unavailable }
		return r.ErrorCode == unavailable || slices.ContainsFunc(r.Coordinators, lacks)
	case *kmsg.OffsetDeleteResponse:
		return elsewhere(r.ErrorCode)
	case *kmsg.AlterShareGroupOffsetsResponse:
		return elsewhere(r.ErrorCode)
	case *kmsg.DeleteShareGroupOffsetsResponse:
		return elsewhere(r.ErrorCode)
	case *kmsg.ListTransactionsResponse:
		return r.ErrorCode == loading
	case *kmsg.DescribeTransactionsResponse:
		return len(r.TransactionStates) == 1 && r.TransactionStates[0].ErrorCode == loading
	case *kmsg.StreamsGroupDescribeResponse:
		return slices.ContainsFunc(r.Groups, func(g kmsg.StreamsGroupDescribeResponseGroup) bool { return g.ErrorCode == loading })
	}
	return false
}

// A Coordinator is the broker that coordinates a group.
type Coordinator struct {
	Host     string
	Port, ID int32
}

// Address is HOST:PORT.
func (c Coordinator) Address() string { return joinHostPort(c.Host, c.Port) }

// FindCoordinator is FindCoordinators for one group.
func (r Requests) FindCoordinator(ctx context.Context, name, group string) (Coordinator, error) {
	return r.FindCoordinators(ctx, name, []string{group}).Of(group)
}

// FindCoordinators finds the coordinators of groups; name identifies the call in a timeout.
func (r Requests) FindCoordinators(ctx context.Context, name string, ids []string) Answers[Coordinator] {
	return askInBatches(ids, func(ids []string, answers Answers[Coordinator]) error {
		return r.findCoordinators(ctx, name, ids, answers)
	})
}

func (r Requests) findCoordinators(ctx context.Context, name string, ids []string, answers Answers[Coordinator]) error {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorKeys = ids
	resp, err := Call[*kmsg.FindCoordinatorResponse](ctx, r, name, req)
	if err != nil {
		return err
	}
	if len(resp.Coordinators) == 0 { // a version before 4, which has one key
		answers.set(ids[0], Coordinator{resp.Host, resp.Port, resp.NodeID}, BrokerError(resp.ErrorCode, resp.ErrorMessage))
	}
	for _, c := range resp.Coordinators {
		answers.set(c.Key, Coordinator{c.Host, c.Port, c.NodeID}, BrokerError(c.ErrorCode, c.ErrorMessage))
	}
	return nil
}
