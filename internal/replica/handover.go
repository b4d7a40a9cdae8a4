package replica

import (
	"context"
	"errors"
	"time"
)

// handoverMax ends a handover that no new leader has followed. It is well above the controller's wait for a successor.
const handoverMax = 3 * time.Second

// BeginHandover prepares for another leader. It returns the offset that the successor must reach to have all acknowledged records,
// or 0 if each member of the ISR has them.
func (p *Partition) BeginHandover() Offset {
	s := p.state.Load()
	if s.isr == nil || !s.healthy() {
		return 0
	}
	s.isr.handoverAt.Store(new(time.Now()))
	if !p.tookAcksOne.Load() {
		return 0
	}
	return s.log.EndOffset()
}

// AwaitHandover holds a write with acks=1 back until the last BeginHandover has ended. If the write were appended, its outcome would be
// unknown, and the retry could store it twice. waits is called before a wait. The only error is that of ctx.
func (p *Partition) AwaitHandover(ctx context.Context, waits func()) error {
	left := p.state.Load().handoverLeft()
	if left <= 0 {
		return nil
	}
	waits()
	ctx, cancel := context.WithTimeout(ctx, left)
	defer cancel()
	err := p.await(ctx, func() (bool, error) { return p.state.Load().handoverLeft() <= 0 || p.MayBeReplaced(), nil })
	if errors.Is(err, context.DeadlineExceeded) {
		return nil
	}
	return err
}

// HandingOver reports whether a follower may be about to take over. Meanwhile an appended write with acks=1 waits for the ISR too,
// because the next leader could lack it. It does not if the ISR is too small to commit it.
func (p *Partition) HandingOver() bool {
	s := p.state.Load()
	return s.handoverLeft() > 0 || (s.isr != nil && p.m.o.HandingOver() && int(s.isr.size.Load()) >= max(2, s.requiredISR()))
}
