package webconsole_test

import (
	"context"
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/quire-log/quire"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/wire/peer"
	"github.com/quire-log/quire/quiretest"
)

var providerKey = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))

// memberOf begins the name of a test's user who logs in with a token. The rest of the name lists its groups, with commas.
const memberOf = "member of "

// unknownGroups stands for the groups of a token that lacks the claim.
const unknownGroups = "?"

// takingTokens adds OAuth with groups to the logins of a node.
func takingTokens(t *testing.T) quiretest.Option {
	keys := filepath.Join(t.TempDir(), "keys.json")
	set := jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: providerKey.Public()}}}
	must.Succeed(t, os.WriteFile(keys, must.Get(json.Marshal(set)), 0o600))
	return func(o *quire.Options) {
		o.Properties["sasl.enabled.mechanisms"] = "PLAIN,OAUTHBEARER"
		o.Properties["sasl.oauthbearer.jwks.endpoint.url"] = "file:///" + strings.TrimPrefix(filepath.ToSlash(keys), "/")
		o.Properties["sasl.oauthbearer.expected.issuer"] = "provider"
		o.Properties["sasl.oauthbearer.groups.claim.name"] = "realm_access.roles"
	}
}

func sign(claims map[string]any) string {
	signer := must.Get(jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: providerKey}, nil))
	return must.Get(jwt.Signed(signer).Claims(claims).Serialize())
}

// tokenOf returns a token of the user ann.
func tokenOf(groups string) string {
	claims := claimsOf("ann")
	if groups != unknownGroups {
		claims["realm_access"] = map[string]any{"roles": append(strings.Split(groups, ","), "staff")}
	}
	return sign(claims)
}

func claimsOf(account string) map[string]any {
	return map[string]any{"iss": "provider", "sub": account, "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()}
}

func loginOf(user string) sasl.Mechanism {
	if groups, isMember := strings.CutPrefix(user, memberOf); isMember {
		return oauth.Auth{Token: tokenOf(groups)}.AsMechanism()
	}
	return plain.Auth{User: user, Pass: "pw"}.AsMechanism()
}

// startTeam starts three nodes, and returns their consoles. The group ops may do everything with topics, but interns may not create
// or write them.
func startTeam(t *testing.T) (*quiretest.Cluster, []console) {
	cluster := quiretest.StartCluster(t, 3, quiretest.WithUser("root", "pw"), takingTokens(t),
		quiretest.With("console.listener", "127.0.0.1:0"), quiretest.With("delegation.token.secret.key", "secret"),
		quiretest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		quiretest.With("super.users", "User:root"))
	root := console{t: t, url: cluster.ConsoleURL()}.as("root", "pw")
	const allTopics = `"resources":[{"type":"topic","name":"*"}]`
	root.want(`POST /acls {"principal":"Group:interns","deny":true,"operations":["Create","Write"],`+allTopics+`}`, 200, "{}")
	root.want(`POST /acls {"principal":"Group:ops","operations":["All"],`+allTopics+`}`, 200, "{}")
	var described struct {
		Brokers []struct{ Usage struct{ Console string } }
	}
	root.get("/cluster", &described)
	var consoles []console
	for _, b := range described.Brokers {
		c := console{t: t, url: b.Usage.Console}
		c.as("root", "pw").await("GET /acls", 200, "Group:ops")
		consoles = append(consoles, c)
	}
	if len(consoles) != 3 {
		t.Fatalf("the cluster is %+v", described)
	}
	return cluster, consoles
}

func sendTo(ctx context.Context, t *testing.T, address, user string, req kmsg.Request) kmsg.Response {
	resp, err := kafka(t, address, kgo.SASL(loginOf(user))).SeedBrokers()[0].Request(ctx, req)
	must.Succeed(t, err)
	return resp
}

func TestATeamAtEveryNode(t *testing.T) {
	cluster, consoles := startTeam(t)
	const member, intern, stranger = memberOf + "ops", memberOf + "ops,interns", memberOf + "other"

	t.Run("Kafka requests that go to the controller", func(t *testing.T) {
		for i, address := range cluster.Addrs() {
			denied := kerr.TopicAuthorizationFailed
			for user, want := range map[string]error{member: nil, intern: denied, stranger: denied} {
				req := kmsg.NewPtrCreateTopicsRequest()
				req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: fmt.Sprint("t", i), NumPartitions: 1, ReplicationFactor: 1}}
				resp := sendTo(t.Context(), t, address, user, req).(*kmsg.CreateTopicsResponse)
				if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); !errors.Is(err, want) {
					t.Errorf("%s at %s: got %v, want %v", user, address, err, want)
				}
			}
		}
	})

	t.Run("console requests that go to a leader", func(t *testing.T) {
		const produce = `POST /topics/orders/partitions/0/records {"value":"dg=="}`
		cluster.CreateTopic("orders", 1)
		for _, c := range consoles {
			c.t = t
			c.as(member, "").await(produce, 200, "")
			c.as(intern, "").want(produce, 403, "")
			c.as(stranger, "").want(produce, 403, "")
		}
	})

	t.Run("a redrive and the table of clients", func(t *testing.T) {
		cluster.CreateTopic("jobs", 1)
		cluster.CreateTopic("dlq.jobs", 1)
		root, producer := consoles[0].as("root", "pw"), kafka(t, cluster.Addr(1), kgo.SASL(loginOf("root")))
		root.t = t
		root.want(`POST /acls {"principal":"Group:ops","operations":["Read"],"resources":[{"type":"group","name":"*"}]}`, 200, "{}")
		const theCluster = `"resources":[{"type":"cluster","name":"kafka-cluster"}]`
		root.want(`POST /acls {"principal":"Group:staff","operations":["Describe"],`+theCluster+`}`, 200, "{}")
		letter := &kgo.Record{Topic: "dlq.jobs"}
		for name, value := range map[string]string{"group": "w", "topic": "jobs", "partition": "0", "offset": "0"} {
			letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: "__dlq.errors." + name, Value: []byte(value)})
		}
		must.Succeed(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "jobs"}, letter).FirstErr())
		commit(t, producer, "audit", "jobs", 1)
		nameDeadLetterTopic(t, producer, "w", "dlq.jobs")
		const send = `POST /groups/w/redrive {"ends":{"0":1}}`
		for _, c := range consoles {
			c.t = t
			c.as(member, "").await("GET /groups/w/redrive", 200, `"records":{"jobs":1}`)
			c.as(intern, "").want(send, 403, "Write on topic jobs")
			c.as(stranger, "").want(send, 403, "")
			c.as(member, "").want("GET /clients?topic=jobs&user=root", 200, `"total":1`)
			c.as(stranger, "").want("GET /clients?topic=jobs", 200, `"total":0`)
		}
		root.as(member, "").want(send, 200, `"sent":1`)
	})

	t.Run("changes of the schema registry", func(t *testing.T) {
		for i, url := range cluster.SchemaRegistryURLs() {
			for groups, want := range map[string]int{"ops": 200, "ops,interns": 403, "other": 403} {
				path, schema := fmt.Sprintf("%s/subjects/t%d-value/versions", url, i), strings.NewReader(`{"schema":"\"int\""}`)
				req := must.Get(http.NewRequestWithContext(t.Context(), http.MethodPost, path, schema))
				req.Header.Set("Authorization", "Bearer "+tokenOf(groups))
				resp := must.Get(http.DefaultClient.Do(req))
				must.Succeed(t, resp.Body.Close())
				if resp.StatusCode != want {
					t.Errorf("%s at %s: got %d, want %d", groups, url, resp.StatusCode, want)
				}
			}
		}
	})

	t.Run("a delegation token would shed the groups", func(t *testing.T) {
		for user, want := range map[string]error{intern: kerr.DelegationTokenRequestNotAllowed, "root": nil} {
			resp := sendTo(t.Context(), t, cluster.Addr(1), user, kmsg.NewPtrCreateDelegationTokenRequest())
			if err := kerr.ErrorForCode(resp.(*kmsg.CreateDelegationTokenResponse).ErrorCode); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", user, err, want)
			}
		}
	})

	t.Run("unknown groups escape no denial", func(t *testing.T) {
		root := consoles[0].as("root", "pw")
		root.t = t
		cluster.CreateTopic("open", 1)
		root.want(`POST /acls {"principal":"User:*","operations":["All"],"resources":[{"type":"topic","name":"open"}]}`, 200, "{}")
		const produce = `POST /topics/open/partitions/0/records {"value":"dg=="}`
		for _, c := range consoles {
			c.t = t
			c.as(stranger, "").await(produce, 200, "")
			c.as(memberOf+unknownGroups, "").want("GET /topics/open", 200, "")
			c.as(memberOf+unknownGroups, "").want(produce, 403, "")
		}
		creations := map[string]error{stranger: kerr.TopicAlreadyExists, memberOf + unknownGroups: kerr.TopicAuthorizationFailed}
		for _, address := range cluster.Addrs() {
			for user, want := range creations {
				req := kmsg.NewPtrCreateTopicsRequest()
				req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "open", NumPartitions: 1, ReplicationFactor: 1}}
				resp := sendTo(t.Context(), t, address, user, req).(*kmsg.CreateTopicsResponse)
				if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); !errors.Is(err, want) {
					t.Errorf("%s at %s: got %v, want %v", user, address, err, want)
				}
			}
		}
	})

	t.Run("a session by password", func(t *testing.T) {
		resp, _ := consoles[0].send(`POST /session {"user":"root","password":"pw"}`)
		cookie := resp.Cookies()[0].Name + "=" + resp.Cookies()[0].Value
		for _, c := range consoles {
			c.t = t
			c.with("Cookie", cookie).want("GET /acls", 200, "")
			c.with("Cookie", cookie+"x").want("GET /acls", 401, "")
		}
		consoles[1].with("Cookie", cookie).want("DELETE /session", 200, "")
		for _, c := range consoles {
			c.t = t
			c.with("Cookie", cookie).want("GET /acls", 401, "")
		}
	})
}

func TestWhatMatchesNobodyIsReported(t *testing.T) {
	_, c := start(t, secured)
	root := c.as("root", "pw")
	root.want(`POST /acls {"principal":"Group:ops","consumer":true,"resources":[{"type":"topic","name":"t"}]}`, 200, "match nobody")
	root.want("GET /acls", 200, "match nobody")
	root.await("GET /findings", 200, "no broker reads groups")
}

const createAnn = `POST /users {"name":"ann","password":"a-long-password"}`

func TestATokenGivesNobodyTheNameOfALocalUser(t *testing.T) {
	n, c := start(t, secured, takingTokens(t), quiretest.With("super.users", "User:root;User:operator;User:chosen"),
		quiretest.With("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,OAUTHBEARER"),
		quiretest.With("sasl.oauthbearer.allowed.local.users", "User:chosen"))
	logIn := func(account string) (*peer.Conn, error) {
		return (&peer.Dialer{SASL: oauth.Auth{Token: sign(claimsOf(account))}.AsMechanism()}).Connect(t.Context(), n.Addr())
	}
	earlier := must.Get(logIn("ann"))
	defer earlier.Close()
	c.as("root", "pw").want(createAnn, 200, "")
	for account, status := range map[string]int{"ann": 401, "bob": 401, "operator": 401, "ANONYMOUS": 401, "chosen": 200, "eve": 200} {
		c.with("Authorization", "Bearer "+sign(claimsOf(account))).want("GET /topics", status, "")
		conn, err := logIn(account)
		if err == nil {
			conn.Close()
		}
		if (err == nil) != (status == http.StatusOK) {
			t.Errorf("%s at the Kafka listener: %v", account, err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for err := error(nil); err == nil; {
		_, err = kmsg.NewPtrMetadataRequest().RequestWith(ctx, earlier)
	}
	if ctx.Err() != nil {
		t.Error("the account's connection has stayed open with the name of the new user")
	}
}
