package quiretest_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// askRegistry registers a primitive Avro type, or sends a GET if there is none. It expects a text in the status and the body.
func askRegistry(t *testing.T, client *http.Client, url, avroType, want string) {
	t.Helper()
	request := must.Get(http.NewRequest(http.MethodGet, url, nil))
	if avroType != "" {
		request = must.Get(http.NewRequest(http.MethodPost, url, strings.NewReader(`{"schema":"\"`+avroType+`\""}`)))
		request.Header.Set("Content-Type", "application/json")
	}
	response, err := client.Do(request)
	must.Succeed(t, err)
	got := fmt.Sprint(response.StatusCode, " ", string(must.Get(io.ReadAll(response.Body))))
	must.Succeed(t, response.Body.Close())
	if !strings.Contains(got, want) {
		t.Errorf("%s: got %s, want %s", url, got, want)
	}
}

func TestANodeHasASchemaRegistry(t *testing.T) {
	askRegistry(t, http.DefaultClient, quiretest.Start(t).SchemaRegistryURL()+"/subjects/a/versions", "int", `"id":1`)
	off := quiretest.With("schema.registry.listener", "")
	url, urls := quiretest.Start(t, off).SchemaRegistryURL(), quiretest.StartCluster(t, 1, off).SchemaRegistryURLs()
	if url != "" || urls != nil {
		t.Errorf("a registry that is off is at %q and %q", url, urls)
	}
}

func TestSchemasOutliveKillsAndDeleteData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := quiretest.StartCluster(t, 3, quiretest.OnNetwork(quiretest.NewNetwork()))
		urls, client := c.SchemaRegistryURLs(), c.SchemaRegistryHTTPClient("")
		kafka := must.Get(kgo.NewClient(c.ClientOptions("")...))
		defer kafka.Close()
		admin := kadm.NewClient(kafka)
		askRegistry(t, client, urls[0]+"/subjects", "", "200 []")
		if topics := must.Get(admin.ListTopicsWithInternal(t.Context())); len(topics) > 0 {
			t.Errorf("before the first schema, there are the topics %v", topics.Names())
		}
		askRegistry(t, client, urls[0]+"/subjects/a/versions", "int", `"id":1`)
		c.Kill(2)
		if got := c.SchemaRegistryURLs(); len(got) != 3 || !slices.Equal(got, urls) {
			t.Errorf("the URLs changed from %v to %v", urls, got)
		}
		c.Reset()
		c.DeleteData()
		askRegistry(t, client, urls[1]+"/subjects/b/versions", "long", `"id":2`)

		must.Get(admin.DeleteTopic(t.Context(), "_schemas"))
		c.DeleteData() // waits until every node knows
		askRegistry(t, client, urls[2]+"/subjects/c/versions", "string", `"id":1`)
	})
}

func TestSchemaRegistryFollowsTheKafkaListeners(t *testing.T) {
	mayWrite := func(user string) quiretest.Option {
		return quiretest.WithACLs(quiretest.ACL{User: user, Operations: []string{"producer"}, Topic: "orders"})
	}
	for name, options := range map[string][]quiretest.Option{
		"users":     {quiretest.WithTLS(), quiretest.WithUser("app", "a:b"), mayWrite("app")},
		"anonymous": {mayWrite("ANONYMOUS")},
	} {
		t.Run(name, func(t *testing.T) {
			c := quiretest.StartCluster(t, 1, append(options, quiretest.WithContainerHost("localhost"))...)
			url, client := c.SchemaRegistryURLs()[0], c.SchemaRegistryHTTPClient("")
			if strings.HasPrefix(url, "https:") != (c.TLSConfig() != nil) {
				t.Errorf("the URL is %s", url)
			}
			askRegistry(t, client, url+"/subjects/orders-value/versions", "int", `"id":1`)
			askRegistry(t, client, url+"/subjects/prices-value/versions", "int", "403 ")
			askRegistry(t, client, c.ContainerSchemaRegistryURLs()[0]+"/subjects", "", `["orders-value"]`)
			withoutLogin := &http.Client{Transport: &http.Transport{TLSClientConfig: c.TLSConfig(), DisableKeepAlives: true}}
			askRegistry(t, withoutLogin, url+"/subjects", "", "401 ")
		})
	}
}
