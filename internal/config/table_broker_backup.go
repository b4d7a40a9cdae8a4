package config

// brokerBackup: watching the backups that quire backup create makes.
var brokerBackup = []Option{
	{Key: "backup.max.age.ms", Type: Long, Default: "172800000", Check: atLeast(1), Mode: ClusterWide, Own: true,
		Doc: "The age of the last good backup at which it becomes a finding. A cluster without any backup has no such finding."},
	{Key: "backup.state.last.ms", Type: Long, NoDefault: true, Check: atLeast(0), Mode: ClusterWide, Own: true,
		Doc: "The time of the last good backup. quire backup create sets it."},
}
