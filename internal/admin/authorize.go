package admin

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/routeacl"
)

// seesEverything reports whether a session belongs to a broker, or to an administrator, who could grant itself any permission.
func seesEverything(s acl.Session) bool {
	return s.Has(acl.ClusterAction, acl.Cluster, acl.ClusterName) || s.Has(acl.Alter, acl.Cluster, acl.ClusterName)
}

// authorize returns the permission that a Kafka client lacks for a request, or nil.
func authorize(s acl.Session, r *http.Request) *routeacl.Denial {
	if seesEverything(s) {
		return nil
	}
	return routeacl.Needs(private.AdminKey, r.URL.Path).Check(s, routeacl.Subject{Topic: r.FormValue("topic"), Group: r.FormValue("group")})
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
	mayLackGroup := e.Kind == eventOutOfRange || e.Kind == eventUnreachable // for other kinds, "" is a valid group id
	ofGroup := e.Group != "" || !mayLackGroup
	topic := cmp.Or(e.Topic, e.CauseTopic)
	switch {
	case ofGroup && hidden(r, acl.Group, e.Group):
		return true
	case topic != "":
		return hidden(r, acl.Topic, topic)
	}
	return false
}

var (
	topicWord       = lazy.Regexp(`[\w.-]*[\w-]`)
	partitionSuffix = lazy.Regexp(`-\d+$`)
)

// withoutHiddenTopics masks the names of topics that the caller may not describe. It is for free text from clients,
// such as their reasons to join or leave a group.
func withoutHiddenTopics(r *http.Request, img *metadata.Image, text string) string {
	return topicWord().ReplaceAllStringFunc(text, func(word string) string {
		for _, name := range []string{word, partitionSuffix().ReplaceAllString(word, "")} {
			if img.Topic(name) != nil && hidden(r, acl.Topic, name) {
				return "[hidden]" + strings.TrimPrefix(word, name)
			}
		}
		return word
	})
}
