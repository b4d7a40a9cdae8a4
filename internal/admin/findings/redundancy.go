package findings

import (
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
)

// InternalTopic reports an internal topic with fewer replicas than the cluster could give it. replicas is the minimum of its partitions.
func InternalTopic(name string, replicas, brokers int) []Finding {
	want := min(brokers, config.ReplicasMax)
	if replicas >= want {
		return nil
	}
	text := fmt.Sprintf("%s has partitions with replication factor %d, although the cluster has %d brokers: "+
		"losing %[2]d of them loses that state", name, replicas, brokers)
	f := New(false, InternalReplicas, text, fmt.Sprintf("run quire topic set-replication %s %d", name, want))
	f.Subject = "replicas"
	f.Topic = name
	return []Finding{f}
}

// Voters reports a quorum that survives no failure, although it has several controllers. observers are the controllers that
// run but do not vote. hosts counts the voters by host, without loopback.
func Voters(voters int, observers []int32, hosts map[string]int) []Finding {
	switch {
	case voters < 3 && len(observers) > 0:
		are := "are observers"
		if len(observers) == 1 {
			are = "is an observer"
		}
		text := fmt.Sprintf("%s %s, and the quorum of %d survives no voter's failure", units.Nodes("controller", observers), are, voters)
		return []Finding{New(false, Quorum, text, "run quire cluster add-voter for each of them; "+
			"if they have controller.quorum.auto.join.enable=true, their logs say why they have not joined")}
	case voters == 2:
		return []Finding{New(false, Quorum, "the quorum has two voters and needs both, so it survives no failure",
			"start a third controller and run quire cluster add-voter; stop no voter until then")}
	}
	for host, n := range hosts {
		if voters > 2 && 2*n > voters {
			text := fmt.Sprintf("%d of the %d voters are on %s, so the quorum does not survive that host's failure", n, voters, host)
			return []Finding{New(false, Quorum, text, "move voters to other hosts")}
		}
	}
	return nil
}

// Limits reports why a cluster has Kafka's rules, once it has a broker.
func Limits(img *metadata.Image, voters []int32) []Finding {
	rules := img.Rules(voters)
	if !rules.Kafkas() || len(slices.Collect(img.Brokers())) == 0 {
		return nil
	}
	needed := metadata.MetadataVersionName(metadata.DirectoriesLevel)
	cause := fmt.Sprintf("metadata.version is %s, below %s", metadata.MetadataVersionName(img.MetadataVersion()), needed)
	fix := fmt.Sprintf(
		"run quire kafka-features --bootstrap-server HOST:PORT upgrade --feature metadata.version=%d, which cannot be undone",
		metadata.DirectoriesLevel)
	if nodes := rules.OtherNodes; len(nodes) > 0 {
		cause = "Kafka or a release of Quire before 0.6.0 is registered as " + units.Nodes("node", nodes)
		fix = "finish the migration or the upgrade, and unregister the brokers that are gone"
	}
	const risk = "a crash can undo a DeleteRecords, and files that one broker loses can delete records on all replicas"
	f := New(false, NoLogLimits, risk+", because "+cause, fix)
	f.Subject = "replicas"
	return []Finding{f}
}
