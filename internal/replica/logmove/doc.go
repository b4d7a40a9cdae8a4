// Package logmove queues the moves of replicas between a broker's log directories, and runs them in the background.
//
//	I1  a partition has at most one move; a request for another directory ends the earlier move first
//	I2  a fixed number of moves run at once, and share one rate limit
//	I3  a move is listed as a future log from the moment it is accepted until it has ended
package logmove
