package fitness

import (
	"maps"
	"time"
)

// A Delay says that writes keep waiting for a broker, whether or not it gets a verdict.
type Delay struct {
	Broker  int32
	Witness int32         // a leader that waits for it, or a follower that gets its records late
	Wait    time.Duration // of the oldest record, when one was last seen to wait
	For     time.Duration
	Outcome Outcome
}

type delay struct {
	Delay
	first, last time.Duration
	lasted      time.Duration // the part of that time in which writes were seen to wait
}

// noteDelays forgets a delay once no write has waited for twice the patience.
func (j *Judge) noteDelays(step time.Duration) {
	for _, s := range j.suspicions {
		wait := j.link(s.leader, s.follower).Wait
		if wait < j.lateAfter() {
			continue
		}
		d := j.delays[s.suspect]
		if d == nil {
			d = &delay{first: j.now}
			j.delays[s.suspect] = d
		}
		if d.last < j.now {
			d.last, d.lasted = j.now, d.lasted+step
			d.Delay = Delay{Broker: s.suspect, Witness: s.witness, For: j.now - d.first, Outcome: j.outcomeOf(s.suspect)}
		}
		d.Wait = max(d.Wait, wait)
	}
	maps.DeleteFunc(j.delays, func(_ int32, d *delay) bool { return j.now-d.last > 2*j.patience })
}

// Delays returns those that have outlasted the time that a verdict takes.
func (j *Judge) Delays() (all []Delay) {
	for _, b := range j.brokers {
		if d := j.delays[b.ID]; d != nil && d.lasted >= 2*j.patience {
			all = append(all, d.Delay)
		}
	}
	return all
}
