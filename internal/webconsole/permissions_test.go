package webconsole_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/wire/peer"
)

// These tests find the permissions of a route by trying it as several users, each of whom is denied one of them.
// They try it again as one user in several groups, which have the same ACLs.

type permission struct {
	resource  acl.ResourceType
	operation acl.Operation
}

// String is also the name of the user who lacks the permission.
func (p permission) String() string {
	return strings.ToLower(fmt.Sprintf("%s.%s", p.resource, p.operation))
}

var (
	alterCluster = permission{acl.Cluster, acl.Alter}
	permissions  = []permission{
		alterCluster, {acl.Cluster, acl.AlterConfigs}, {acl.Cluster, acl.Describe}, {acl.Cluster, acl.DescribeConfigs},
		{acl.Topic, acl.Alter}, {acl.Topic, acl.AlterConfigs}, {acl.Topic, acl.Create}, {acl.Topic, acl.Delete},
		{acl.Topic, acl.Describe}, {acl.Topic, acl.DescribeConfigs}, {acl.Topic, acl.Read}, {acl.Topic, acl.Write},
		{acl.Group, acl.AlterConfigs}, {acl.Group, acl.Delete}, {acl.Group, acl.Describe},
		{acl.Group, acl.DescribeConfigs}, {acl.Group, acl.Read},
	}
)

// startWithUsers starts a node with the topic t, the group g, and a user for each permission. Each has all the other granted ones.
func startWithUsers(t *testing.T, granted []permission) (*quire.Node, console) {
	n, c := start(t, secured, takingTokens(t), func(o *quire.Options) {
		const key = "listener.name.sasl_plaintext.plain.sasl.jaas.config"
		users := strings.TrimSuffix(o.Properties[key], ";")
		for _, p := range permissions {
			users += fmt.Sprintf(` user_%s="pw"`, p)
		}
		o.Properties[key] = users + ";"
	})
	client := kafka(t, n.Addr(), asRoot())
	c.as("root", "pw").want(`POST /topics {"name":"t"}`, 200, "")
	commit(t, client, "g", "t", 1)
	req := kmsg.NewPtrCreateACLsRequest()
	add := func(principal string, p permission, kind kmsg.ACLPermissionType) {
		name := "*"
		if p.resource == acl.Cluster {
			name = acl.ClusterName
		}
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: p.resource, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: principal, Host: "*", Operation: p.operation, PermissionType: kind,
		})
	}
	for _, user := range permissions {
		add("User:"+user.String(), user, kmsg.ACLPermissionTypeDeny)
		add("Group:"+user.String(), user, kmsg.ACLPermissionTypeDeny)
		for _, p := range granted {
			add("User:"+user.String(), p, kmsg.ACLPermissionTypeAllow)
		}
	}
	for _, p := range granted {
		add("Group:staff", p, kmsg.ACLPermissionTypeAllow)
	}
	resp, err := req.RequestWith(t.Context(), client)
	must.Succeed(t, err)
	for _, r := range resp.Results {
		must.Succeed(t, kerr.ErrorForCode(r.ErrorCode))
	}
	return n, c
}

// needed lists the permissions whose users are refused. It marks one for which the member of a group gets another answer.
func needed(refuses func(user string) bool) string {
	var names []string
	for _, p := range permissions {
		refused := refuses(p.String())
		if refused {
			names = append(names, p.String())
		}
		if refuses(memberOf+p.String()) != refused {
			names = append(names, "(differs for a "+memberOf+p.String()+")")
		}
	}
	return strings.Join(names, " ")
}

func TestPermissionsOfConsoleRoutes(t *testing.T) {
	_, c := startWithUsers(t, permissions)
	const readLog = "topic.describe topic.read"
	const explainLog = "topic.describe topic.describe_configs topic.read"
	const operate = "cluster.alter cluster.alter_configs cluster.describe"
	for _, row := range [][2]string{
		{"GET /cluster", "cluster.describe"},
		{"GET /findings", "cluster.alter"},
		{"GET /events", "cluster.alter"},
		{"GET /timeline", "cluster.alter"},
		{"GET /permissions", ""},
		{"GET /applications", "cluster.describe"},
		{"GET /clients", "cluster.describe"},
		{"GET /brokers/1/configs", "cluster.describe_configs"},
		{"GET /operations", "cluster.describe"},
		{"GET /operations/none", "cluster.describe"},
		{"POST /operations/none", operate},
		{"DELETE /operations/none", operate},
		{"GET /users", "cluster.describe"},
		{"POST /users", "cluster.alter"},
		{"PATCH /users", "cluster.alter"},
		{"DELETE /users", "cluster.alter cluster.describe"},
		{"GET /acls", "cluster.describe"},
		{"POST /acls", "cluster.alter"},
		{"DELETE /acls", "cluster.alter"},
		{"GET /acls/decision", "cluster.describe"},
		{"GET /quotas", "cluster.describe_configs"},
		{"PATCH /quotas", "cluster.alter_configs"},
		{"POST /quotas/preview", "cluster.alter_configs"},
		{"GET /topics", ""},
		{`POST /topics {"name":"t"}`, "topic.create"},
		{"GET /topics/t", "topic.describe"},
		{"DELETE /topics/absent", "topic.describe"},
		{"GET /topics/t/configs", "topic.describe_configs"},
		{`PATCH /topics/t/configs {"retention.ms":"-1"}`, "topic.alter_configs"},
		{"POST /topics/t/configs/preview", "topic.alter_configs topic.describe topic.describe_configs"},
		{"POST /topics/t/delete-records", "topic.delete topic.describe"},
		{"GET /topics/t/erasures", "topic.delete topic.describe"},
		{"POST /topics/t/erasures", "topic.delete topic.describe"},
		{"POST /topics/t/erasures/count", "topic.delete topic.describe"},
		{"POST /topics/t/erasures/forms", readLog},
		{"POST /topics/t/erasures/report", "topic.delete topic.describe"},
		{"GET /topics/t/elections", "topic.describe topic.describe_configs"},
		{`POST /topics/t/partitions {"count":1}`, "topic.alter"},
		{"GET /topics/t/offsets", "topic.describe"},
		{"GET /topics/t/groups", "topic.describe"},
		{"GET /topics/t/records", readLog},
		{"POST /topics/t/partitioner", "topic.describe"},
		{"POST /topics/t/encode", "topic.describe topic.write"},
		{"GET /topics/t/subjects", "topic.describe topic.write"},
		{"GET /topics/t/template", "topic.describe topic.write"},
		{"GET /topics/t/partitions/0", readLog},
		{`POST /topics/t/partitions/0/records {"value":"dg=="}`, "topic.describe topic.write"},
		{"GET /topics/t/partitions/0/records/0", readLog},
		{"GET /topics/t/partitions/0/records/0/schema", readLog},
		{"GET /topics/t/partitions/0/find", readLog},
		{"GET /topics/t/partitions/0/retention", explainLog},
		{"GET /topics/t/partitions/0/cleaner", explainLog},
		{"POST /topics/t/partitions/0/cleaner", "topic.alter_configs " + explainLog},
		{"GET /topics/t/partitions/0/cleaner/preview", explainLog},
		{"GET /subjects", ""},
		{"GET /subject?name=t-value", "topic.describe"}, // a Deny wins; for the rest see TestSubjectsAreShownByTheCallersACLs
		{"GET /subject/diff?name=t-value", "topic.describe"},
		{"POST /subject?name=t-value {}", "topic.describe"},
		{"POST /subject/check?name=t-value {}", "topic.describe"},
		{"DELETE /subject?name=t-value", "topic.describe"},
		{"PUT /subject/compatibility?name=t-value {}", "topic.describe"},
		{"GET /topics/t/own-subjects", "topic.describe"},
		{"GET /groups", ""},
		{"GET /group-summaries?id=g", ""},
		{"GET /groups/g", "group.describe"},
		{"DELETE /groups/absent", "group.delete group.describe"},
		{"GET /groups/g/configs", "group.describe group.describe_configs"},
		{"PUT /groups/g/backoff {}", "group.alter_configs group.describe"},
		{"GET /groups/g/dead-letters", "group.describe"},
		{"GET /groups/g/events", "group.describe"},
		{"GET /groups/g/troubles", "group.describe"},
		{"GET /groups/g/redrive", "group.describe group.read"},
		{"POST /groups/g/redrive", "group.describe group.read"},
		{"GET /groups/g/reset", "group.describe"},
		{`PUT /groups/g/offsets {"offsets":[{"topic":"t","partition":0,"offset":0}]}`, readLog + " group.describe group.read"},
	} {
		got := needed(func(user string) bool {
			resp, _ := c.as(user, "pw").send(row[0])
			return resp.StatusCode == http.StatusForbidden
		})
		if got != row[1] {
			t.Errorf("%s needs %q, want %q", row[0], got, row[1])
		}
	}
}

// connectUsers returns a function that sends a request as a user.
func connectUsers(t *testing.T, n *quire.Node) func(user string, req *private.Message) (kmsg.Response, error) {
	conns := map[string]*peer.Conn{}
	for _, p := range permissions {
		for _, user := range []string{p.String(), memberOf + p.String()} {
			conn, err := (&peer.Dialer{SASL: loginOf(user)}).Connect(t.Context(), n.Addr())
			must.Succeed(t, err)
			t.Cleanup(conn.Close)
			conns[user] = conn
		}
	}
	return func(user string, req *private.Message) (kmsg.Response, error) {
		return conns[user].Request(t.Context(), req)
	}
}

func TestPermissionsOfAdminRoutes(t *testing.T) {
	// Alter on the cluster opens every route, so the users of the first node lack it. They are all refused where it is needed.
	withoutAlter, _ := startWithUsers(t, slices.DeleteFunc(slices.Clone(permissions), func(p permission) bool { return p == alterCluster }))
	withAlter, _ := startWithUsers(t, permissions)
	askWithoutAlter, askWithAlter := connectUsers(t, withoutAlter), connectUsers(t, withAlter)
	everyone := needed(func(string) bool { return true })
	const explainTopic = "topic.describe topic.describe_configs"
	for _, row := range [][2]string{
		{"/metrics", everyone},
		{"/livez", everyone},
		{"/readyz", everyone},
		{"/health", everyone},
		{"/losses", everyone},
		{"/debug/metrics", everyone},
		{"/debug/node", everyone},
		{"/debug/pprof/goroutine", everyone},
		{"/debug/pprof/heap", everyone},
		{"/debug/pprof/profile?seconds=0", everyone},
		{"/absent", everyone},
		{"/health/../cluster", everyone},
		{"/applications", "cluster.describe"},
		{"/clients", "cluster.describe"},
		{"/cluster", "cluster.describe"},
		{"/cluster/load", everyone},
		{"/cluster/flush", everyone},
		{"/cluster/power-cut", "cluster.describe_configs"},
		{"/controllers", "cluster.describe"},
		{"/elections", "cluster.describe"},
		{"/elections?topic=t", "cluster.describe"},
		{"/events", everyone},
		{"/events?group=g", everyone},
		{"/events?topic=t", explainTopic},
		{"/explain/acl", "cluster.describe"},
		{"/explain/compaction", everyone},
		{"/explain/compaction?topic=t", explainTopic},
		{"/explain/config", everyone},
		{"/explain/config?topic=t", explainTopic},
		{"/explain/leader", everyone},
		{"/explain/leader?topic=t", explainTopic},
		{"/explain/retention", everyone},
		{"/explain/retention?topic=t", explainTopic},
		{"/groups/events", ""},
		{"/groups/events?group=g", "group.describe"},
		{"/groups/lag", ""},
		{"/groups/lag?group=g", "group.describe"},
	} {
		req := &private.Message{APIKey: private.AdminKey, Body: []byte(row[0])}
		refused := func(resp kmsg.Response, err error) bool {
			_, status, err := private.ReadAdminResponse(resp, err)
			must.Succeed(t, err)
			return status == http.StatusForbidden
		}
		if got := needed(func(user string) bool { return refused(askWithoutAlter(user, req)) }); got != row[1] {
			t.Errorf("%s needs %q, want %q", row[0], got, row[1])
		}
		hasAlter := func(user string) bool { return !strings.HasSuffix(user, alterCluster.String()) }
		if got := needed(func(user string) bool { return hasAlter(user) && refused(askWithAlter(user, req)) }); got != "" {
			t.Errorf("%s needs %q besides Alter on the cluster", row[0], got)
		}
	}
}

func TestPermissionsOfBackupAndErase(t *testing.T) {
	n, _ := startWithUsers(t, permissions)
	ask := connectUsers(t, n)
	check := func(name string, req *private.Message, denial *kerr.Error, want string) {
		got := needed(func(user string) bool {
			resp, err := ask(user, req)
			must.Succeed(t, err)
			var result struct{ Code int16 }
			must.Succeed(t, json.Unmarshal(resp.(*private.Message).Body, &result))
			return result.Code == denial.Code
		})
		if got != want {
			t.Errorf("%s needs %q, want %q", name, got, want)
		}
	}
	for _, op := range []string{"describe", "users", "pause", "resume", "revisions", "write", "absent"} {
		req, err := (&private.BackupRequest{Op: op, Pause: "p"}).Encode()
		must.Succeed(t, err)
		check("backup "+op, req, kerr.ClusterAuthorizationFailed, "cluster.alter")
	}
	describe := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}}
	described, err := describe.RequestWith(t.Context(), kafka(t, n.Addr(), asRoot()))
	must.Succeed(t, err)
	for _, op := range []string{"state", "count", "verify", "absent"} {
		body, err := json.Marshal(map[string]any{"op": op, "topic_id": described.Topics[0].TopicID})
		must.Succeed(t, err)
		check("erase "+op, &private.Message{APIKey: private.EraseKey, Body: body}, kerr.TopicAuthorizationFailed, "topic.delete")
	}
}
