package copying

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
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// preflight fails for each obstacle to a mirror that can be known in advance. It changes nothing in the clusters.
func preflight(ctx context.Context, l *mirror.Link, retentionMs *int64) (warnings []string, _ error) {
	source, target, err := l.Survey(ctx)
	if err != nil {
		return nil, err
	}
	copies := target.Names(private.MirrorState.IsCopy)
	if err := l.CheckSource(source, target, copies); err != nil {
		return nil, err
	}
	if err := l.FindRole(ctx, source, target); err != nil {
		return nil, err
	}
	copies = slices.DeleteFunc(copies, l.LeavesOut)
	u := l.FindUncopied(source, target, l.Topic)
	missing, obstacles := u.Missing, u.Obstacles()
	last, err := l.LastRun(ctx)
	if err != nil {
		return nil, err
	}
	if retentionMs != nil {
		l.RetentionMs = *retentionMs
	} else if last.Source == l.Source.ID { // a forgotten flag must not delete records
		l.RetentionMs = last.Selection.RetentionMs
	}
	idle := runsOtherWay(l, source, target)
	if restarts := last.Source == l.Source.ID; idle && !restarts { // two mirrors restart in any order
		if err := checkRuns(ctx, l.Turned()); err != nil {
			return nil, fmt.Errorf("nothing was copied: %w", err)
		}
	}
	switch {
	case idle: // the rights are checked for the topics that it will copy
		copies, missing = slices.DeleteFunc(source.Names(func(s private.MirrorState) bool { return s != "" }), l.LeavesOut), nil
	case len(copies) > 0 && reflect.DeepEqual(last.Selection, l.Selection):
		missing = nil // what a running mirror would only report must not keep it from starting again
	case len(obstacles) > 0:
		return nil, errors.New("nothing was copied. " + strings.Join(obstacles, " "))
	}
	topics := slices.Concat(copies, missing)
	if warnings, err = checkSourceRights(ctx, l, source, topics); err != nil {
		return nil, l.Source.Blame(err)
	}
	if err := CheckTargetRights(ctx, l, source, topics); err != nil {
		return nil, err
	}
	if !l.NoSecurity {
		if _, _, err := l.ACLs(ctx); err != nil {
			return nil, err
		}
	}
	if l.NoConfigs && l.RetentionMs == 0 {
		warnings = append(warnings, "Without --retention, records expire by the target's defaults, also those that the source keeps.")
	}
	if deleted := slices.DeleteFunc(u.HandedOver, target.Has); len(deleted) > 0 {
		warnings = append(warnings, "At the start, these topics were left out, because they were deleted after their promotion: "+
			units.Some(deleted)+". quire mirror reserve has them copied again.")
	}
	planned, err := planCopies(ctx, l, source, missing, private.Mirroring)
	if err == nil {
		_, err = l.Target.SendCreations(ctx, true, planned...)
	}
	return warnings, err
}

// checkSourceRights also looks for topics and groups that the ACLs would hide.
func checkSourceRights(ctx context.Context, l *mirror.Link, source mirror.Survey, topics []string) (warnings []string, _ error) {
	named := mirror.PlainNames(l.Topics)
	for name := range source.Described {
		if source.Topics[name] == nil && l.Topic(name) {
			named = append(named, name)
		}
	}
	if err := CheckTopics(ctx, l.Source, mirror.Sorted(topics, named), false); err != nil {
		return nil, err
	}
	v, err := l.Source.Quick.AnyBroker().View(ctx, trialName)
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
	patterns, err := mirror.CompilePatterns(l.Topics)
	if err != nil {
		return nil, err
	}
	for i, pattern := range patterns {
		if !slices.ContainsFunc(slices.Collect(maps.Keys(source.Topics)), pattern.MatchString) {
			warnings = append(warnings, fmt.Sprintf("No topic matched the regular expression %q at the start.", l.Topics[i]))
		}
	}
	if l.Source.Denial != nil {
		warnings = append(warnings, "Without Alter on the source cluster, a promotion cannot close its topics, "+
			"erased keys stay in the copies, and a failover can keep a part of a transaction.")
	}
	if source.Topics[metadata.SchemasTopic] != nil && !l.Topic(metadata.SchemasTopic) {
		warnings = append(warnings, "The schemas are not copied, so records that name one cannot be decoded. Add --topic _schemas.")
	}
	return warnings, CheckGroupsVisible(ctx, l)
}

// CheckGroupsVisible fails if the source would leave chosen groups out of its lists.
func CheckGroupsVisible(ctx context.Context, l *mirror.Link) error {
	groups := mirror.PlainNames(l.Groups)
	if len(l.Groups) == 0 && !l.NoGroups {
		groups = []string{trialName}
	}
	if len(groups) == 0 {
		return nil
	}
	resp, err := client.AskAny[*kmsg.DescribeGroupsResponse](ctx, l.Source.Quick.Direct, &kmsg.DescribeGroupsRequest{Groups: groups})
	for i := 0; err == nil && i < len(resp.Groups); i++ {
		what := fmt.Sprintf("group %q", resp.Groups[i].Group)
		if len(l.Groups) == 0 {
			what = "all groups (or choose some with --group, or none with --no-groups)"
		}
		err = denial(resp.Groups[i].ErrorCode, "Describe", what)
	}
	return err
}

func CheckTargetRights(ctx context.Context, l *mirror.Link, source mirror.Survey, topics []string) error {
	change := client.ConfigChanges{ValidateOnly: true}
	change.Add(kmsg.ConfigResourceTypeBroker, "", metadata.MirrorPrefix+trialName, nil)
	err := transfer.RequestError(l.Target.Quick.AnyBroker().AlterConfigs(ctx, change), "the client needs AlterConfigs on the cluster")
	if err := cmp.Or(err, CheckTopics(ctx, l.Target, topics, true)); err != nil || l.NoGroups {
		return l.Target.Blame(err)
	}
	groups, err := l.Source.Groups(ctx, source.Addresses(), topics)
	if client.IsTransient(err) { // a coordinator that is down must not keep the records from being copied
		err = nil
	}
	for i := 0; err == nil && i < len(groups); i++ {
		var resp *kmsg.HeartbeatResponse
		req := &kmsg.HeartbeatRequest{Group: groups[i].Name, MemberID: trialName} // it needs the same right as a commit
		if resp, err = client.AskAny[*kmsg.HeartbeatResponse](ctx, l.Target.Quick.Direct, req); err == nil {
			err = l.Target.Blame(denial(resp.ErrorCode, "Read", fmt.Sprintf("group %q", req.Group)))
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

// CheckTopics tries requests that change nothing. A broker checks the ACLs first, so the topics need not exist.
func CheckTopics(ctx context.Context, s *mirror.Site, topics []string, alters bool) error {
	for topics := range slices.Chunk(topics, transfer.ItemsPerRequest) {
		err := checkReading(ctx, s, topics)
		if err == nil && alters {
			err = checkAltering(ctx, s, topics)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func checkReading(ctx context.Context, s *mirror.Site, topics []string) error {
	positions := make([]client.FetchPosition, len(topics))
	for i, topic := range topics {
		positions[i] = client.FetchPosition{TopicPartition: client.TopicPartition{Topic: topic, Partition: math.MaxInt32}, LeaderEpoch: -1}
	}
	req := client.UpTo{Request: client.NewFetch(1, 0, positions...), Version: transfer.FetchByNameMax}
	resp, err := client.AskAny[*kmsg.FetchResponse](ctx, s.Quick.Direct, req)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, denial(p.ErrorCode, "Read", "topic "+t.Topic))
		}
	}
	unread := s.ReadChosenConfigs(ctx, topics, func(string, transfer.TopicConfigs) {})
	if unread != nil && s.Side == "source" {
		unread = fmt.Errorf("%w (quire mirror run --no-configs uses the target's defaults instead)", unread)
	}
	if !errors.Is(unread, kerr.UnknownTopicOrPartition) {
		err = cmp.Or(err, unread)
	}
	return err
}

func checkAltering(ctx context.Context, s *mirror.Site, topics []string) error {
	grow := &kmsg.CreatePartitionsRequest{ValidateOnly: true, TimeoutMillis: int32(mirror.QuickTimeout.Milliseconds())}
	alter := &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: true}
	for _, topic := range topics {
		grow.Topics = append(grow.Topics, kmsg.CreatePartitionsRequestTopic{Topic: topic, Count: 1})
		alter.Resources = append(alter.Resources,
			kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic})
	}
	grown, growErr := client.AskAny[*kmsg.CreatePartitionsResponse](ctx, s.Quick.Direct, grow)
	altered, alterErr := client.AskAny[*kmsg.IncrementalAlterConfigsResponse](ctx, s.Quick.Direct, alter)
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
