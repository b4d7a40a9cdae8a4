// Package fitness decides which running broker stops the others from committing records. Each broker reports what it sees with its pings.
// A Judge on each voter compares those reports, and the active controller stores its verdict. See docs/decisions/0080.
//
//	I1  a broker is unfit only after a symptom that involves it has lasted for the whole patience, counted in ticks of the voter
//	I2  a broker is unfit only if more than half of the other running brokers have had no symptom meanwhile, apart from those that
//	    involve it; so nobody is unfit when all are slow, and at most one broker of three is
//	I3  a verdict ends after a time without a lasting symptom, which doubles with each relapse; it ends sooner if another broker has one
//
// No record depends on a verdict: it causes only clean elections, and ISR changes that a leader could also have proposed.
//
// The package has no goroutine, no clock and no I/O.
package fitness
