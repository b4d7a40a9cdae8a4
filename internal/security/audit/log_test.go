package audit

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/acl"
)

func lineOf(t *testing.T, req kmsg.Request, resp kmsg.Response) string {
	var out strings.Builder
	l, err := Open("", slog.New(slog.NewTextHandler(&out, nil)))
	if err != nil {
		t.Fatal(err)
	}
	l.Change(acl.Session{}, req, resp)
	return out.String()
}

// creation returns a CreateTopics request and its response, with one topic for each error code.
func creation(prefix string, codes ...int16) (*kmsg.CreateTopicsRequest, *kmsg.CreateTopicsResponse) {
	req, resp := &kmsg.CreateTopicsRequest{}, &kmsg.CreateTopicsResponse{}
	for i, code := range codes {
		name := fmt.Sprint(prefix, i)
		req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{Topic: name})
		resp.Topics = append(resp.Topics, kmsg.CreateTopicsResponseTopic{Topic: name, ErrorCode: code})
	}
	return req, resp
}

func TestLargeChangesNameEveryChangedResource(t *testing.T) {
	req, resp := creation("topic-", append(slices.Repeat([]int16{kerr.TopicAlreadyExists.Code}, 1000), 0)...)
	if line := lineOf(t, req, resp); !strings.Contains(line, "topic-1000") || strings.Contains(line, "topic-999") {
		t.Error("a long line must leave out failures, not the created topic")
	}
	acls := &kmsg.CreateACLsRequest{Creations: make([]kmsg.CreateACLsRequestCreation, 200)}
	acls.Creations[199].Principal = "User:last"
	if !strings.Contains(lineOf(t, acls, &kmsg.CreateACLsResponse{Results: make([]kmsg.CreateACLsResponseResult, 200)}), "User:last") {
		t.Error("the last of 200 ACLs is not recorded")
	}
}

func TestEventNamesTheOutcome(t *testing.T) {
	denied, timedOut := kerr.TopicAuthorizationFailed.Code, kerr.RequestTimedOut.Code
	check := func(event string, req kmsg.Request, resp kmsg.Response) {
		t.Helper()
		if line := lineOf(t, req, resp); !strings.Contains(line, "event="+event+" ") || len(line) > 4096 {
			t.Errorf("want a short %s, got %d bytes: %.100s", event, len(line), line)
		}
	}
	for event, code := range map[string]int16{"change-failed": denied, "change-unknown": timedOut, "change-validated": 0} {
		req, resp := creation(strings.Repeat("x", 200), slices.Repeat([]int16{code}, 100)...)
		req.ValidateOnly = code == 0
		check(event, req, resp)
	}
	check("change-failed", &kmsg.OffsetDeleteRequest{}, &kmsg.OffsetDeleteResponse{Topics: []kmsg.OffsetDeleteResponseTopic{
		{Partitions: []kmsg.OffsetDeleteResponseTopicPartition{{ErrorCode: denied}}},
	}})
	check("change", &kmsg.DeleteRecordsRequest{}, &kmsg.DeleteRecordsResponse{Topics: []kmsg.DeleteRecordsResponseTopic{
		{Partitions: []kmsg.DeleteRecordsResponseTopicPartition{{ErrorCode: timedOut}}},
	}})
	check("change", &kmsg.UnregisterBrokerRequest{}, &kmsg.UnregisterBrokerResponse{})
}
