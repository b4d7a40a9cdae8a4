package admin

import (
	"cmp"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"github.com/quire-log/quire/internal/coordinator/group"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
)

// seesEverything reports whether a session is a broker's, or an administrator's who could grant itself any permission.
func seesEverything(s acl.Session) bool {
	return s.Has(acl.ClusterAction, acl.Cluster, acl.ClusterName) || s.Has(acl.Alter, acl.Cluster, acl.ClusterName)
}

// missingPermission returns what a Kafka client lacks to query a route, or "".
func missingPermission(s acl.Session, r *http.Request) string {
	if seesEverything(s) {
		return ""
	}
	op, resource, name := acl.Alter, acl.Cluster, acl.ClusterName
	switch r.URL.Path {
	case "/explain/retention", "/explain/compaction", "/explain/leader", "/explain/config", "/events":
		if topic := r.FormValue("topic"); topic != "" {
			op, resource, name = acl.DescribeConfigs, acl.Topic, topic
			if !s.Has(acl.Describe, resource, name) {
				op = acl.Describe
			}
		}
	case "/groups/lag", "/groups/events":
		if op, resource, name = acl.Describe, acl.Group, r.FormValue("group"); name == "" {
			return "" // they leave out what the client may not describe
		}
	case "/explain/acl", "/controllers", "/cluster", "/elections": // with that right, DescribeLogDirs names all topics too
		op = acl.Describe
	case "/cluster/power-cut": // it leaves out the topics whose configs the client may not read
		op = acl.DescribeConfigs
	}
	if s.Allowed(op, resource, name) {
		return ""
	}
	return fmt.Sprintf("%q needs %v on %v %q", s.Principal, op, resource, name)
}

// hidden reports whether the rows about a group or a topic must be left out of a response.
func hidden(r *http.Request, resource acl.ResourceType, name string) bool {
	s := acl.FromContext(r.Context())
	return !seesEverything(s) && !s.Has(acl.Describe, resource, name)
}

func hiddenLag(r *http.Request, l GroupLag) bool {
	return hidden(r, acl.Group, l.Group) || hidden(r, acl.Topic, l.Topic)
}

func hiddenEvent(r *http.Request, e GroupEvent) bool {
	mayLackGroup := e.Kind == eventOutOfRange || e.Kind == eventUnreachable // for other kinds, the empty id is a valid group
	ofGroup := e.Group != "" || !mayLackGroup
	topic := cmp.Or(e.Topic, e.CauseTopic)
	switch {
	case ofGroup && hidden(r, acl.Group, e.Group):
		return true
	case topic != "":
		return hidden(r, acl.Topic, topic)
	case e.Kind == group.EventBeyondEnd: // from a broker of an older release, which does not say the topic
		return !seesEverything(acl.FromContext(r.Context()))
	}
	return false
}

var (
	topicWord       = regexp.MustCompile(`[\w.-]*[\w-]`)
	partitionSuffix = regexp.MustCompile(`-\d+$`)
)

// withoutHiddenTopics is for text in which clients name topics, such as their reasons to join or leave a group.
func withoutHiddenTopics(r *http.Request, img *metadata.Image, text string) string {
	return topicWord.ReplaceAllStringFunc(text, func(word string) string {
		for _, name := range []string{word, partitionSuffix.ReplaceAllString(word, "")} {
			if img.Topic(name) != nil && hidden(r, acl.Topic, name) {
				return "[hidden]" + strings.TrimPrefix(word, name)
			}
		}
		return word
	})
}
