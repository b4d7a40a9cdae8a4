// Package logelection decides which replica leads a partition when no replica that is known to be complete can. Each broker describes its
// log in a Report, and the controller compares them in an Election. Nothing here has state, or reads a disk or a clock.
//
// A member is a replica of the last ISR (metadata.LastISR). It has had every committed record. It is a witness if it has fsynced all
// that it acknowledged and shows no damage, and intact if it is not in doubt about its last write either. So an intact member has
// every committed record, unless its disk was rolled back. The rule follows from that: the longest log that continues the best
// member's wins (rule.go), as soon as an intact member has answered, or all that can know more (wait.go).
//
//	I1  if a member's log has a committed record, the best log has it; so it does if any log has it, unless two logs beyond the
//	    members' conflict (docs/decisions/0054)
//	I2  without an unclean election, a leader is chosen only when all replicas have answered, when two live witnesses vouch,
//	    when oneMemberSuffices, or when the time limit has ended
//	I3  only an operator who has seen the loss elects a log that lost records while a replica has not answered
//	I4  the time limit applies only while a live member is a witness or Kafka would elect, and no awaited replica is starting
//	I5  Risk says that nothing is lost only if that is so, and names every committed offset that may be; a certain loss is a new one
//	I6  among equal logs, none wins that starts later than those of two undamaged members, or of the only one
//	I7  unless two intact members have answered, LastISR.MayHaveDropped holds for every record from before the election
//	I8  a log that ends with committed records which such an election lacked is beyond LastISR.Unconfirmed.Elected
//
// One disk can be wrong without a sign of damage: a snapshot brings truncated records back, no checksum covers a leader epoch, and a
// missing first segment looks like retention. So two logs that agree outweigh a third. A replica proves its fsyncs by a mark in its
// directory, because fsync may have been turned on for the topic only after the power cut.
//
// The controller elects no complete replica that does not ping it. After a crash of all nodes it would otherwise make each dead broker the
// leader in turn, and the last ISR would shrink with each step. A replica that has lost records stays in the LOST directory until it is
// elected, because a Kafka controller would elect it without a comparison.
//
// Brokers report unasked, because a dedicated controller often has no credentials for their listeners. No election waits for a broker that
// has a new disk or was unregistered, because an operator has confirmed that its log is gone.
package logelection
