package copying

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/private"
)

// readACLs returns the ACLs of both clusters. If a Deny keeps somebody from reading a copy's source, and is not copied because it covers
// a topic that is open or not chosen, the source counts as having a Deny of Read on that copy's name. keeps I17
func readACLs(ctx context.Context, l *mirror.Link) (r mirror.Rights[client.ACL], warnings []string, err error) {
	if r, warnings, err = l.ACLs(ctx); err != nil {
		return r, warnings, err
	}
	var absent []client.ACL
	for rule := range r.Source {
		isDeny := rule.Type == kmsg.ACLResourceTypeTopic && rule.Permission == kmsg.ACLPermissionTypeDeny
		if isDeny && isOfReading(rule) && r.Target[rule] == "" {
			absent = append(absent, rule)
		}
	}
	if len(absent) == 0 {
		return r, warnings, nil
	}
	source, target, err := l.Survey(ctx)
	if err != nil {
		return r, warnings, err
	}
	r.Implied = map[client.ACL]bool{}
	handedOver := target.HandedOver(l.Source.ID)
	names := mirror.Sorted(target.Names(private.MirrorState.IsCopy), handedOver, slices.Collect(maps.Keys(source.Topics)))
	names = slices.DeleteFunc(names, func(name string) bool { return !l.Topic(name) || l.FollowsTarget(source.MirrorOf(name)) })
	for _, rule := range absent {
		if !covers(rule.ACLPattern, handedOver) && concerns(l.Selector, rule.ACLPattern, names) {
			continue // it is copied as it is
		}
		for _, name := range names {
			hasLetters := func(o private.Original) bool { return o.DeadLetters && rule.CoversTopic(o.Name) }
			if !rule.CoversTopic(name) && !slices.ContainsFunc(source.Described[name].Originals, hasLetters) {
				continue
			}
			narrow := rule
			narrow.Name, narrow.Pattern, narrow.Operation = name, kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLOperationRead
			if r.Source[narrow] == "" { // addACLs leaves out those of open topics
				r.Source[narrow], r.Implied[narrow] = mirror.ACLVersion, true
			}
		}
	}
	return r, warnings, nil
}

func isOfReading(rule client.ACL) bool {
	return rule.Operation == kmsg.ACLOperationRead || rule.Operation == kmsg.ACLOperationAll
}
