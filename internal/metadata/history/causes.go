package history

import (
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/metadata"
)

// Why a replica is out of the ISR.
const (
	Fenced             = "the controller lost contact with it"
	ControlledShutdown = "controlled shutdown"
	UncleanRestart     = "unclean restart: it had stopped without a controlled shutdown"
	Lag                = "lag: it did not catch up within replica.lag.time.max.ms"
	Disk               = "offline or full disk, or a damaged log"
	Unfit              = "unfit: it held up the other brokers"
	Reassigned         = "reassigned to another broker"
	Unregistered       = "not registered"
)

// Unavailable returns why a broker's replica cannot be in the ISR under img, or "" if it can.
func Unavailable(img *metadata.Image, p *metadata.Partition, broker int32) string {
	switch b := img.Broker(broker); {
	case !slices.Contains(p.Replicas, broker):
		return Reassigned
	case b == nil:
		return Unregistered
	case b.InControlledShutdown:
		return ControlledShutdown
	case b.Fenced:
		return Fenced
	case !b.HasOnline(p.Directory(broker)):
		return Disk
	case p.Leader >= 0 && img.IsUnfit(broker):
		return Unfit
	}
	return ""
}

func restartedUncleanly(d *metadata.Delta, broker int32) bool {
	was, is := d.Before.Broker(broker), d.After.Broker(broker)
	return was != nil && is != nil && was.IncarnationID != is.IncarnationID && !was.InControlledShutdown
}

// A change is what one batch did to a partition.
type change struct {
	delta         *metadata.Delta
	before, after *metadata.Partition
}

func (c change) whyLeft(broker int32) string {
	switch cause := Unavailable(c.delta.After, c.after, broker); {
	case restartedUncleanly(c.delta, broker):
		return UncleanRestart
	case cause != "":
		return cause
	case c.before.Leader != c.after.Leader: // a leader that shrinks the ISR stays the leader
		return "removed by the controller"
	}
	return Lag
}

// comparedLogs reports whether the replicas' brokers and all controllers take part in the comparison of logs.
func (c change) comparedLogs() bool {
	img := c.delta.After
	return img.ControllersRunQuire() && img.ComparesLogs(c.after.Replicas) && slices.Collect(img.Controllers()) != nil
}

// completesMove reports whether the new leader joined the ISR in the change that ended a reassignment and elected it.
// Only a running leader adds to the ISR. An election from outside the ISR follows the failure of the leader.
func (c change) completesMove() bool {
	old, leader := c.before.Leader, c.after.Leader
	if old < 0 || leader < 0 || !c.before.Reassigning() || c.after.Reassigning() || c.before.KnownComplete(leader) {
		return false
	}
	b := c.delta.After.Broker(old)
	oldLeaderRuns := b != nil && !b.Fenced && !restartedUncleanly(c.delta, old) && b.HasOnline(c.before.Directory(old))
	return oldLeaderRuns && !slices.Contains(c.after.Replicas, old) && c.after.LeaderRecoveryState == 0
}

// choseUncertainLog reports whether the new leader was not known to be complete. Without an ELR, it can be in the ISR all the same.
func (c change) choseUncertainLog() bool {
	const recovering = 1
	leader := c.after.Leader
	markedInISR := c.before.Leader < 0 && c.before.LeaderRecoveryState == recovering && len(c.before.ISR) == 1
	return leader >= 0 && (!c.before.KnownComplete(leader) || (markedInISR && len(c.after.Replicas) > 1))
}

// describeLoss says what an election by logs did to the acknowledged records.
func (c change) describeLoss() string {
	last := c.after.LastISR()
	u := last.Unclean
	if possible := last.Unconfirmed; possible.Epoch > u.Epoch && possible.PossibleFrom >= 0 {
		u = metadata.UncleanElectionIn(possible.Epoch)
		u.LostFrom = possible.PossibleFrom
	}
	switch {
	case u.Epoch != c.after.LeaderEpoch:
		return "no loss: no replica had an acknowledged record that it lacked"
	case u.LostTo >= 0:
		return fmt.Sprintf("certain loss: acknowledged records at the offsets %d to %d are lost, and perhaps later ones",
			u.LostFrom, u.LostTo-1)
	case u.LostFrom >= 0:
		return fmt.Sprintf("possible loss: acknowledged records from offset %d on may be lost", u.LostFrom)
	}
	return "the controller did not record whether acknowledged records were lost"
}

func (c change) whyElected() string {
	old, leader := c.before.Leader, c.after.Leader
	switch {
	case c.completesMove():
		return fmt.Sprintf("a reassignment moved the partition from broker %d, after broker %d had caught up", old, leader)
	case c.choseUncertainLog() && c.comparedLogs():
		return "it had the best live log, and no live replica was known to have all committed records; " + c.describeLoss()
	case c.choseUncertainLog():
		return "unclean election: no replica was known to have all committed records"
	case old < 0:
		return "it was the first eligible replica to return"
	case leader >= 0 && slices.Contains(c.after.ISR, old) && !c.delta.After.IsUnfit(old):
		return "preferred leader election"
	}
	return fmt.Sprintf("broker %d stopped leading (%s)", old, c.whyLeft(old))
}
