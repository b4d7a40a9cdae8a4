// Package fitness decides which running broker keeps the others from committing records. Each broker reports what it sees with its pings.
// A Judge on each voter compares those reports, and the active controller stores its verdict. See docs/decisions/0080.
//
//	I1  a verdict begins only when a symptom has lasted for the whole patience, counted in ticks of the voter, and something waits for it
//	I2  a verdict begins only if the brokers that explain all recent symptoms, with those that are unfit, are at most half of all;
//	    so nobody is unfit when all are slow, and at most one broker of three is
//	I3  a verdict ends after a time without a symptom, which doubles with each relapse; it ends sooner if it prevents another one
//	I4  slow replication is a symptom of a broker only if its peers are much faster, and it does no more work than they do;
//	    a leader whose clients may fill its link is never the only witness against a follower that waits for its response
//	I5  the brokers that a verdict may replace as leaders are warned for the last fifth of the patience
//	I6  no earlier verdict delays the next one by more than the notice, unless that is for a slow disk that serves the most old records
//	I7  a verdict for slow replication waits while its broker reports acknowledged records that no follower has;
//	    the warning lasts meanwhile
//	I8  a broken link between two unfit brokers keeps neither of them out of the ISR of a fit leader, and prolongs no probation
//
// No record with acks=all depends on a verdict: it causes only clean elections, and ISR changes that a leader could also have proposed.
//
// A new input or exception needs a recorded run in testdata, or a simulation, that fails without it.
//
// The package has no goroutine, no clock and no I/O.
package fitness
