package replica_test

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/metadata"
)

func (c *cluster) setState(key, value string) {
	resp := c.controller.IncrementalAlterConfigs(ctx, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeBroker, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}},
	}})
	if r := resp.Resources[0]; r.ErrorCode != 0 {
		panic(*r.ErrorMessage)
	}
}

// operate starts an operation that concerns h, or cancels all. The balancer usually takes a step at once.
func (c *cluster) operate(h *host, arg uint32) {
	switch arg % 8 {
	case 0, 1, 2:
		c.setState(metadata.DecommissionKey, fmt.Sprint(h.id))
	case 3:
		c.setState(metadata.MaintenanceKey, fmt.Sprint(h.id))
	case 4, 5:
		c.setState(metadata.ReplicationKey, fmt.Sprintf("%s:%d", topic, 2+int(arg>>8)%(c.brokers-1)))
	case 6:
		c.setState(metadata.RebalanceKey, "true")
	case 7:
		for _, key := range []string{metadata.DecommissionKey, metadata.MaintenanceKey, metadata.ReplicationKey} {
			c.setState(key, "")
		}
		c.setState(metadata.RebalanceKey, "false")
	}
	if arg>>4%4 > 0 {
		c.balance(h, 1)
	}
}

// balance lets the balancer take a step, sometimes after a long time. A decommissioned broker stops, and is allowed to return.
func (c *cluster) balance(_ *host, arg uint32) {
	if arg%4 == 0 && c.Image().Balancing() {
		must(c.controller.Balance(ctx))
		time.Sleep(2 * time.Minute)
	}
	must(c.controller.Balance(ctx))
	for _, former := range c.Image().Decommissioned() {
		c.end(c.hosts[former.ID-1], true)
		c.setState(metadata.DecommissionedKey, "")
	}
}

// operating reports whether operations remain that nothing blocks.
func (c *cluster) operating() bool {
	img := c.Image()
	return img.Balancing() && (c.meta().Reassigning() ||
		len(balancer.Observe(img, balancer.SettingsOf(img, nil), nil, func(string) int { return c.minISR }).Plan().Obstacles) == 0)
}

// checkBalancer checks the last decision of the controller, and reports whether it concerned a move of the balancer.
func (c *cluster) checkBalancer(before *metadata.Image) (own bool) {
	was, now, after := metaIn(before), c.meta(), c.Image()
	for _, id := range now.Replicas {
		if after.Broker(id) == nil {
			violated("controller I8: broker %d has a replica and is not registered", id)
		}
	}
	if maintenance := after.Operations().Maintenance; now.Leader != was.Leader && slices.Contains(maintenance, now.Leader) && len(now.ISR) > 1 {
		violated("broker %d is elected during its maintenance, although the ISR is %v", now.Leader, now.ISR)
	}
	if c.reassigning || len(before.BalancerMoves())+len(after.BalancerMoves()) == 0 {
		return false
	}
	dropped := func(id int32) bool { return !slices.Contains(now.Replicas, id) }
	// A replica that has left the ISR for the ELR in the same decision is still complete, and one that has lost records is not.
	complete := slices.DeleteFunc(slices.Concat(was.ISR, was.ELR), func(id int32) bool {
		return !c.elr && !after.Broker(id).Active() || c.hosts[id-1].suspect
	})
	if slices.ContainsFunc(complete, dropped) && len(now.ISR)+len(now.ELR) < min(c.minISR, len(now.Replicas)) {
		violated("controller I8: a move from %v to %v leaves the ISR %v and the ELR %v", was.Replicas, now.Replicas, now.ISR, now.ELR)
	}
	return true
}
