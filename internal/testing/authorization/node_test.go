package authorization

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/quiretest"
)

func (u *user) query(route string) (string, int) {
	u.t.Helper()
	parsed, err := url.Parse(route)
	if err != nil {
		u.t.Fatal(err)
	}
	body, status, err := private.ReadAdminResponse(u.try(private.AdminRequest(parsed.Path, parsed.Query())))
	if err != nil {
		u.t.Fatal(err)
	}
	return string(body), status
}

func TestForwardingKeepsThePrincipal(t *testing.T) {
	c := quiretest.StartCluster(t, 3, secured(t, quiretest.With("auto.create.topics.enable", "true"))...)
	admin := logIn(t, c.Addr(1), "admin")
	admin.grant("full", kmsg.ACLOperationAll, acl.Topic, acl.Group)
	admin.grant("reader", acl.Read, acl.Topic)
	for i, address := range c.Addrs() {
		at := target{topic: fmt.Sprint("t", i), group: "g"}
		reader, full := logIn(t, address, "reader"), logIn(t, address, "full")
		autoCreate := at.sample(kmsg.Metadata, 1)
		reader.await(at.sample(kmsg.Metadata, 9), "UNKNOWN_TOPIC_OR_PARTITION")
		reader.await(autoCreate, "TOPIC_AUTHORIZATION_FAILED")
		reader.await(at.sample(kmsg.CreateTopics, 7), "TOPIC_AUTHORIZATION_FAILED")
		full.await(autoCreate, "OK")
		full.await(at.sample(kmsg.FindCoordinator, 4), "OK")
		for _, key := range []kmsg.Key{kmsg.IncrementalAlterConfigs, kmsg.CreatePartitions, kmsg.DeleteTopics} {
			reader.await(at.sample(key, 1), "TOPIC_AUTHORIZATION_FAILED")
			full.must(at.sample(key, 1))
		}
	}
}

func TestListsHideWhatMayNotBeDescribed(t *testing.T) {
	address := quiretest.Start(t, secured(t)...).Addr()
	admin := logIn(t, address, "admin")
	admin.grant("topicless", acl.Read, acl.Group)
	at := admin.createTopic("secret-topic")
	at.group = "secret-id"
	for kind := range int8(2) {
		admin.await(&kmsg.FindCoordinatorRequest{Version: 1, CoordinatorType: kind, CoordinatorKey: "g"}, "OK")
	}
	admin.await(at.sample(kmsg.OffsetCommit, 8), "OK")
	admin.await(at.sample(kmsg.InitProducerID, 4), "OK")
	for _, c := range []struct {
		user, hidden string
		req          kmsg.Request
	}{
		{"nobody", at.topic, &kmsg.MetadataRequest{Version: 12}},
		{"nobody", at.topic, at.sample(kmsg.Metadata, 13)},
		{"nobody", at.topic, &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 100}},
		{"nobody", at.group, &kmsg.ListGroupsRequest{}},
		{"nobody", at.group, &kmsg.ListTransactionsRequest{}},
		{"topicless", at.topic, &kmsg.OffsetFetchRequest{Version: 7, Group: at.group}},
		{"topicless", at.topic, private.AdminRequest("/groups/lag", nil)},
		{"topicless", at.topic, private.AdminRequest("/metrics", nil)},
		{"nobody", at.topic, at.sample(kmsg.DeleteTopics, 6)},
	} {
		shows := func(u *user) bool { return bytes.Contains(u.send(c.req).AppendTo(nil), []byte(c.hidden)) }
		if shows(logIn(t, address, c.user)) || !shows(admin) {
			t.Errorf("%+v must show %s to a super user, and not to %s", c.req, c.hidden, c.user)
		}
	}
}

func TestRegexSubscriptionNeedsDescribe(t *testing.T) {
	address := quiretest.Start(t, secured(t)...).Addr()
	admin := logIn(t, address, "admin")
	admin.grant("topicless", acl.Read, acl.Group)
	admin.await(admin.createTopic("t").sample(kmsg.FindCoordinator, 4), "OK")
	for name, want := range map[string]int{"admin": 1, "topicless": 0} {
		join := &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: name, MemberID: "m", SubscribedTopicRegex: new("t"), Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
		if got := logIn(t, address, name).await(join, "OK").(*kmsg.ConsumerGroupHeartbeatResponse).Assignment.Topics; len(got) != want {
			t.Errorf("%s is assigned %v", name, got)
		}
	}
}

func TestExplainNamesTheRule(t *testing.T) {
	address := quiretest.Start(t, secured(t)...).Addr()
	admin := logIn(t, address, "admin")
	admin.grant("reader", acl.Read, acl.Topic)
	for query, want := range map[string]string{
		"principal=User:reader&operation=describe&resource=Topic:t":   `ACL ALLOW \"User:reader\" to READ`,
		"principal=reader&operation=Write&resource=topic:t":           "none of the resource's ACLs",
		"principal=reader&operation=Write&resource=TransactionalId:t": "allow.everyone.if.no.acl.found is false",
		"principal=admin&operation=AlterConfigs&resource=Cluster":     "super.users",
		"principal=admin&operation=Eat&resource=Cluster":              `invalid operation "Eat"`,
	} {
		if got, _ := admin.query("/explain/acl?" + query); !strings.Contains(got, want) {
			t.Errorf("%s: %s", query, got)
		}
		if _, status := logIn(t, address, "reader").query("/explain/acl?" + query); status != http.StatusForbidden {
			t.Errorf("%s without Describe on the cluster: status %d", query, status)
		}
	}
}

func TestAuditLog(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	address := quiretest.Start(t, secured(t, quiretest.With("audit.log.file", path))...).Addr()
	const forged = "x\"}\n{\"event\":\"forged"
	nobody := logIn(t, address, "nobody")
	nobody.id = forged
	nobody.send(target{topic: forged}.sample(kmsg.CreateTopics, 7))
	admin := logIn(t, address, "admin")
	admin.createTopic("orders")
	admin.send(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "orders",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: new("hunter2")}},
	}}})
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var events []string
	for line := range bytes.Lines(text) {
		var e struct{ Event, User, Principal string }
		if err := json.Unmarshal(line, &e); err != nil {
			t.Fatal(err)
		}
		events = append(events, e.Event+" "+e.User+e.Principal)
	}
	want := []string{"login nobody", "denied User:nobody", "change-failed User:nobody", "login admin", "change User:admin", "change-failed User:admin"}
	if !slices.Equal(events, want) || bytes.Contains(text, []byte("hunter2")) || !bytes.Contains(text, []byte(`Topic=\"orders\"`)) {
		t.Errorf("the audit log is\n%s", text)
	}
}

func TestAutomaticCreationIsAudited(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	address := quiretest.Start(t, secured(t, quiretest.With("audit.log.file", path), quiretest.With("auto.create.topics.enable", "true"))...).Addr()
	logIn(t, address, "admin").await(target{topic: "orders"}.sample(kmsg.Metadata, 1), "OK")
	if text, err := os.ReadFile(path); !bytes.Contains(text, []byte(`Topic=\"orders\" OK`)) {
		t.Errorf("%v; the audit log is\n%s", err, text)
	}
}

func TestLagOfTheEmptyGroupIDNeedsDescribe(t *testing.T) {
	address := quiretest.Start(t, secured(t)...).Addr()
	admin := logIn(t, address, "admin")
	admin.grant("reader", acl.Read, acl.Topic)
	at := admin.createTopic("orders")
	admin.await(at.sample(kmsg.FindCoordinator, 4), "OK")
	at.group = ""
	admin.await(at.sample(kmsg.OffsetCommit, 8), "OK")
	for name, want := range map[string]bool{"admin": true, "reader": false} {
		if lags, _ := logIn(t, address, name).query("/groups/lag"); strings.Contains(lags, "orders") != want {
			t.Errorf("%s sees %s", name, lags)
		}
	}
}

func TestPowerCutIsUnknownWithoutDescribeConfigs(t *testing.T) {
	address := quiretest.Start(t, secured(t)...).Addr()
	admin := logIn(t, address, "admin")
	admin.createTopic("orders")
	admin.grant("nobody", acl.Describe, acl.Cluster, acl.Topic)
	admin.grant("topicless", acl.DescribeConfigs, acl.Cluster)
	admin.grant("reader", acl.DescribeConfigs, acl.Cluster, acl.Topic)
	for _, c := range []struct{ user, path, want string }{
		{"nobody", "/cluster/power-cut", "needs DESCRIBE_CONFIGS"},
		{"topicless", "/cluster/power-cut", `"unknown"`},
		{"topicless", "/cluster/power-cut", "you lack DescribeConfigs on 1 topic"},
		{"topicless", "/cluster/flush", "needs ALTER"},
		{"reader", "/cluster/power-cut", `"records"`},
		{"admin", "/cluster/flush?offset=last", "not a metadata offset"},
	} {
		got, _ := logIn(t, address, c.user).query(c.path)
		leaks := c.user != "reader" && strings.Contains(got, "orders")
		if leaks || !strings.Contains(got, c.want) {
			t.Errorf("%s gets %s from %s, want %s", c.user, got, c.path, c.want)
		}
	}
}
