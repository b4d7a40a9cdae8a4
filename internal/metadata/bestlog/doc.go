// Package bestlog decides which replica leads a partition when none is known to be complete. Each broker describes its log in a
// Report, and the controller compares them in an Election. Nothing here has state, or reads a disk or a clock.
//
//	I1  the best log has every committed record that any of the compared logs has; docs/design/durability.md states the exceptions
//	I2  without an unclean election, a leader is chosen only when all replicas have answered, or when the wait has ended and the
//	    last leader, which Kafka would elect, has answered with a log that shows no loss
//	I3  only an operator who has seen the loss elects a log that lost records while a replica has not answered
package bestlog
