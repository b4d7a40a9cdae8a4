// Package agent is a broker's part in balancing. It reports the broker's load to the active controller, moves replicas between the
// broker's log directories as the controller answers, and notices when the broker has been decommissioned.
//
//	I1  a broker reports only while operations run, or while the automatic balancer is on
//	I2  the moves between directories that a rebalance started end with it
//	I3  a directory to which a move has failed is reported as closed until the rebalance ends
//
// The package starts no goroutine: the node calls Agent.Run on one of its own. Package balancer makes the plans, on the controller.
package agent
