// Package quorum replicates the metadata log with etcd's raft library. A raft index is an offset plus
// one, and a term is a leader epoch. A batch of n records is n-1 filler entries and one that holds the
// batch; disk and network carry only whole batches. Voters push raft messages to each other. Other
// nodes follow the leader with Kafka's Fetch and FetchSnapshot. See docs/decisions/0006.
//
//	I1  commits and truncations fall on the ends of batches
//	I2  a leader's first entry is a LeaderChange batch, and it proposes nothing before that is committed
//	I3  quorum-state, snapshots and batches are durable before any message that depends on them is sent
//	I4  a voters record counts from its append on; the leader changes one voter at a time, and never removes itself
//	I5  a voter is a node id and, from kraft.version 1 on, a directory id
//	I6  a voter that may have lost its log helps no candidate that may lack a committed record
//	I7  no message from a peer can stop this node, except by I9 and I11
//	I8  a node that waits for its disk stops answering as the leader once another voter may have taken over
//	I9  after a recovery, no former voter affects the new quorum, and no node drops newer metadata by itself;
//	    a node yields to the new quorum only while its own has no leader
//	I10 the configuration never makes a node a voter of a log that another set of voters wrote
//	I11 a node that has been the only voter since its start follows no leader: it stops, because its disk is an old copy
//
// A Quorum runs goroutines that process incoming messages (runInbox), drive raft's clock (runTicks), fetch from the leader
// (runObserver), update this voter's address (publishAddress), and send and handle recovery notices (runNotices, handleNotices).
// Each connection to another voter has a goroutine that sends and one that watches it. All use raft through drive, under one lock.
//
// # Raft on Kafka's files
//
// The term and the vote are in quorum-state, and a snapshot is a .checkpoint file. The commit index is not stored: after a restart it
// begins at the end of the newest snapshot. An observer turns each Fetch response into an append for its own instance of raft, so all nodes
// write and truncate through the same code. A sole voter needs no timeouts, so its clock does not tick.
//
// For I4, raft gets a voters record as an ordinary entry, and the leader calls ApplyConfChange when it appends the record. It begins a
// change only when its whole log is committed, including a record of its own epoch. A follower whose voters change, by an append, a
// truncation or a snapshot, builds a new RawNode from its files. rejoin.go has the rule for I6.
package quorum
