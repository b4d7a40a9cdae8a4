package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/scatter"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
)

// An Inventory is what the running brokers have set aside. It needs no table of losses, and one serves any number of restores.
type Inventory struct {
	// SetAside has an entry for each directory. Equal copies on several brokers share an id.
	SetAside []metadata.StoredLoss
	// Unsearched says why a broker's list is missing or incomplete.
	Unsearched map[int32]error

	view   *client.View                // from before the lists, so a replica that is in sync there has made its copies
	routes atomic.Pointer[client.View] // the newest one; nil after a failure
	tails  map[partitionID][]metadata.StoredLoss
	strays map[partitionID][]metadata.SetAside // the other stray directories
}

type partitionID struct {
	topicID   string
	partition int32
}

func partitionOf(l metadata.Loss) partitionID { return partitionID{l.TopicID, l.Partition} }

// TakeInventory asks every running broker, and waits up to patience for each answer. An answer that others follow renews the
// command's deadline.
func TakeInventory(ctx context.Context, c *Cluster, patience time.Duration) (*Inventory, error) {
	inv := &Inventory{
		Unsearched: map[int32]error{}, tails: map[partitionID][]metadata.StoredLoss{}, strays: map[partitionID][]metadata.SetAside{},
	}
	viewing, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err := c.Retry(viewing, nil, func() (err error) {
		inv.view, err = c.View(viewing)
		return err
	})
	if err != nil {
		return nil, err
	}
	inv.routes.Store(inv.view)
	brokers := slices.Sorted(maps.Keys(inv.view.Brokers))
	pending := scatter.Ask(brokers, len(brokers), func(broker int32) ([]private.StrayDirectory, error) {
		return listStrays(ctx, c, inv.view.Brokers[broker], patience)
	})
	for i, got := range pending.Gather() {
		if got.Err != nil {
			inv.Unsearched[brokers[i]] = got.Err
		}
		inv.add(brokers[i], got.Value)
	}
	return inv, nil
}

// listStrays returns what a broker has found, also if it could not read everything.
func listStrays(ctx context.Context, c *Cluster, address string, patience time.Duration) (all []private.StrayDirectory, failure error) {
	for req := (private.BackupRequest{Op: private.BackupStrays}); ; {
		asking, cancel := context.WithTimeout(ctx, patience)
		resp, err := c.AskPrivate(asking, address, req)
		cancel()
		if resp == nil {
			return all, err
		}
		all, failure = append(all, resp.Directories...), cmp.Or(failure, err)
		if resp.Next.Directory <= req.Tail.Directory {
			return all, failure
		}
		req.Tail = resp.Next
		deadline.Renew(ctx)
	}
}

func (inv *Inventory) add(broker int32, dirs []private.StrayDirectory) {
	for _, d := range dirs {
		of := partitionID{d.TopicID, d.Partition}
		var l metadata.Loss
		if json.Unmarshal(d.SetAside, &l) != nil { // it has no description
			inv.strays[of] = append(inv.strays[of], metadata.SetAside{Broker: broker, Directory: d.Path})
			continue
		}
		l.SetAside.Broker, l.SetAside.Directory = broker, d.Path
		entry := metadata.StoredLoss{Loss: l, ID: l.ID(), Acknowledged: true} // a directory raises no alert
		inv.SetAside, inv.tails[of] = append(inv.SetAside, entry), append(inv.tails[of], entry)
	}
}

// Incidents adds each directory to its stored loss. One without such a loss becomes an incident that needs no acknowledgement.
func (inv *Inventory) Incidents(stored []metadata.StoredLoss) []metadata.Incident {
	all, known := slices.Clone(stored), map[string]bool{}
	for _, l := range stored {
		known[l.ID] = true
	}
	for _, l := range inv.SetAside {
		if !known[l.ID] {
			all, known[l.ID] = append(all, l), true
		}
	}
	return metadata.Incidents(all)
}

// OutOfSync returns the brokers with a replica that is not in sync. They may have records that they have not set aside yet.
func (inv *Inventory) OutOfSync() []int32 {
	brokers := map[int32]bool{}
	for _, t := range inv.view.Topics {
		for _, p := range t.Partitions {
			for _, broker := range p.Replicas {
				if !slices.Contains(p.ISR, broker) {
					brokers[broker] = true
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(brokers))
}
