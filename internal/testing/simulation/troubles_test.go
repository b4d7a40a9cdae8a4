package simulation

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	saslplain "github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/wire/peer"
)

// withUsers runs three nodes with the super user n, and the users shop and viewer, who have no rights.
func withUsers(t *testing.T, test func(*cluster)) {
	const jaas = `listener.name.plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required ` +
		`username="n" password="pw" user_n="pw" user_shop="pw" user_viewer="pw";`
	simulate(t, 1, func(c *cluster) {
		c.dialer.SASL = saslplain.Auth{User: "n", Pass: "pw"}.AsMechanism()
		c.launch(3, "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", "inter.broker.listener.name=PLAINTEXT",
			"sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN", jaas,
			"authorizer.class.name="+config.StandardAuthorizer, "super.users=User:ANONYMOUS;User:n")
		c.heal()
		c.must(c.create("t", []int32{1, 2, 3}))
		test(c)
	})
}

func (c *cluster) logIn(broker int32, user, password string) (*peer.Conn, error) {
	login := saslplain.Auth{User: user, Pass: password}.AsMechanism()
	dialer := &peer.Dialer{Dial: c.dialer.Dial, ClientID: "app", SASL: login, Silence: time.Minute}
	return dialer.Connect(c.t.Context(), address(broker, brokerPort))
}

func (c *cluster) sendAs(broker int32, user string, req kmsg.Request) kmsg.Response {
	conn := must.Get(c.logIn(broker, user, "pw"))
	defer conn.Close()
	return must.Get(conn.Request(c.t.Context(), req))
}

func (c *cluster) allow(user string, op kmsg.ACLOperation, resource kmsg.ACLResourceType, name string) {
	c.sendAs(1, "n", &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: resource, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:" + user, Host: "*", Operation: op, PermissionType: kmsg.ACLPermissionTypeAllow,
	}}})
	time.Sleep(time.Second)
}

// troublesFor returns the texts and fixes that a user gets from /applications.
func (c *cluster) troublesFor(user, query string) (all string) {
	resp := c.sendAs(2, user, &private.Message{APIKey: private.AdminKey, Body: []byte(admin.ApplicationsPath + query)})
	body, _, err := private.ReadAdminResponse(resp, nil)
	c.must(err)
	var report admin.ApplicationReport
	if json.Unmarshal(body, &report) != nil {
		return string(body)
	}
	for _, f := range report.Findings {
		all += f.Text + " -> " + f.Fix + "\n"
	}
	return all
}

// expectTroubles also checks that the cluster counts as healthy.
func (c *cluster) expectTroubles(want ...findings.Kind) {
	c.t.Helper()
	s := c.status(2)
	var got []findings.Kind
	for _, f := range s.Applications.Findings {
		got = append(got, f.Kind)
	}
	if fmt.Sprint(got) != fmt.Sprint(want) || len(s.Applications.Unchecked) > 0 || s.Health.Level != health.OK {
		c.t.Fatalf("the applications have %+v, want %v; the cluster has %+v", s.Applications, want, s.Findings)
	}
	c.shows(2, "/health", "status 200 []")
	c.shows(2, "/readyz", "status 200")
}

func TestLoginsThatKeepFailingNameOnlyExistingUsers(t *testing.T) {
	withUsers(t, func(c *cluster) {
		fail := func(times int, user string) {
			for i := range int32(times) {
				if _, err := c.logIn(1+i%3, user, "old"); err == nil {
					c.t.Fatal("a wrong password was accepted")
				}
				time.Sleep(2 * time.Second)
			}
		}
		fail(9, "shop")
		c.expectTroubles()
		fail(9, "shop")
		c.expectTroubles(findings.LoginsFailing)
		c.contains(c.troublesFor("n", ""), `user "shop" keep failing on listener PLAINTEXT: 18 times`, `client "app"`,
			"wrong user or password")
		c.shows(1, "/metrics", `quire_application_finding{group="",kind="logins_failing",topic="",user="shop"} 1`)

		time.Sleep(time.Minute)
		c.expectTroubles()
		fail(18, "hunter2")
		c.expectTroubles(findings.LoginsFailing)
		if text := c.troublesFor("n", "") + string(c.get(1, "/metrics")); strings.Contains(text, "hunter2") {
			c.t.Errorf("a mistyped password is shown: %s", text)
		}
	})
}

func TestADenialIsShownUntilItsRightIsGiven(t *testing.T) {
	withUsers(t, func(c *cluster) {
		for range 12 {
			c.sendAs(1, "shop", &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}})
			c.sendAs(1, "viewer", &kmsg.MetadataRequest{}) // a list that leaves topics out denies nothing
			time.Sleep(2 * time.Second)
		}
		c.expectTroubles(findings.Denied)
		c.contains(c.troublesFor("n", ""), `user "shop" keeps being denied DESCRIBE on topic "t": 12 times`,
			"quire acl add shop --producer --topic t")

		c.contains(c.troublesFor("viewer", ""), "needs DESCRIBE on CLUSTER")
		c.allow("viewer", kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, "kafka-cluster")
		for _, query := range []string{"", "?local=true"} {
			if text := c.troublesFor("viewer", query); text != "" {
				c.t.Errorf("a user who may not describe the topic sees %s", text)
			}
		}
		c.allow("shop", kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "t")
		c.expectTroubles()
	})
}

// The group's coordinator is not the broker that throttles it.
func TestAGroupThatAQuotaHoldsBackIsNamed(t *testing.T) {
	withUsers(t, func(c *cluster) {
		for range 20 {
			c.put(strings.Repeat("x", 5000))
		}
		c.allow("shop", kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "t")
		c.allow("shop", kmsg.ACLOperationRead, kmsg.ACLResourceTypeGroup, "etl")
		limit := func(bytes float64) {
			c.sendAs(1, "n", &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
				Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: new("shop")}},
				Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "consumer_byte_rate", Value: bytes}},
			}}})
			time.Sleep(time.Second)
		}
		member, fetcher := must.Get(c.logIn(3, "shop", "pw")), must.Get(c.logIn(1, "shop", "pw"))
		defer member.Close()
		defer fetcher.Close()
		consume := func() {
			must.Get(member.Request(c.t.Context(), &kmsg.HeartbeatRequest{Group: "etl", MemberID: "m"}))
			req, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
			part.PartitionMaxBytes = 6000
			req.Topics = []kmsg.FetchRequestTopic{{TopicID: c.topicID("t"), Partitions: []kmsg.FetchRequestTopicPartition{part}}}
			for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
				must.Get(fetcher.Request(c.t.Context(), req))
			}
		}
		limit(1 << 20)
		consume()
		c.expectTroubles()
		limit(10 << 10)
		consume()
		c.expectTroubles(findings.Throttled)
		c.contains(c.troublesFor("n", ""), `group "etl" is held back by the quota consumer_byte_rate (10`, `of user "shop" on broker 1`,
			"quire quota set --user shop --consume SIZE")
		c.contains(c.troublesFor("shop", "?group=etl"), `group "etl" is held back by the quota consumer_byte_rate of user`)
		limit(1 << 20)
		c.expectTroubles()
	})
}

func TestStatusHasTheVersionOfEachNodeThatAnswers(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launch(3)
		c.heal()
		c.shows(1, "/metrics", `quire_build_info{version="embedded"} 1`)
		c.stop(3)
		if got := fmt.Sprint(c.status(1).Versions); got != "map[1:embedded 2:embedded]" {
			c.t.Errorf("the versions are %s", got)
		}
	})
}
