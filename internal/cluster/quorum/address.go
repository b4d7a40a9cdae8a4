package quorum

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
)

// publishAddress updates this voter's endpoints in the voters record whenever they are outdated.
func (q *Quorum) publishAddress() {
	backoff := timing.Backoff{Max: time.Minute}
	for {
		s, err := q.status.Await(q.ctx, q.addressOutdated)
		if err != nil {
			return
		}
		if err := q.updateOwnVoter(s); err == nil {
			backoff.Reset()
		} else if q.ctx.Err() == nil {
			q.o.Logger.Warn("cannot publish this voter's address yet",
				"address", q.ownAddress(), "listed", s.Voters.Address(q.o.NodeID), "error", err)
		}
		timing.Sleep(q.ctx, time.Second+backoff.Next())
	}
}

// addressOutdated reports whether the voters record should get this node's address now. The machine's own name does not
// replace a host that was given to kafka-storage format or add-controller, since the other voters may know only that one.
func (q *Quorum) addressOutdated(s Status) bool {
	isDynamicVoter := s.Voters.KRaftVersion != 0 && q.votesIn(s.Voters)
	leaderReady := s.Leader >= 0 && (s.Leader != q.o.NodeID || s.Active)
	if !isDynamicVoter || !leaderReady {
		return false
	}
	listed, own := s.Voters.Address(q.o.NodeID), q.ownAddress()
	if own == "" || listed == own {
		return false
	}
	return !q.o.HostGuessed || !routable(listed) || s.Unheard || q.soleIn(s.Voters)
}

func (q *Quorum) updateOwnVoter(s Status) error {
	if s.Active && !q.soleIn(s.Voters) {
		if err := q.checkOwnAddress(s.Voters.Address(q.o.NodeID)); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(q.ctx, 2*q.liveWithin())
	defer cancel()
	if s.Active {
		return q.replaceVoter(ctx, kmeta.QuorumVoter{
			VoterID: q.o.NodeID, VoterDirectoryID: q.o.DirectoryID, Endpoints: q.o.Endpoints,
			KRaftVersionFeature: supportedKRaftVersions,
		})
	}
	req := &kmsg.UpdateRaftVoterRequest{
		ClusterID: &q.o.ClusterID, CurrentLeaderEpoch: int32(s.Epoch), VoterID: q.o.NodeID, VoterDirectoryID: q.o.DirectoryID,
	}
	req.KRaftVersionFeature.MaxSupportedVersion = supportedKRaftVersions.MaxSupportedVersion
	for _, e := range q.o.Endpoints {
		req.Listeners = append(req.Listeners, kmsg.UpdateRaftVoterRequestListener{Name: e.Name, Host: e.Host, Port: e.Port})
	}
	resp, err := q.pool.RequestTo(ctx, s.LeaderTarget(), req)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.UpdateRaftVoterResponse).ErrorCode)
}

// checkOwnAddress keeps a leader, whose address no other voter checks, from replacing an address that works by one that does not.
// If it reaches itself at neither, as it may behind NAT, the configured address is the better guess.
func (q *Quorum) checkOwnAddress(listed string) error {
	err := errors.New("other machines cannot reach a loopback address")
	if own := q.ownAddress(); !isLoopback(own) || isLoopback(listed) {
		err = q.greetSelf(own)
	}
	if err != nil && routable(listed) && q.greetSelf(listed) == nil {
		return fmt.Errorf("only the listed address works, so check advertised.listeners: %w", err)
	}
	return nil
}

func isLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	return err == nil && config.IsLoopback(host)
}

// greetSelf checks that a message to address arrives at this node.
func (q *Quorum) greetSelf(address string) error {
	ctx, cancel := context.WithTimeout(q.ctx, q.liveWithin())
	defer cancel()
	greeting := message{kind: kindGreeting, clusterID: q.o.ClusterID, from: q.self(), to: q.self(), address: address}
	body, err := greeting.encode()
	if err != nil {
		return err
	}
	stream, err := q.openStream(ctx, address)
	if err != nil {
		return err
	}
	defer stream.Close()
	before := q.ownGreetings.Load()
	if err := stream.Send(ctx, &private.Message{APIKey: private.RaftKey, Body: body}); err != nil {
		return err
	}
	for q.ownGreetings.Load() == before {
		if !timing.Sleep(ctx, pollInterval/5) {
			return errors.New("another node answers there")
		}
	}
	return nil
}
