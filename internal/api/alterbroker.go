package api

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/security/acl"
)

// TLS is the listeners' keystores and truststores. Only their own node can read the files, so it checks a change before the
// controller stores it.
type TLS struct {
	// Check returns why the listeners cannot use the settings.
	Check func(config.Layers) error
	// Reload reads the files again. In Kafka, setting a store's location to its present value does that.
	Reload func()
}

// forwardChecked forwards a request, except for changes of broker configs that would not work on this node. A Quire controller
// does not know this node's files, and a Kafka controller stores broker configs unchecked.
func (h *Metadata) forwardChecked(ctx context.Context, req kmsg.Request, from acl.Session, forward Forwarder) kmsg.Response {
	c := brokerChange{node: h.Node, from: from, checked: map[string]bool{}, refused: map[int]kmsg.IncrementalAlterConfigsResponseResource{}}
	switch r := req.(type) {
	case *kmsg.IncrementalAlterConfigsRequest:
		r.Resources = slices.DeleteFunc(r.Resources, func(in kmsg.IncrementalAlterConfigsRequestResource) bool {
			return c.refuses(in.ResourceType, in.ResourceName, in.Configs, false)
		})
		resp := forward(ctx, r, from).(*kmsg.IncrementalAlterConfigsResponse)
		c.finish(r.ValidateOnly, func(at int, out kmsg.IncrementalAlterConfigsResponseResource) {
			resp.Resources = slices.Insert(resp.Resources, min(at, len(resp.Resources)), out)
		})
		return resp
	case *kmsg.AlterConfigsRequest:
		r.Resources = slices.DeleteFunc(r.Resources, func(in kmsg.AlterConfigsRequestResource) bool {
			var ops []kmsg.IncrementalAlterConfigsRequestResourceConfig
			for _, kv := range in.Configs {
				ops = append(ops, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: kv.Name, Value: kv.Value})
			}
			return c.refuses(in.ResourceType, in.ResourceName, ops, true)
		})
		resp := forward(ctx, r, from).(*kmsg.AlterConfigsResponse)
		c.finish(r.ValidateOnly, func(at int, out kmsg.IncrementalAlterConfigsResponseResource) {
			resp.Resources = slices.Insert(resp.Resources, min(at, len(resp.Resources)), kmsg.AlterConfigsResponseResource(out))
		})
		return resp
	}
	return forward(ctx, req, from)
}

// A brokerChange is what one request does to this node's configs and to the cluster's defaults.
type brokerChange struct {
	node    *Node
	from    acl.Session
	seen    int                                                  // the number of resources checked so far
	checked map[string]bool                                      // whether each name passed
	refused map[int]kmsg.IncrementalAlterConfigsResponseResource // by position in the request
	reload  bool                                                 // the request changes TLS settings
}

// refuses checks one resource. whole means that ops replace all its values.
func (c *brokerChange) refuses(
	kind kmsg.ConfigResourceType, name string, ops []kmsg.IncrementalAlterConfigsRequestResourceConfig, whole bool,
) bool {
	c.seen++
	own := name == strconv.Itoa(int(c.node.ID))
	otherBroker := !own && name != ""
	if kind != kmsg.ConfigResourceTypeBroker || otherBroker || !c.from.Has(acl.AlterConfigs, acl.Cluster, acl.ClusterName) {
		return false
	}
	var err error = &config.InvalidError{Message: "Each resource must appear at most once."}
	if passed, twice := c.checked[name]; passed {
		return false // the controller refuses both
	} else if !twice {
		err = c.check(own, ops, whole)
	}
	c.checked[name] = err == nil
	if err != nil {
		c.refused[c.seen-1] = kmsg.IncrementalAlterConfigsResponseResource{
			ResourceType: kind, ResourceName: name, ErrorCode: kerr.InvalidRequest.Code, ErrorMessage: new(fmt.Sprintf("%.4000v", err)),
		}
	}
	return err != nil
}

func (c *brokerChange) check(own bool, ops []kmsg.IncrementalAlterConfigsRequestResourceConfig, whole bool) error {
	l := c.node.Config(c.node.Image())
	before := l.DynamicDefault
	if own {
		before = l.DynamicBroker
	}
	after, ok := controller.BrokerConfigsAfter(before, ops, whole)
	if !ok {
		return nil // the controller reports the error
	}
	if err := config.CheckDynamic(after, own, l); err != nil || !own {
		return err
	}
	l.DynamicBroker = after
	if err := config.CheckCordoned(l); err != nil {
		return err
	}
	namesTLS := slices.ContainsFunc(ops, func(op kmsg.IncrementalAlterConfigsRequestResourceConfig) bool {
		base, _ := config.Base(op.Name)
		return strings.HasPrefix(base, "ssl.")
	})
	if c.node.TLS.Check == nil || (!whole && !namesTLS) {
		return nil
	}
	if err := c.node.TLS.Check(l); err != nil {
		return &config.InvalidError{Message: fmt.Sprintf("Validation of dynamic config update of SSLFactory failed: %.2000v", err)}
	}
	c.reload = true
	return nil
}

// finish reloads the stores, and inserts the results of the refused resources.
func (c *brokerChange) finish(validateOnly bool, insert func(at int, result kmsg.IncrementalAlterConfigsResponseResource)) {
	for _, at := range slices.Sorted(maps.Keys(c.refused)) {
		insert(at, c.refused[at])
	}
	if c.reload && !validateOnly {
		c.node.TLS.Reload()
	}
}
