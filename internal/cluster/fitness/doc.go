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
//
// # Terms
//
// A symptom is a sign of a fault in a report: a slow disk, refused writes, a dead link, or slow replication. The patience is how long a
// symptom must last. A verdict makes a broker unfit, and its probation is the time without symptoms that ends the verdict. Nothing waits
// for an unfit broker, so a symptom alone keeps it unfit. If it replicates properly, it may still return to an ISR that needs it.
//
// A link is dead if a fetch or a link check, which is an empty request, gets no answer while no response is arriving or being stored.
// Checks also get lost on a saturated network card. A dead link and a slow fsync need no comparison with other brokers.
//
// # Slow or busy
//
// A follower is late if it lacks a record that is half a second old. The suspect is its leader if that is slow with other brokers too, and
// otherwise the follower. The other of the two is the witness, and the witness's other partners are the suspect's peers. The suspect is
// slow if its fetches take four times as long as its peers', and it does no more work than they do. If it does more, it is only reported as
// busy. These exceptions are each needed by the recorded run or the test in brackets:
//   - Repeated short delays at one broker add up, unless other brokers have them too (lasting/freeze-1300ms).
//   - Sent bytes make no broker busy if its followers, or those of a witness that sends as much, are prompt (repeated/link-3mbit).
//   - If a leader sends mostly to clients, its late follower is slow only if it is slow with other brokers too (consumed/write-200ms).
//   - A distant broker's fetch may take the round trips that its size needs (TestNoVerdictOnLinksOfLimitedBandwidth).
//   - A slow disk that does not hang is no fault if the peers are just as late (healthy/uneven-fsyncs). Nor is it one if the broker serves
//     the most old records, soon after another verdict (TestReadsThatFollowTheLeaderMoveItOnce).
//   - The link of a follower without pings is dead if records wait for it, unless it was copying a long response
//     (TestTwoSickNodesOfFiveDoNotStopTheCluster).
//
// # Limits
//
// The decision has the limits that operators meet most. These are rarer:
//   - A verdict for slowness can lose records with acks=1 that came after the leader's last ping, or while the ISR is below
//     min.insync.replicas.
//   - For a minute after a route has become longer, strong jitter and large records can cause a verdict on a healthy broker.
//   - A slow follower gets a late verdict, or none, if its leader mostly serves consumers and it exchanges few records with others.
//   - If records queue only in the producers, a broker gets a verdict only if its fsyncs are slow and it spends half its time in appends.
//   - An outdated address in DNS counts as a dead link. If a transaction waits for that broker, it gets a verdict even if no other replica
//     can take over.
//   - A broker that is cut off from the active controller gets no metadata, and so serves no replicated partition.
//   - The link check keeps its connection, so a verdict can end although the broker accepts no new ones.
package fitness
