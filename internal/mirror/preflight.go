package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// preflight fails for each obstacle to a mirror that can be known in advance. It changes nothing in the clusters.
func (l *link) preflight(ctx context.Context, retentionMs *int64) (warnings []string, _ error) {
	source, target, err := l.survey(ctx)
	if err != nil {
		return nil, err
	}
	copies := target.names(private.MirrorState.IsCopy)
	if err := l.checkSource(source, target, copies); err != nil {
		return nil, err
	}
	if err := l.findRole(ctx, source, target); err != nil {
		return nil, err
	}
	copies = slices.DeleteFunc(copies, l.leavesOut)
	u := l.findUncopied(source, target, l.topic)
	missing, obstacles := u.missing, u.obstacles()
	last, err := l.lastRun(ctx)
	if err != nil {
		return nil, err
	}
	if retentionMs != nil {
		l.RetentionMs = *retentionMs
	} else if last.Source == l.source.id { // a forgotten flag must not delete records
		l.RetentionMs = last.Selection.RetentionMs
	}
	idle := l.runsOtherWay(source, target)
	if restarts := last.Source == l.source.id; idle && !restarts { // two mirrors restart in any order
		if err := l.turned().checkRuns(ctx); err != nil {
			return nil, fmt.Errorf("nothing was copied: %w", err)
		}
	}
	switch {
	case idle: // the rights are checked for the topics that it will copy
		copies, missing = slices.DeleteFunc(source.names(func(s private.MirrorState) bool { return s != "" }), l.leavesOut), nil
	case len(copies) > 0 && reflect.DeepEqual(last.Selection, l.Selection):
		missing = nil // what a running mirror would only report must not keep it from starting again
	case len(obstacles) > 0:
		return nil, errors.New("nothing was copied. " + strings.Join(obstacles, " "))
	}
	topics := slices.Concat(copies, missing)
	if warnings, err = l.checkSourceRights(ctx, source, topics); err != nil {
		return nil, l.source.blame(err)
	}
	if err := l.checkTargetRights(ctx, source, topics); err != nil {
		return nil, err
	}
	if !l.NoSecurity {
		if _, _, err := l.acls(ctx); err != nil {
			return nil, err
		}
	}
	warnings = append(warnings, target.warnIfOld()...)
	if l.NoConfigs && l.RetentionMs == 0 {
		warnings = append(warnings, "Without --retention, records expire by the target's defaults, also those that the source keeps.")
	}
	if deleted := slices.DeleteFunc(u.handedOver, target.has); len(deleted) > 0 {
		warnings = append(warnings, "At the start, these topics were left out, because they were deleted after their promotion: "+
			units.Some(deleted)+". quire mirror reserve has them copied again.")
	}
	planned, err := l.planCopies(ctx, source, missing, private.Mirroring)
	if err == nil {
		_, err = l.target.sendCreations(ctx, true, planned...)
	}
	return warnings, err
}

// checkSourceRights also looks for topics and groups that the ACLs would hide.
func (l *link) checkSourceRights(ctx context.Context, source survey, topics []string) (warnings []string, _ error) {
	named := plainNames(l.Topics)
	for name := range source.described {
		if source.Topics[name] == nil && l.topic(name) {
			named = append(named, name)
		}
	}
	if err := l.source.checkTopics(ctx, sorted(topics, named), false); err != nil {
		return nil, err
	}
	v, err := l.source.quick.AnyBroker().View(ctx, trialName)
	if err != nil {
		return nil, err
	}
	if t := v.Topics[trialName]; len(l.Topics) == 0 && t != nil && t.ErrorCode == kerr.TopicAuthorizationFailed.Code {
		if len(topics) == 0 {
			return nil, fmt.Errorf("the client sees no topic, and needs Read and DescribeConfigs on them: %w",
				kerr.TopicAuthorizationFailed)
		}
		warnings = append(warnings, "The client lacks Describe on some topics of the source. Those are not copied.")
	}
	patterns, err := compilePatterns(l.Topics)
	if err != nil {
		return nil, err
	}
	for i, pattern := range patterns {
		if !slices.ContainsFunc(slices.Collect(maps.Keys(source.Topics)), pattern.MatchString) {
			warnings = append(warnings, fmt.Sprintf("No topic matched the regular expression %q at the start.", l.Topics[i]))
		}
	}
	if l.source.denial != nil {
		warnings = append(warnings, "Without Alter on the source cluster, a promotion cannot close its topics, "+
			"erased keys stay in the copies, and a failover can keep a part of a transaction.")
	}
	if source.Topics[metadata.SchemasTopic] != nil && !l.topic(metadata.SchemasTopic) {
		warnings = append(warnings, "The schemas are not copied, so records that name one cannot be decoded. Add --topic _schemas.")
	}
	return warnings, l.checkGroupsVisible(ctx)
}

// checkGroupsVisible fails if the source would leave chosen groups out of its lists.
func (l *link) checkGroupsVisible(ctx context.Context) error {
	groups := plainNames(l.Groups)
	if len(l.Groups) == 0 && !l.NoGroups {
		groups = []string{trialName}
	}
	if len(groups) == 0 {
		return nil
	}
	resp, err := client.AskAny[*kmsg.DescribeGroupsResponse](ctx, l.source.quick.Direct, &kmsg.DescribeGroupsRequest{Groups: groups})
	for i := 0; err == nil && i < len(resp.Groups); i++ {
		what := fmt.Sprintf("group %q", resp.Groups[i].Group)
		if len(l.Groups) == 0 {
			what = "all groups (or choose some with --group, or none with --no-groups)"
		}
		err = denial(resp.Groups[i].ErrorCode, "Describe", what)
	}
	return err
}

func (l *link) checkTargetRights(ctx context.Context, source survey, topics []string) error {
	change := client.ConfigChanges{ValidateOnly: true}
	change.Add(kmsg.ConfigResourceTypeBroker, "", metadata.MirrorPrefix+trialName, nil)
	err := transfer.RequestError(l.target.quick.AnyBroker().AlterConfigs(ctx, change), "the client needs AlterConfigs on the cluster")
	if err := cmp.Or(err, l.target.checkTopics(ctx, topics, true)); err != nil || l.NoGroups {
		return l.target.blame(err)
	}
	groups, err := l.source.groups(ctx, source.Addresses(), topics)
	if client.IsTransient(err) { // a coordinator that is down must not keep the records from being copied
		err = nil
	}
	for i := 0; err == nil && i < len(groups); i++ {
		var resp *kmsg.HeartbeatResponse
		req := &kmsg.HeartbeatRequest{Group: groups[i].Name, MemberID: trialName} // it needs the same right as a commit
		if resp, err = client.AskAny[*kmsg.HeartbeatResponse](ctx, l.target.quick.Direct, req); err == nil {
			err = l.target.blame(denial(resp.ErrorCode, "Read", fmt.Sprintf("group %q", req.Group)))
		}
	}
	return err
}

// denial returns an error if the code says that a right is missing.
func denial(code int16, right, resource string) error {
	if code != kerr.TopicAuthorizationFailed.Code && code != kerr.GroupAuthorizationFailed.Code {
		return nil
	}
	return fmt.Errorf("the client needs %s on %s; quire mirror run --help lists all rights", right, resource)
}

// checkTopics tries requests that change nothing. A broker checks the ACLs first, so the topics need not exist.
func (s *site) checkTopics(ctx context.Context, topics []string, alters bool) error {
	for topics := range slices.Chunk(topics, transfer.ItemsPerRequest) {
		err := s.checkReading(ctx, topics)
		if err == nil && alters {
			err = s.checkAltering(ctx, topics)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *site) checkReading(ctx context.Context, topics []string) error {
	positions := make([]client.FetchPosition, len(topics))
	for i, topic := range topics {
		positions[i] = client.FetchPosition{TopicPartition: client.TopicPartition{Topic: topic, Partition: math.MaxInt32}, LeaderEpoch: -1}
	}
	req := client.UpTo{Request: client.NewFetch(1, 0, positions...), Version: transfer.FetchByNameMax}
	resp, err := client.AskAny[*kmsg.FetchResponse](ctx, s.quick.Direct, req)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, denial(p.ErrorCode, "Read", "topic "+t.Topic))
		}
	}
	unread := s.readConfigs(ctx, topics, func(string, transfer.TopicConfigs) {})
	if unread != nil && s.role == "source" {
		unread = fmt.Errorf("%w (quire mirror run --no-configs uses the target's defaults instead)", unread)
	}
	if !errors.Is(unread, kerr.UnknownTopicOrPartition) {
		err = cmp.Or(err, unread)
	}
	return err
}

func (s *site) checkAltering(ctx context.Context, topics []string) error {
	grow := &kmsg.CreatePartitionsRequest{ValidateOnly: true, TimeoutMillis: int32(quickTimeout.Milliseconds())}
	alter := &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: true}
	for _, topic := range topics {
		grow.Topics = append(grow.Topics, kmsg.CreatePartitionsRequestTopic{Topic: topic, Count: 1})
		alter.Resources = append(alter.Resources,
			kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic})
	}
	grown, growErr := client.AskAny[*kmsg.CreatePartitionsResponse](ctx, s.quick.Direct, grow)
	altered, alterErr := client.AskAny[*kmsg.IncrementalAlterConfigsResponse](ctx, s.quick.Direct, alter)
	err := cmp.Or(growErr, alterErr)
	if err != nil {
		return err
	}
	for _, t := range grown.Topics {
		err = cmp.Or(err, denial(t.ErrorCode, "Alter", "topic "+t.Topic))
	}
	for _, r := range altered.Resources {
		err = cmp.Or(err, denial(r.ErrorCode, "AlterConfigs", "topic "+r.ResourceName))
	}
	return err
}
