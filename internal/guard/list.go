package guard

// A Guard is the name of a guard, as the log and the metric show it.
type Guard string

// Guards against a node.
const (
	Fence           Guard = "fence"
	Unfit           Guard = "unfit"
	Handover        Guard = "handover"
	ControllerYield Guard = "controller-yield"
	SelfDemotion    Guard = "self-demotion"
	ClockAhead      Guard = "clock-ahead"
	MetadataDamage  Guard = "metadata-damage"
	SecondQuorum    Guard = "second-quorum"
	SelfStop        Guard = "self-stop"
)

// Guards against a replica.
const (
	ISRShrink     Guard = "isr-shrink"
	LogCorrupt    Guard = "log-corrupt"
	LogIncomplete Guard = "log-incomplete"
	LogDiverged   Guard = "log-diverged"
	LogOffline    Guard = "log-offline"
	CopyAgain     Guard = "copy-again"
	SetAside      Guard = "set-aside"
	Stray         Guard = "stray"
	StrayRemoval  Guard = "stray-removal"
	Uncleanable   Guard = "uncleanable"
)

// Guards of storage space.
const (
	DirOffline   Guard = "dir-offline"
	DiskFull     Guard = "disk-full"
	DiskPercent  Guard = "disk-percent"
	HoldOverride Guard = "hold-override"
	ForeignStore Guard = "foreign-store"
)

// Guards against a client.
const (
	MemoryExhausted    Guard = "memory-exhausted"
	MemoryRefusal      Guard = "memory-refusal"
	SlowClient         Guard = "slow-client"
	ConnectionLimit    Guard = "connection-limit"
	DisconnectClients  Guard = "disconnect-clients"
	RepeatedRefusal    Guard = "repeated-refusal"
	HangingTransaction Guard = "hanging-transaction"
)

// Guards that report a loss.
const (
	UncleanElection Guard = "unclean-election"
	LossReport      Guard = "loss-report"
	SkipRecord      Guard = "skip-record"
	DeadLetterLoss  Guard = "dead-letter-loss"
)

// A Description says when a guard fires, and what it does.
type Description struct {
	Guard           Guard
	Trigger, Action string
}

// List has every guard. The reference is generated from it. keeps I1
var List = []Description{
	{Fence, "A broker's session expires, or neither the controller nor other brokers reach it.",
		"The controller fences it, and elects other leaders."},
	{Unfit, "Work waits for a broker's disk or a dead link, or for a broker that is much slower than its peers and no busier.",
		"The controller takes it out of its leaderships and ISRs."},
	{Handover, "A broker is unfit, or its stalled disk holds up work, and its partitions have other in-sync replicas.",
		"The controller moves those leaderships, or shrinks those ISRs."},
	{ControllerYield, "The active controller's disk is stalled, brokers do not reach it, or its certificate has expired.",
		"It leaves the leadership of the quorum to another voter."},
	{SelfDemotion, "A leader is cut off from the voters or has a stalled disk, and a follower in sync is silent.",
		"It answers clients with `NOT_LEADER_OR_FOLLOWER`."},
	{ClockAhead, "A node's clock is more than a minute ahead of all others.",
		"Retention uses the time of the other nodes."},
	{MetadataDamage, "A node's metadata log or snapshot is damaged, or lacks acknowledged records.",
		"The node uses an older snapshot, or copies the log from the active controller."},
	{SecondQuorum, "A recovered quorum and the former one both run.",
		"The node reports it, and does not follow the other quorum."},
	{SelfStop, "A node cannot continue safely, for example because another process took its id.",
		"The node stops."},

	{ISRShrink, "A follower has not caught up within `replica.lag.time.max.ms`.",
		"The leader asks the controller to remove it from the ISR."},
	{LogCorrupt, "A segment, a leader epoch or a topic id of a log is damaged or missing.",
		"The replica leaves the ISR if it can, and is repaired from another one."},
	{LogIncomplete, "A log is missing or shorter than it was, or its journal is damaged.",
		"The replica is not elected while another one may have more."},
	{LogDiverged, "Two replicas have different committed records.",
		"The broker reports it, and changes neither."},
	{LogOffline, "A log cannot be opened or written.",
		"The replica is offline until its log works."},
	{CopyAgain, "A follower's log cannot be repaired in place, or may lack tombstones.",
		"The follower empties it, and copies the leader's log."},
	{SetAside, "A follower has records that may have been acknowledged, and that its leader lacks.",
		"The follower truncates them, and keeps a copy if it can."},
	{Stray, "The metadata does not assign a log to this broker, and its deletion is not known to be safe.",
		"The broker renames its directory, and keeps it."},
	{StrayRemoval, "A stray directory has no record that its partition lacks, its topic was deleted, or a set-aside copy has expired.",
		"The broker removes the directory."},
	{Uncleanable, "The compaction of a log fails.",
		"The cleaner skips the log for a growing time."},

	{DirOffline, "A log directory returns an I/O error.",
		"Its replicas are offline until it works."},
	{DiskFull, "A log directory has less free space than `disk.watermark.bytes`.",
		"The broker refuses produce and replication to it."},
	{DiskPercent, "The logs of a directory exceed `retention.disk.percent`.",
		"The broker deletes their oldest segments."},
	{HoldOverride, "A retention hold reaches its cap, or its records must go for another reason, such as a filling disk.",
		"The broker deletes records that a group has not read."},
	{ForeignStore, "The remote store belongs to another cluster.",
		"The broker refuses to use the store."},

	{MemoryExhausted, "The live heap is close to the memory limit.",
		"The broker refuses new producers, groups and group members."},
	{MemoryRefusal, "A request or a batch can never fit the memory limit, or does not get its memory in time.",
		"The node refuses it, or closes its connection."},
	{SlowClient, "A client stalls while it holds memory that others lack, or reads no response for `connections.max.idle.ms`.",
		"The node closes its connection."},
	{ConnectionLimit, "Kafka connections reach `max.connections`, the limit of an address, or their share of the file descriptors.",
		"New connections wait, or are closed."},
	{DisconnectClients, "A broker that was taken out of service is behind with its metadata, or leads nothing and gets a slow upload.",
		"It closes the connections of its clients, or of that upload, so that they ask another broker."},
	{RepeatedRefusal, "A batch of a new idempotent producer would overtake one that was refused.",
		"The broker refuses it with the same retriable error."},
	{HangingTransaction, "A partition has an open transaction that its coordinator does not know.",
		"The leader aborts it, and counts that once it sees the abort marker committed."},

	{UncleanElection, "The controller elects a replica that may lack acknowledged records.",
		"It stores a loss until an operator acknowledges it."},
	{LossReport, "A broker finds that acknowledged records are gone, or may be.",
		"It stores a loss until an operator acknowledges it."},
	{SkipRecord, "A record of an internal topic cannot be decoded.",
		"The node continues without it."},
	{DeadLetterLoss, "The dead-letter topic refuses a letter, or the original record cannot be copied.",
		"The broker drops the letter, or its key and value."},
}
