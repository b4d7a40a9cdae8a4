package simulation

import (
	"bytes"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestNodeRepairsItsOwnFiles(t *testing.T) {
	for _, file := range [][2]string{
		{".", "meta.properties"},
		{"t-0", "partition.metadata"},
		{"__cluster_metadata-0", "partition.metadata"},
		{"__cluster_metadata-0", "quorum-state"},
		{"__cluster_metadata-0", ".log"},
	} {
		t.Run(file[0]+" "+file[1], func(t *testing.T) {
			scenario(t, func(c *cluster) {
				c.put("a", "b")
				c.stop(C)
				c.damage(C, file[0], file[1], func(data []byte) []byte { return append(cutInHalf(data), 0, 0, 0) })
				c.start(C)
				c.awaitISR(A, A, B, C)
				c.await("nothing is left over", func() bool { return len(c.leftovers(C)) == 0 })
				c.stop(A)
				c.put("c")
				c.expect("a", "b", "c")
			})
		})
	}
}

func TestDamagedMetadataLogStaysWithoutAnActiveController(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("a")
		c.stop(C)
		c.stop(1)
		c.damage(C, "__cluster_metadata-0", ".log", flipBit)
		c.refused(C, "corrupt", "may be the newest")
		if _, err := c.hosts[C].fs.Stat("data/__cluster_metadata-0/quorum-state"); err != nil {
			c.t.Errorf("the metadata log was set aside: %v", err)
		}
	})
}

func TestVoterCopiesItsDamagedMetadataLog(t *testing.T) {
	guardtest.Require(t, guard.MetadataDamage)
	simulate(t, 1, func(c *cluster) {
		c.voters = 3
		for id := int32(1); id <= 3; id++ {
			c.add(id)
		}
		c.heal()
		c.must(c.create("t", []int32{1, 2, 3}))
		c.put("a")
		c.stop(2)
		c.damage(2, "__cluster_metadata-0", ".log", flipBit)
		c.start(2)
		c.awaitISR(1, 1, 2, 3)
		c.stop(3) // the quorum now needs the repaired voter
		c.must(c.create("later", []int32{1, 2}))
		c.expect("a")
	})
}

// The file is needed only for a cluster's first start.
func TestDamagedBootstrapCheckpointStopsNoVoter(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launch(3)
		c.heal()
		c.must(c.create("t", []int32{1, 2, 3}))
		c.stop(2)
		c.damage(2, ".", "bootstrap.checkpoint", cutInHalf)
		c.start(2)
		c.awaitISR(1, 1, 2, 3)
	})
}

func TestPartitionWithoutATopicIDIsCopiedOnceAnotherBrokerLeads(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("a")
		c.stop(C, B, A)
		c.damage(B, "t-0", "partition.metadata", cutInHalf)
		c.start(B)
		time.Sleep(10 * time.Second)
		if left := c.leftovers(B); len(left) > 0 {
			t.Fatalf("nobody leads, but the copy is set aside: %v", left)
		}
		c.expect("a")
	})
}

func TestRunningNodeRestoresItsMetaProperties(t *testing.T) {
	const name = "data/meta.properties"
	for kind, damage := range map[string]func(*cluster){
		"removed": func(c *cluster) { c.must(c.hosts[A].fs.Remove(name)) },
		"emptied": func(c *cluster) { c.damage(A, ".", "meta.properties", func([]byte) []byte { return nil }) },
		"halved":  func(c *cluster) { c.damage(A, ".", "meta.properties", cutInHalf) },
	} {
		t.Run(kind, func(t *testing.T) {
			scenario(t, func(c *cluster) {
				want := must.Get(vfs.ReadFile(c.hosts[A].fs, name))
				damage(c)
				c.put("a")
				time.Sleep(time.Minute)
				if got, err := vfs.ReadFile(c.hosts[A].fs, name); !bytes.Equal(got, want) {
					t.Errorf("the file has %q, want %q: %v", got, want, err)
				}
				c.shows(A, "/events?kind=dir-offline", "[]")
				c.expect("a")
			})
		})
	}
}
