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
package logelection
