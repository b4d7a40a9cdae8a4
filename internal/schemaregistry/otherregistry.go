package schemaregistry

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/scatter"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/private"
)

// registryProtocol is the protocol type of the groups in which Confluent's registry and Karapace elect their writer.
const registryProtocol = "sr"

// checkOtherRegistries fails unless every group coordinator says that no registry has members. keeps I7
func (r *Registry) checkOtherRegistries(ctx context.Context) error {
	t := r.options.Image.Load().Topic(coordinator.OffsetsTopic)
	if t == nil {
		return nil
	}
	coordinators := map[int32]bool{}
	for i, p := range t.Partitions {
		if p.Leader < 0 {
			return fmt.Errorf("it is unknown whether another registry writes to it, because %s-%d has no leader", t.Name, i)
		}
		coordinators[p.Leader] = true
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	ask := func(broker int32) (string, error) { return r.registryGroupOn(ctx, broker) }
	for _, answer := range scatter.Ask(slices.Sorted(maps.Keys(coordinators)), brokersAtOnce, ask).Gather() {
		if answer.Err != nil {
			return fmt.Errorf("it is unknown whether another registry writes to it, because broker %d does not list its groups: %w",
				answer.From, answer.Err)
		}
		if answer.Value != "" {
			return errorf(codeNotPermitted, "Another schema registry is running: its group %q has members. "+
				"Two registries must not write to the topic %s, so send the change to that one, or stop it", answer.Value, Topic)
		}
	}
	return nil
}

// registryGroupOn returns the id of a registry's group that has members, or "".
func (r *Registry) registryGroupOn(ctx context.Context, broker int32) (string, error) {
	req := kmsg.NewPtrListGroupsRequest()
	req.UnknownTags.Set(private.AllGroupsTag, []byte{1})
	req.UnknownTags.Set(private.ProtocolTypeTag, []byte(registryProtocol))
	var resp kmsg.Response
	var err error
	if broker == r.options.NodeID {
		resp, err = r.options.Local().Request(ctx, req)
	} else {
		resp, err = r.options.Brokers.Request(ctx, broker, req)
	}
	if err != nil {
		return "", err
	}
	listed := resp.(*kmsg.ListGroupsResponse)
	for _, g := range listed.Groups {
		if g.ProtocolType == registryProtocol && g.GroupState != "Empty" && g.GroupState != "Dead" {
			return g.Group, nil
		}
	}
	return "", kerr.ErrorForCode(listed.ErrorCode)
}
