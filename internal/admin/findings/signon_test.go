package findings

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestACLsForGroupsThatSomeBrokersDoNotRead(t *testing.T) {
	const allow, deny = kmsg.ACLPermissionTypeAllow, kmsg.ACLPermissionTypeDeny
	for _, c := range []struct {
		reading          int32 // of two brokers
		principal        string
		permission       kmsg.ACLPermissionType
		finding, warning string
	}{
		{0, "User:ann", deny, "", ""},
		{0, "Group:ops", allow, "match nobody", "match nobody until"},
		{1, "Group:ops", allow, "", "at the brokers [2]"},
		{1, "Group:ops", deny, "at the brokers [2]", "at the brokers [2]"},
		{2, "Group:ops", deny, "", ""},
		{2, "Group:*", allow, "", "not a wildcard"},
		{2, "group:ops", allow, "", "User:NAME or Group:NAME"},
	} {
		records := []kmeta.Record{&metadata.ACL{ID: kmeta.RandomUUID(), Principal: c.principal, PermissionType: int8(c.permission)}}
		for id := int32(1); id <= 2; id++ {
			broker := &kmeta.RegisterBrokerRecord{BrokerID: id}
			if id <= c.reading {
				broker.Features = []kmeta.Feature{{Name: string(private.GroupsClaimFeature), MaxSupportedVersion: private.FeatureLevel}}
			}
			records = append(records, broker)
		}
		img, _, err := metadata.NewReplayer(metadata.Empty()).Replay(records, 1, 1)
		must.Succeed(t, err)
		found, warning := GroupACLs(img), ACLWarning(img, c.principal)
		if (found == nil) != (c.finding == "") || !strings.Contains(fmt.Sprint(found), c.finding) {
			t.Errorf("%+v: found %v", c, found)
		}
		if (warning == "") != (c.warning == "") || !strings.Contains(warning, c.warning) {
			t.Errorf("%+v: the warning is %q", c, warning)
		}
	}
}
