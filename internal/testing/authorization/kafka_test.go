package authorization

import (
	"cmp"
	"flag"
	"fmt"
	"net"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/security/acl"
	_ "github.com/quire-log/quire/internal/testing/guardtest" // watches the nodes of quiretest
	"github.com/quire-log/quire/internal/testing/kafkatest"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/peer"
	"github.com/quire-log/quire/quiretest"
)

var recordFrom = flag.String("record-from", "", "address of a new Kafka node with testdata/authorization.properties, to record testdata/authorization.txt from")

// secured returns the settings of testdata/authorization.properties. Each user's password is its name.
func secured(t testing.TB, more ...quiretest.Option) (opts []quiretest.Option) {
	text, err := os.ReadFile("testdata/authorization.properties")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		opts = append(opts, quiretest.With(key, value))
	}
	return append(opts, more...)
}

// A user sends requests at exactly their version.
type user struct {
	t    testing.TB
	conn net.Conn
	id   string
}

func logIn(t testing.TB, address, name string) *user {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	u := &user{t, conn, "test"}
	u.must(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
	u.must(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00" + name + "\x00" + name)})
	return u
}

func (u *user) try(req kmsg.Request) (kmsg.Response, error) {
	if err := u.conn.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		return nil, err
	}
	if _, err := u.conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(u.id)).AppendRequest(nil, req, 0)); err != nil {
		return nil, err
	}
	frame, err := kafkatest.ReadFrame(u.conn)
	if err != nil {
		return nil, err
	}
	return peer.DecodeResponse(req, 0, frame)
}

func (u *user) send(req kmsg.Request) kmsg.Response {
	u.t.Helper()
	resp, err := u.try(req)
	if err != nil {
		u.t.Fatalf("%T v%d: %v", req, req.GetVersion(), err)
	}
	return resp
}

func errorsOf(resp kmsg.Response) string {
	var names []string
	wire.Reply(resp).ErrorCodes(func(code int16) { names = append(names, kerr.TypedErrorForCode(code).Message) })
	return cmp.Or(strings.Join(names, ","), "OK")
}

func (u *user) must(req kmsg.Request) kmsg.Response {
	u.t.Helper()
	resp := u.send(req)
	if got := errorsOf(resp); got != "OK" {
		u.t.Fatalf("%T: %s", req, got)
	}
	return resp
}

// await repeats a request until its errors are the wanted ones.
func (u *user) await(req kmsg.Request, want string) kmsg.Response {
	u.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		resp := u.send(req)
		if got := errorsOf(resp); got == want {
			return resp
		} else if time.Now().After(deadline) {
			u.t.Fatalf("%T: %s, want %s", req, got, want)
		}
	}
}

func (u *user) grant(name string, op acl.Operation, resources ...acl.ResourceType) {
	u.t.Helper()
	req := &kmsg.CreateACLsRequest{Version: 3}
	for _, r := range resources {
		c := kmsg.CreateACLsRequestCreation{
			ResourceType: r, ResourceName: "*", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: "User:" + name, Host: "*", Operation: op, PermissionType: kmsg.ACLPermissionTypeAllow,
		}
		if r == acl.Cluster {
			c.ResourceName = acl.ClusterName
		}
		req.Creations = append(req.Creations, c)
	}
	u.must(req)
}

// A target is what a sample request is about.
type target struct {
	topic string
	id    [16]byte
	group string // also the transactional id
}

func (u *user) createTopic(name string) target {
	u.t.Helper()
	resp := u.must(&kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 30000, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1, ReplicationFactor: 1}}})
	at := target{name, resp.(*kmsg.CreateTopicsResponse).Topics[0].TopicID, "g"}
	u.await(at.sample(kmsg.Metadata, 9), "OK")
	return at
}

// sample returns a request of any API with one element in each array.
func (at target) sample(key kmsg.Key, version int16) kmsg.Request {
	b := record.NewBuilder()
	b.Add(record.Record{Timestamp: 1, Value: make([]byte, 1000)})
	batch, err := b.Batch(nil)
	if err != nil {
		panic(err)
	}
	values := map[string]any{
		"Topic": at.topic, "TopicNames": at.topic, "SubscribedTopicNames": at.topic, "SourceTopics": at.topic, "ResourceName": at.topic, "TopicID": at.id,
		"Group": at.group, "Groups": at.group, "GroupID": at.group, "GroupIDs": at.group, "CoordinatorKey": at.group, "CoordinatorKeys": at.group,
		"TransactionalID": at.group, "TransactionalIDs": at.group, "MemberID": "AAAAAAAAAAAAAAAAAAAAAg", "ProtocolType": "consumer", "Protocol": "range",
		"ResourceType": 2, "ResourcePatternType": 3, "Operation": 3, "PermissionType": 3, "Principal": "User:other", "Host": "*",
		"Acks": 1, "Records": []byte(batch), "ReplicaID": -1, "MaxBytes": 1 << 20, "PartitionMaxBytes": 1 << 20, "MaxRecords": 1, "BatchSize": 1,
		"NumPartitions": 1, "ReplicationFactor": 1, "Count": 2, "ValidateOnly": true, "BrokerID": 99, "ControllerID": 99, "VoterID": 99, "Replicas": 99,
		"Name": "retention.ms", "TransactionTimeoutMillis": 1000, "ClientSoftwareName": "a", "ClientSoftwareVersion": "1", "Partitions": 0,
		"IncludeAuthorizedOperations": true, "IncludeClusterAuthorizedOperations": true, "IncludeTopicAuthorizedOperations": true,
		"ReplicaAssignment": nil, "Assignment": nil, "Configs": nil, "ForgottenTopics": nil, "ForgottenTopicsData": nil, "Components": nil,
		"AcknowledgementBatches": nil, "Renewers": nil, "FeatureUpdates": nil, "Upsertions": nil,
	}
	switch key {
	case kmsg.Metadata, kmsg.DeleteTopics:
		if version == key.Request().MaxVersion() {
			values["Topic"] = nil
		} else {
			values["TopicID"] = nil
		}
	case kmsg.DescribeQuorum:
		values["Topic"] = "__cluster_metadata"
	case kmsg.InitProducerID:
		if version == 0 {
			values["TransactionalID"] = nil
		}
	case kmsg.OffsetFetch, kmsg.OffsetCommit:
		values["MemberID"] = nil
	}
	req := key.Request()
	fill(reflect.ValueOf(req).Elem(), values)
	req.SetVersion(version)
	return req
}

func fill(v reflect.Value, values map[string]any) {
	v.Addr().MethodByName("Default").Call(nil)
	for f, field := range v.Fields() {
		value, listed := values[f.Name]
		nested := f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct
		if listed && value == nil || !listed && !nested {
			continue
		}
		switch {
		case f.Type.Kind() == reflect.Pointer:
			field.Set(reflect.New(f.Type.Elem()))
			field = field.Elem()
		case f.Type.Kind() == reflect.Slice && f.Name != "Records":
			field.Set(reflect.MakeSlice(f.Type, 1, 1))
			field = field.Index(0)
		}
		if nested {
			fill(field, values)
		} else {
			field.Set(reflect.ValueOf(value).Convert(field.Type()))
		}
	}
}

var operationsField = regexp.MustCompile(`AuthorizedOperations:(\d+)`)

// Users with no, partial and full rights send every API, at its oldest and newest version, about a topic that exists and
// one that does not. The error codes and authorized operations must be those recorded from Kafka 4.3.1.
func TestAuthorizationMatchesKafka(t *testing.T) {
	address := *recordFrom
	if address == "" {
		address = quiretest.Start(t, secured(t)...).Addr()
	}
	admin := logIn(t, address, "admin")
	everything := []acl.ResourceType{acl.Topic, acl.Group, acl.TransactionalID, acl.Cluster}
	admin.grant("describer", acl.Describe, everything...)
	admin.grant("reader", acl.Read, acl.Topic, acl.Group)
	admin.grant("writer", acl.Write, acl.Topic, acl.TransactionalID)
	admin.grant("topicless", kmsg.ACLOperationAll, acl.Group, acl.TransactionalID)
	admin.grant("full", kmsg.ACLOperationAll, everything...)
	present := admin.createTopic("present")
	for kind, key := range []string{"g", "g", "g:AAAAAAAAAAAAAAAAAAAAAg:0"} {
		admin.await(&kmsg.FindCoordinatorRequest{Version: 6, CoordinatorType: int8(kind), CoordinatorKeys: []string{key}}, "OK")
	}
	admin.await(present.sample(kmsg.OffsetCommit, 8), "OK")
	admin.await(present.sample(kmsg.InitProducerID, 4), "OK")
	admin.await(present.sample(kmsg.ReadShareGroupStateSummary, 0), "OK")

	var lines []string
	for _, api := range admin.must(&kmsg.ApiVersionsRequest{}).(*kmsg.ApiVersionsResponse).ApiKeys {
		key := kmsg.Key(api.ApiKey)
		if key == kmsg.Produce {
			api.MinVersion = 3
		}
		for _, version := range slices.Compact([]int16{api.MinVersion, api.MaxVersion}) {
			for i, at := range []target{present, {topic: "absent", id: [16]byte{9}}} {
				line := fmt.Sprintf("%s v%d %s:", key.Name(), version, at.topic)
				if key == kmsg.DeleteTopics && i == 0 {
					at = admin.createTopic(fmt.Sprint("doomed", version))
				}
				for _, name := range []string{"nobody", "describer", "reader", "writer", "topicless", "full"} {
					at.group = fmt.Sprintf("%d-%d-%d-%s", key, version, i, name)
					line += " " + name + "=" + outcome(logIn(t, address, name), at.sample(key, version))
				}
				lines = append(lines, line)
			}
		}
	}
	compareWithKafka(t, lines)
}

func outcome(u *user, req kmsg.Request) string {
	defer u.conn.Close()
	resp, err := u.try(req)
	if err != nil {
		return "closed"
	}
	text := errorsOf(resp)
	for _, m := range operationsField.FindAllStringSubmatch(fmt.Sprintf("%+v", resp), -1) {
		text += "/" + m[1]
	}
	return text
}

func compareWithKafka(t *testing.T, lines []string) {
	const path = "testdata/authorization.txt"
	if *recordFrom != "" {
		if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	kafka := map[string]string{}
	for line := range strings.Lines(string(text)) {
		request, outcomes, _ := strings.Cut(strings.TrimSpace(line), ":")
		if strings.HasPrefix(request, "ShareFetch ") { // Kafka's authorizer fails on the null name of an unknown topic id
			outcomes = strings.ReplaceAll(outcomes, "UNKNOWN_SERVER_ERROR", "UNKNOWN_TOPIC_ID")
		}
		kafka[request] = outcomes
	}
	for _, line := range lines {
		request, outcomes, _ := strings.Cut(line, ":")
		if outcomes != kafka[request] {
			t.Errorf("%s\nQuire:%s\nKafka:%s", request, outcomes, kafka[request])
		}
		delete(kafka, request)
	}
	for request := range kafka {
		t.Errorf("%s is not served", request)
	}
}
