// Package memory has the budget from which a process pays for the work of its clients. Work takes a Claim on one of the budget's
// pools before it allocates, and releases it afterwards.
//
//	I1  the claims of a pool fit its capacity, except for one oversized claim and for bytes that Claim.Set reports afterwards
//	I2  holders cannot deadlock. A claim that cannot grow within its pool waits to become the oversized one, which never waits in
//	    that pool. Work that waits for several pools takes them in the order of Budget's fields
//	I3  waiters are served in order, and an oversized claim delays no new claim of ordinary size
//	I4  a wait ends after WaitMax, unless all holders of the pool only compute
//	I5  a holder that waits for its client is interrupted after Patience without progress, or after HoldMax, if others lack memory
//	I6  replication, the quorum and pings take no claim
//	I7  a claim that need not wait allocates nothing, and an empty one takes no lock
//	I8  while memory is Exhausted, new producers, groups and group members get a retriable refusal
//
// Callers keep I5, I6, I8 and the order of I2. Stored state, such as partitions, groups and schemas, takes no claim.
package memory
