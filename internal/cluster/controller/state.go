package controller

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
)

// Commands start and cancel their work by changing the state configs that metadata/state.go lists. This file has the rules for those
// requests. The controller's own writes do not pass through them.

// checkStateChange requires Alter on the cluster for a change of a state config. A reassignment needs that permission too, and
// AlterConfigs does not imply it.
func checkStateChange(session acl.Session, ch *configChange) error {
	if ch.resource != metadata.BrokerResource || ch.whole {
		return nil
	}
	for _, op := range ch.ops {
		switch {
		case !metadata.IsState(op.key):
		case strings.HasPrefix(op.key, metadata.ErasePrefix):
			return refuse(kerr.InvalidRequest, op.key+" belongs to an erase request. Use quire erase to add or remove one.")
		case ch.name != "" && op.value != nil:
			return refuse(kerr.InvalidRequest, op.key+" can be set only for the whole cluster.")
		case !session.Allowed(acl.Alter, acl.Cluster, acl.ClusterName):
			return refuse(kerr.ClusterAuthorizationFailed,
				fmt.Sprintf("%s needs Alter on the cluster to change %s.", session.Principal, op.key))
		}
	}
	return nil
}

// checkOwnedState refuses a request that changes what only the controller or a recovery may write. keeps I10
func checkOwnedState(before, after map[string]string) error {
	if after[metadata.MovesKey] != before[metadata.MovesKey] {
		return refuse(kerr.InvalidRequest,
			metadata.MovesKey+" is written only by the controller. To end its moves, cancel their operation.")
	}
	if recovery, set := after[metadata.RecoveryKey]; set && recovery != before[metadata.RecoveryKey] {
		return refuse(kerr.InvalidRequest, metadata.RecoveryKey+" is written only by quire cluster recover. It can only be deleted.")
	}
	former := metadata.StateItems(before[metadata.DecommissionedKey])
	for _, item := range metadata.StateItems(after[metadata.DecommissionedKey]) {
		if !slices.Contains(former, item) {
			return refuse(kerr.InvalidRequest,
				metadata.DecommissionedKey+" is written only by the controller. Its items can only be removed.")
		}
	}
	for key := range after {
		if _, had := before[key]; !had && strings.HasPrefix(key, metadata.RestorePrefix) {
			return refuse(kerr.InvalidRequest, key+" cannot be added: the topic is open, and only a new topic can be restored.")
		}
	}
	return nil
}

// keepState preserves the state configs when a request replaces all configs, and deletes state configs whose value has become empty.
func keepState(ch *configChange, before, after map[string]string) {
	for key, value := range before {
		if ch.whole && metadata.IsState(key) {
			after[key] = value
		}
	}
	for key, value := range after {
		addedByReplacement := ch.whole && before[key] != value
		if metadata.IsState(key) && (value == "" || addedByReplacement) {
			delete(after, key)
		}
	}
}
