package nodetest

import (
	"testing"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func TestADeniedGroupHidesNoOther(t *testing.T) {
	c := quiretest.StartCluster(t, 1, quiretest.WithTopic("t", 1), quiretest.WithACLs(
		quiretest.ACL{User: "*", Operations: []string{"all"}, Topic: "*", Group: "*", Cluster: true},
		quiretest.ACL{User: "*", Operations: []string{"all"}, Group: "secret", Deny: true}))
	admin := must.Get(client.NewAdmin(client.Unobserved, client.Properties{"bootstrap.servers": c.Addr(1)}, "test"))
	defer admin.Close()
	must.Succeed(t, admin.CommitGroupOffsets(t.Context(), "mine", []client.PartitionOffset{{Topic: "t"}}))
	ids := []string{"mine", "secret"}
	groups, offsets := admin.DescribeConsumerGroups(t.Context(), ids), admin.CommittedOffsetsOfGroups(t.Context(), ids)
	for _, id := range ids {
		_, groupErr := groups.Of(id)
		_, offsetsErr := offsets.Of(id)
		for _, err := range []error{groupErr, offsetsErr} {
			if (id == "mine" && err != nil) || (id == "secret" && !client.IsDenied(err)) {
				t.Errorf("group %s: %v", id, err)
			}
		}
	}
}
