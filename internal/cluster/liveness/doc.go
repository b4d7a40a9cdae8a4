// Package liveness detects a dead broker in about a second, long before its session expires. Each
// broker pings every voter, so a newly elected controller already knows who is silent. A voter that
// misses a broker asks other brokers, the witnesses, whether they reach it. See docs/decisions/0007.
//
//	I1  silence is counted in ticks of the controller, so the controller's own pauses do not count
//	I2  a broker that does not ping, such as a Java broker, is never suspected
//	I3  each false suspicion doubles the silence allowed to that broker
//	I4  a broker knows that it is isolated before a controller suspects it of silence
//	I5  a broker that a witness reaches is not declared dead
//	I6  while most brokers are missing, one is declared dead only if its address refuses another broker
//	I7  Clocks.Now is at most a second ahead of the clock of another node, once one has sent its time
//
// Data safety never depends on these timers: a leader that was wrongly replaced cannot commit.
//
// Pings also carry what a Sensor sees of a broker that is only half alive. Package fitness judges that.
//
// A Pinger runs one goroutine for each voter, and a Sensor one for each other broker.
// A Monitor has no loop of its own: the controller calls Tick. Each probe of a suspected
// broker runs on a short-lived goroutine.
package liveness

import (
	"cmp"
	"time"
)

// Tick is how often Monitor.Tick is called.
const Tick = 50 * time.Millisecond

// A Timeout is broker.ping.timeout.ms, from which the other timers follow. Zero selects the default.
type Timeout time.Duration

// silence is how long a broker with an open connection may go without a ping before it is suspected.
func (t Timeout) silence() time.Duration { return cmp.Or(time.Duration(t), 1500*time.Millisecond) }

func (t Timeout) pingInterval() time.Duration { return t.silence() / 15 }

// reconnectGrace is how long a broker whose connection closed has to ping again. The kernel closes
// the connections of a process that dies; a live broker reconnects with its next ping.
func (t Timeout) reconnectGrace() time.Duration { return t.silence() / 5 }

// lease is how long after an answered ping the broker can be sure that the voter does not suspect it. keeps I4
func (t Timeout) lease() time.Duration { return t.silence() * 4 / 5 }

// probeWait is how long a witness waits for a broker's answer, not counting the round trips of a new connection.
func (t Timeout) probeWait() time.Duration { return 2 * t.pingInterval() }
