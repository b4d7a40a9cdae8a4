package repartition

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/transfer"
)

// copyACLs gives the target the ACLs of the source. Each run does so before it copies, until the target is in use.
func (j *job) copyACLs(ctx context.Context) error {
	if j.NoACLs || j.state.Finished {
		return nil
	}
	var added []client.ACL
	err := j.retry(ctx, "copying the ACLs of topic "+j.Source, func(ctx context.Context) error {
		rules, err := client.Once(j.client).DescribeACLs(ctx, nil)
		if errors.Is(err, kerr.SecurityDisabled) {
			return nil
		}
		if added = transfer.ACLsForCopy(rules, rules, j.Source, j.Target); err != nil || len(added) == 0 {
			return err
		}
		return client.Once(j.client).CreateACLs(ctx, added)
	})
	if client.IsDenied(err) {
		return fmt.Errorf("the ACLs of %s cannot be given to %s without Describe and Alter on the cluster. "+
			"Have an administrator give it those ACLs, and add --no-acls", j.Source, j.Target)
	}
	if err == nil && len(added) > 0 {
		j.say("Gave %s %s of %s.", j.Target, count(int64(len(added)), "ACL"), j.Source)
	}
	return err
}
