// Package controller makes the decisions of the active controller: on topics, configs, broker registrations and sessions, leaders,
// ISRs and reassignments. It checks a request against the metadata image, turns it into records, and commits them through package
// quorum. Client reaches the active controller from any node.
//
// One goroutine, the writer, runs all decisions in order. Other goroutines fence dead brokers, hold the periodic preferred and unclean
// elections, run the balancer, and remove expired delegation tokens. They submit their decisions to the writer, as requests do.
//
//	I1  every topic, config and producer id block takes effect only through a committed metadata record
//	I2  one operation is one batch, or one metadata transaction, so it is committed whole or not at all
//	I3  a request is answered only after its records, and all that it read, are committed
//	I4  a decision reads one image and the brokers' reports, and no disk or network
//	I5  records are written at the version that Kafka 4.3.1 would choose at the finalized metadata.version
//	I6  ISR and ELR hold only replicas with every committed record; only I9 and an unclean election look beyond them
//	I7  the balancer's work is in the metadata, and a step changes only partitions and operations that are still as it planned them
//	I8  the balancer elects only cleanly, drops no replica that min.insync.replicas needs, and unregisters only an empty broker
//	    that is no voter
//	I9  where no replica is known to be complete, the best log leads; an answer counts only in its broker epoch and leader epoch
//	I10 no request writes the balancer's moves, or adds a former broker, a recovery or a closed topic to the state configs
//	I11 a replica leaves the last ISR as soon as the high watermark can move without it, or an election may have dropped records
//	I12 a partition's limits never fall, and rise only by a proposal of one of its replicas in the current leader epoch
//	I13 an election that may drop committed records stores that loss in its own batch; only the absent members' logs withdraw it
//	I14 a controller that most brokers do not reach hands over before it ends a session, if they ping a voter that has not just yielded
//	I15 a verdict elects only from the ISR, leaves no partition without a leader, and shrinks no ISR below min.insync.replicas
//	I16 a leader that still serves is told before it is replaced, and no follower succeeds it while another has shown
//	    more of its acknowledged records, unless that one is unfit or in maintenance. A leader that can stay, as for maintenance
//	    or a preferred election, stays until its successor has shown all of them.
//
// # Handovers
//
// A warned leader makes new writes with acks=1 wait for the ISR, and in a planned handover it does not append them at all (I16). If no
// follower catches up, maintenance goes on waiting, but a clean shutdown does not, because its process would soon be killed. A leader that
// cannot be asked learns of a handover only by its pings, so a write with acks=1 can be stored twice, or be lost if the ISR is below
// min.insync.replicas. A handover that is called off is not announced, so such writes then wait for three seconds.
//
// An unfit broker may be unable to learn of its successors, so the answers to its pings say when its metadata is outdated. It then directs
// clients to other brokers and closes their connections, because clients keep asking a broker to which they are connected. Once it leads
// nothing, it also stops reading produce requests that arrive slowly.
//
// After a restart of all brokers, each gets its preferred leaderships back as soon as it is in sync. After the restart of one, the periodic
// preferred election does that, as in Kafka.
package controller
