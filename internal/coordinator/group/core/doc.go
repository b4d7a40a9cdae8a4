// Package core is what the group protocols and the offset store of one shard share: effects and records, events, timers, and the
// interface through which the shard sees a group. Between calls:
//
//	I1  a timer fires once, and never later than the first Expired after its deadline
//	I2  no timer runs after StopAll
//
// No protocol is known here.
package core
