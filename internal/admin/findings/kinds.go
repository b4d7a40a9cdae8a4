package findings

import "slices"

// A Kind names the rule that made a finding. It is the label "kind" of the metric quire_findings.
type Kind string

// Pending is a placeholder for findings that are not computed yet, or that could not be requested.
const Pending Kind = "pending"

// The kinds. A test demands for each an alert, a title in the console and a row in the manual.
var (
	Quorum             = declare("quorum")
	Broker             = declare("broker")
	Partitions         = declare("partitions")
	Corruption         = declare("corruption")
	RecordsLost        = declare("records_lost")
	DiskUnavailable    = declare("disk_unavailable")
	DiskSlow           = declare("disk_slow")
	Certificate        = declare("certificate")
	SignOn             = declare("sign_on")
	Clock              = declare("clock")
	Restarting         = declare("restarting")
	DiskFilling        = declare("disk_filling")
	RetentionOverdue   = declare("retention_overdue")
	RetentionHeld      = declare("retention_held")
	RetentionIgnored   = declare("retention_ignored")
	FutureTimestamps   = declare("future_timestamps")
	GroupNearRetention = declare("group_near_retention")
	GroupBeyondEnd     = declare("group_beyond_end")
	TooManyGroups      = declare("too_many_groups")
	CompactionStalled  = declare("compaction_stalled")
	RecordsTooLarge    = declare("records_too_large")
	KeysMoved          = declare("keys_moved")
	HangingTransaction = declare("hanging_transaction")
	RemoteStorage      = declare("remote_storage")
	InternalReplicas   = declare("internal_replicas")
	NoLogLimits        = declare("no_log_limits")
	Backup             = declare("backup")
	Mirror             = declare("mirror")
	DeadLetters        = declare("dead_letters")
	RecordsGivenUp     = declare("records_given_up")
	StrayDirectories   = declare("stray_directories")
	DeletionsWait      = declare("deletions_wait")
	NoCommits          = declare("no_commits")
	SlowWrites         = declare("slow_writes")
	Descriptors        = declare("descriptors")
	ConnectionLimit    = declare("connection_limit")
	Memory             = declare("memory")
	MisspeltSetting    = declare("misspelt_setting")
	SchemaRegistry     = declare("schema_registry")
	SchemaValidation   = declare("schema_validation")
)

// The kinds of an application's trouble. They share one alert.
var (
	LoginsFailing = declareOfApplication("logins_failing")
	Denied        = declareOfApplication("denied")
	Throttled     = declareOfApplication("throttled")

	GroupStuck         = declareOfApplication("group_stuck")
	DeadLettersWaiting = declareOfApplication("dead_letters_waiting")
)

// Kinds lists the kinds that are about the cluster, without Pending.
var Kinds []Kind

// ApplicationKinds lists the kinds that are about an application. The cluster is healthy in spite of them.
var ApplicationKinds []Kind

// OfApplication reports whether a finding is an application's trouble.
func (f Finding) OfApplication() bool { return slices.Contains(ApplicationKinds, f.Kind) }

func declareOfApplication(kind Kind) Kind {
	ApplicationKinds = append(ApplicationKinds, kind)
	return kind
}

func declare(kind Kind) Kind {
	Kinds = append(Kinds, kind)
	return kind
}
