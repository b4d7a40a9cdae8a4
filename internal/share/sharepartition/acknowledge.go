package sharepartition

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/coordinator/share"
)

// The acknowledge types.
const (
	Gap int8 = iota // the offset has no record
	Accept
	Release
	Reject
	Renew
)

// An Ack acknowledges the offsets from First to Last, with one type for all or one for each.
type Ack struct {
	First, Last int64
	Types       []int8
}

// spans yields the ranges of a valid Ack that have one type.
func (a Ack) spans(yield func(Range, int8) bool) {
	first := a.First
	for i, kind := range a.Types {
		last := a.First + int64(i)
		if i == len(a.Types)-1 {
			last = a.Last
		} else if a.Types[i+1] == kind {
			continue
		}
		if !yield(Range{First: first, Last: last}, kind) {
			return
		}
		first = last + 1
	}
}

// An Error is Kafka's error code for a refused request, and the reason.
type Error struct {
	Code   *kerr.Error
	Reason string
}

func (e *Error) Error() string { return e.Reason }
func (e *Error) Unwrap() error { return e.Code }

func (a Ack) refuse(code *kerr.Error, reason string) error {
	return &Error{code, fmt.Sprintf("Cannot acknowledge offsets %d to %d: %s.", a.First, a.Last, reason)}
}

// Validate checks the form of a partition's acknowledgements. renew is the request's IsRenewAck.
func Validate(acks []Ack, renew bool) error {
	previous := int64(-1)
	for _, a := range acks {
		switch {
		case a.First > a.Last || a.First < previous:
			return a.refuse(kerr.InvalidRequest, "the ranges must ascend and must not overlap")
		case len(a.Types) == 0 || len(a.Types) > 1 && a.Last-a.First != int64(len(a.Types)-1):
			return a.refuse(kerr.InvalidRequest, "there must be one acknowledge type, or one for each offset")
		case slices.Min(a.Types) < Gap || slices.Max(a.Types) > Renew:
			return a.refuse(kerr.InvalidRequest, "unknown acknowledge type")
		case !renew && slices.Contains(a.Types, Renew):
			return a.refuse(kerr.InvalidRequest, "a renewal needs IsRenewAck")
		}
		previous = a.Last
	}
	return nil
}

// Acknowledge applies all of a member's valid acknowledgements, or none. Offsets below the start offset are ignored.
// It returns the number of records for each type. keeps I2
func (p *Partition) Acknowledge(now time.Time, member string, acks []Ack) (counts [Renew + 1]int64, err error) {
	for i, a := range acks {
		if i > 0 && a.First == acks[i-1].Last && a.First >= p.start { // Kafka's code for an overlap of one offset
			return counts, a.refuse(kerr.InvalidRecordState, "the first is acknowledged twice")
		}
		if err := p.checkAck(member, a); err != nil {
			return counts, err
		}
	}
	outcome := [...]int8{Gap: share.Archived, Accept: share.Acknowledged, Release: share.Available, Reject: p.givenUp()}
	for _, a := range acks {
		for r, kind := range a.spans {
			runs := p.span(r.First, r.Last)
			for i := range runs {
				counts[kind] += runs[i].Len()
				if kind == Renew {
					runs[i].deadline = now.Add(p.Config.LockDuration)
				} else {
					p.settle(&runs[i], outcome[kind])
					p.beginBackoff(&runs[i], now)
				}
			}
		}
	}
	p.compact()
	return counts, nil
}

func (p *Partition) checkAck(member string, a Ack) error {
	switch {
	case a.Last < p.start:
		return nil
	case len(p.runs) == 0:
		return a.refuse(kerr.InvalidRecordState, "no records are in flight")
	case a.Last >= p.end:
		return a.refuse(kerr.InvalidRequest, "they reach past the acquired records")
	case !p.Config.Renewable && slices.Contains(a.Types, Renew):
		return a.refuse(kerr.InvalidRecordState, "share.renew.acknowledge.enable is false for the group")
	}
	for _, r := range p.runs[p.index(a.First) : p.index(a.Last)+1] {
		if r.state != share.Acquired {
			return a.refuse(kerr.InvalidRecordState, "they are not all acquired; the lock may have expired")
		} else if r.member != member {
			return a.refuse(kerr.InvalidRecordState, "another member has acquired some of them")
		}
	}
	return nil
}
