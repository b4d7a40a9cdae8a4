// Package memory has the budget from which a process pays for its work. Work takes a Claim on one of the budget's pools before it
// allocates, and releases it afterwards. A claim is part of its pool's share, or a loan from the memory that the process has free.
//
//	I1  a claim fits its pool's share or the free memory, except for one running loan of each pool, and for bytes that Claim.Set
//	    reports afterwards
//	I2  holders cannot deadlock. A pool without a running loan grants one, whatever is free. Work that waits for several pools
//	    takes them in the order of Budget's fields
//	I3  new claims are served in order. A large one is always a loan, so it leaves the share to the others
//	I4  a wait ends after WaitMax, unless all holders of the pool only compute
//	I5  a holder that waits for its client is interrupted only after Patience without progress, and only if others lack memory
//	I6  replication waits for no client, and the quorum and pings take no claim
//	I7  a claim within the share allocates nothing, and an empty one takes no lock
//	I8  while memory is Exhausted, new producers, groups and group members get a retriable refusal
//	I9  the reader of a huge stored batch waits, for a bounded time, while others hold such batches and the process has no room.
//	    The stop of a node ends that wait
//
// Callers keep I5, I6, I8 and the order of I2. Stored state, such as partitions, groups and schemas, takes no claim. It is measured,
// and reduces the free memory.
//
// The running loans of I1 could together exceed the limit, so each share shrinks to a quarter while nothing is free. The wait of I9 is
// bounded because the reader may hold a log's lock or another batch. A reader's turn ends when the garbage collector frees its batch.
package memory
