package metadata

import "slices"

// Rules say whether a cluster runs by Quire's rules or by Kafka's. Under Quire's, the metadata has the limits of each log. Under Kafka's,
// which a migration needs, a log starts where its files do.
// In the packages replica and controller, only the files kafkarules.go ask which rules apply.
type Rules struct {
	// OtherNodes are the brokers and voters that last ran Kafka or a release before 0.6.0, ascending.
	OtherNodes []int32
	// OldMetadata means that metadata.version is below DirectoriesLevel.
	OldMetadata bool
}

// Kafkas reports whether there is a reason for Kafka's rules.
func (r Rules) Kafkas() bool { return r.OldMetadata || len(r.OtherNodes) > 0 }

// Rules returns those of a cluster with these voters.
func (i *Image) Rules(voters []int32) Rules {
	var others []int32
	for b := range i.Brokers() {
		if !b.HasQuiresRules() {
			others = append(others, b.ID)
		}
	}
	for _, id := range voters {
		if !i.HasQuiresRules(id) {
			others = append(others, id)
		}
	}
	slices.Sort(others)
	return Rules{OtherNodes: slices.Compact(others), OldMetadata: i.MetadataVersion() < DirectoriesLevel}
}

// JudgesFitness reports whether brokers can be found unfit, which needs the pings of all registered nodes.
func (i *Image) JudgesFitness() bool {
	return i.allBrokers(hasQuiresRules) && i.allControllers(hasQuiresRules)
}

// ComparesLogs reports whether there are several replicas, and each describes its log to the controller when its broker starts.
// That includes a broker that is TooOld, because it can only return upgraded.
func (i *Image) ComparesLogs(replicas []int32) bool {
	return len(replicas) > 1 && !slices.ContainsFunc(replicas, i.RunsKafka)
}

// RecordsLosses reports whether the controller can record that a partition's only in-sync replica has lost records, and so compare
// it with the other replicas. Below DirectoriesLevel it does so by the leader recovery state, which Kafka's does not.
func (i *Image) RecordsLosses(replicas []int32) bool {
	return len(replicas) > 1 && (i.MetadataVersion() >= DirectoriesLevel || (i.allBrokers(runsQuire) && i.ControllersRunQuire()))
}
