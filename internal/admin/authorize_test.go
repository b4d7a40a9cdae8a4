package admin

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestEventIsHiddenByItsTopicAndNotByItsCause(t *testing.T) {
	mayDescribe := func(id byte, resource acl.ResourceType, name string) kmeta.Record {
		return &kmeta.AccessControlEntryRecord{
			ID: kmeta.UUID{id}, ResourceType: int8(resource), ResourceName: name, PatternType: int8(kmsg.ACLResourcePatternTypeLiteral),
			Principal: "User:bob", Host: "*", Operation: int8(acl.Describe), PermissionType: int8(kmsg.ACLPermissionTypeAllow),
		}
	}
	acls := []kmeta.Record{mayDescribe(1, acl.Group, "g"), mayDescribe(2, acl.Topic, "open")}
	img, _, err := metadata.NewReplayer(metadata.Empty()).Replay(acls, 1, 1)
	must.Succeed(t, err)
	authorizer := acl.New(acl.Options{
		Image: func() *metadata.Image { return img }, Current: func(*metadata.Image) bool { return true }, SuperUsers: "User:root",
	})
	for _, row := range []struct {
		user, topic, cause string
		hidden             bool
	}{
		{"bob", "open", "secret-0: committed offset 9", false},
		{"bob", "secret", "open-0: committed offset 9", true},
		{"root", "secret", "secret-0: committed offset 9", false},
	} {
		var events GroupEvents
		events.Add(group.Event{Group: "g", Kind: group.EventBeyondEnd, Topic: row.topic, Cause: row.cause})
		ctx := acl.NewContext(t.Context(), acl.Session{Authorizer: authorizer, Principal: auth.User(row.user)})
		if got := hiddenEvent(routeRequest(ctx, "/groups/events", nil), events.ring[0]); got != row.hidden {
			t.Errorf("%+v: hidden is %v", row, got)
		}
	}
}
