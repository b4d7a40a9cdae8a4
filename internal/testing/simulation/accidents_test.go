package simulation

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// accidents are what operators do to the files of a stopped node. All of them leave files that look valid.
var accidents = map[string]func(*accident){
	"delete any files":                    (*accident).deleteAnyFiles,
	"clean up leftovers and old files":    (*accident).cleanUp,
	"copy older files over the present":   (*accident).copyOver,
	"put an older copy in place":          (*accident).rollBack,
	"interrupt a copy":                    (*accident).interruptCopy,
	"roll the disk back":                  (*accident).rollBackDisk,
	"swap two directories":                (*accident).swapDirectories,
	"copy another partition's segment":    (*accident).copyForeignSegment,
	"change a digit of the leader epochs": (*accident).changeEpoch,
}

const metPurge = "tombstones may have expired"

// TestAccidentHistories checks that no accident on one node costs a record or brings one back, on any replica.
func TestAccidentHistories(t *testing.T) {
	bounds := seeds.Bounds{metPurge: seeds.AtLeast(0.8)}
	for name := range accidents {
		bounds[name] = seeds.AtLeast(0.2)
	}
	simulateSeeds(t, seeds.Plan{Default: 2, CI: 12, Long: 100, Failed: []uint64{0, 1, 4, 5, 16, 17, 34}}, bounds, func(c *cluster) {
		s := newDamageSchedule(c)
		for range 5 {
			s.causeAccident()
		}
		if limits, _ := s.partition(compactedTopic).Limits(); limits.PurgedTo > 0 {
			s.note(metPurge)
		}
	})
}

// An empty segment has no first batch by which a start could recognize its file. After a kill, only the scrub can find it.
func TestAForeignFileInPlaceOfAnEmptySegment(t *testing.T) {
	guardtest.Expect(t, guardtest.DamagedFiles...)
	for name, end := range map[string]func(*cluster, ...int32){"stop": (*cluster).stop, "kill": (*cluster).kill} {
		for _, sameEpoch := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, same epoch %t", name, sameEpoch), func(t *testing.T) {
				simulate(t, 0, func(c *cluster) {
					const follower, leader = 1, 2
					a := &accident{damageSchedule: newDamageSchedule(c), disk: c.hosts[follower].fs}
					a.writeSecondPartition()
					if !sameEpoch {
						c.stop(leader)
						c.heal()
					}
					a.write()
					bases := map[string]storage.Offset{}
					for _, topic := range []string{plainTopic, compactedTopic} {
						log := c.replica(follower, topic).Log()
						c.must(log.Roll())
						bases[topic] = log.EndOffset()
					}
					c.await("the segments are compacted into one", func() bool {
						return len(c.replica(follower, compactedTopic).Log().LogSegments()) == 2
					})
					if name == "stop" {
						c.hosts[follower].properties["log.scrub.io.max.bytes.per.second"] = "0"
					}
					end(c, follower)
					for topic, base := range bases {
						a.putForeignSegment("data/"+topic+"-0", base, base+1)
						a.want[topic] = append(a.want[topic], a.produceUntilAcknowledged(topic, plain, "last", "record"))
					}
					c.start(follower)
					c.awaitWithin(15*time.Second, "the follower has the leader's records", func() bool {
						return a.endsWithKey(follower, plainTopic, "last") && a.endsWithKey(follower, compactedTopic, "last")
					})
					a.awaitRepair()
					a.checkNoLoss()
				})
			})
		}
	}
}

func (a *accident) endsWithKey(id int32, topic, key string) bool {
	if a.node(id) == nil || a.replica(id, topic) == nil || a.replica(id, topic).Log() == nil {
		return false
	}
	log := a.replica(id, topic).Log()
	records, err := readLog(log, log.StartOffset())
	return err == nil && len(records) > 0 && records[len(records)-1].key == key
}

// An accident happens to some partitions of one node.
type accident struct {
	*damageSchedule
	disk  vfs.FS
	dirs  []string
	older map[string][]byte // the node's files before the last writes
}

func (s *damageSchedule) causeAccident() {
	guardtest.Expect(s.t, guardtest.DamagedFiles...)
	id := s.anyBrokerID()
	a := &accident{damageSchedule: s, disk: s.hosts[id].fs}
	for _, topic := range s.topicsOn(id) {
		if topic != soloTopic && s.random.IntN(4) > 0 {
			a.dirs = append(a.dirs, "data/"+topic+"-0")
		}
	}
	end := func() { []func(...int32){s.stop, s.stop, s.kill}[s.random.IntN(3)](id) }
	end()
	a.older = a.read("data")
	s.heal()
	for range 1 + s.random.IntN(3) {
		s.write()
		s.writeSecondPartition()
	}
	end()
	name := slices.Sorted(maps.Keys(accidents))[s.random.IntN(len(accidents))]
	s.log.Info("SIMULATION: "+name, "node", id, "directories", a.dirs)
	accidents[name](a)
	s.start(id)
	if s.random.IntN(4) == 0 { // in the middle of the repair
		time.Sleep(time.Duration(s.random.IntN(1500)) * time.Millisecond)
		s.kill(id)
		s.start(id)
	}
	s.awaitRepair()
	s.checkNoLoss()
}

// writeSecondPartition adds a segment that no read of plainTopic may show.
func (s *damageSchedule) writeSecondPartition() {
	s.await("the second partition takes a write", func() bool {
		b := record.NewBuilder()
		b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte("of the second partition")})
		batch, err := b.Batch(nil)
		s.must(err)
		p := s.node(s.partitionAt(plainTopic, 1).Leader).Replicas().Partition(plainTopic, 1)
		return errorOf(p.Append(batch, 1, storage.AppendOptions{})) == nil
	})
}

// read returns the files below a directory. Those of soloTopic have no other copy, and are left alone.
func (a *accident) read(dir string) map[string][]byte {
	files := map[string][]byte{}
	entries, err := a.disk.ReadDir(dir)
	a.must(err)
	for _, e := range entries {
		switch name := path.Join(dir, e.Name()); {
		case strings.HasPrefix(e.Name(), soloTopic), strings.HasPrefix(e.Name(), ".quire-reserve"):
		case e.IsDir():
			maps.Copy(files, a.read(name))
		default:
			files[name], err = vfs.ReadFile(a.disk, name)
			a.must(err)
		}
	}
	return files
}

// namesIn returns the files in the accident's partitions, in order.
func (a *accident) namesIn(files map[string][]byte) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(files)), func(name string) bool { return !slices.Contains(a.dirs, path.Dir(name)) })
}

func (a *accident) remove(names ...string) {
	a.log.Info("SIMULATION: remove", "files", names)
	for _, name := range names {
		a.must(a.disk.RemoveAll(name))
	}
}

func (a *accident) copy(files map[string][]byte, names []string) {
	a.log.Info("SIMULATION: copy", "files", names)
	for _, name := range names {
		a.must(a.disk.MkdirAll(path.Dir(name), 0o755))
		a.must(vfs.WriteFile(a.disk, name, files[name]))
	}
}

func (a *accident) anyOf(names []string) []string {
	share := []float64{0.1, 0.3, 0.7}[a.random.IntN(3)]
	return slices.DeleteFunc(names, func(string) bool { return a.random.Float64() > share })
}

func (a *accident) deleteAnyFiles() {
	names := a.namesIn(a.read("data"))
	for _, name := range offsetCheckpoints {
		names = append(names, "data/"+name)
	}
	a.remove(a.anyOf(names)...)
}

// cleanUp removes what looks like a leftover, and all files of one segment in each partition: mostly of the oldest.
func (a *accident) cleanUp() {
	for _, dir := range a.dirs {
		inventory, err := logfile.TakeInventory(logfile.NewDir(a.disk, dir))
		a.must(err)
		prefix := logfile.Name(inventory.Segments[a.random.IntN(2)*a.random.IntN(len(inventory.Segments))].Base, "")
		a.remove(slices.DeleteFunc(slices.Sorted(maps.Keys(a.read(dir))), func(name string) bool {
			return !strings.HasPrefix(path.Base(name), prefix) && !slices.Contains([]string{".tmp", ".cleaned", ".deleted"}, path.Ext(name))
		})...)
	}
}

func (a *accident) copyOver() {
	names := a.namesIn(a.older)
	if a.random.IntN(2) == 0 {
		names = a.anyOf(names)
	}
	a.copy(a.older, names)
}

func (a *accident) rollBack() {
	a.remove(a.dirs...)
	a.copy(a.older, a.namesIn(a.older))
}

// interruptCopy leaves what a copy of each partition has when it stops in the middle of a file.
func (a *accident) interruptCopy() {
	for _, dir := range a.dirs {
		files := a.read(dir)
		names := slices.Sorted(maps.Keys(files))
		a.random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		at := max(a.random.IntN(len(names)), a.random.IntN(len(names)))
		files[names[at]] = files[names[at]][:len(files[names[at]])/2]
		a.remove(names[at:]...)
		a.copy(files, names[at:at+1])
	}
}

func (a *accident) rollBackDisk() {
	a.remove(slices.Sorted(maps.Keys(a.read("data")))...)
	a.copy(a.older, slices.Sorted(maps.Keys(a.older)))
}

func (a *accident) swapDirectories() {
	pairs := [][2]string{{plainTopic + "-0", plainTopic + "-1"}, {compactedTopic + "-0", transactionalTopic + "-0"}}
	for _, pair := range pairs[:1+a.random.IntN(2)] {
		for _, move := range [][2]string{{pair[0], "x"}, {pair[1], pair[0]}, {"x", pair[1]}} {
			a.must(a.disk.Rename("data/"+move[0], "data/"+move[1]))
		}
	}
}

// copyForeignSegment overwrites the newest or another segment of each partition.
func (a *accident) copyForeignSegment() {
	for _, dir := range a.dirs {
		inventory, err := logfile.TakeInventory(logfile.NewDir(a.disk, dir))
		a.must(err)
		segments := inventory.Segments
		at := len(segments) - 1 - a.random.IntN(2)*a.random.IntN(len(segments))
		end := segments[at].Base + 1
		if at+1 < len(segments) && a.random.IntN(3) > 0 { // then no gap shows it, but only the list of segments
			end = segments[at+1].Base
		}
		a.putForeignSegment(dir, segments[at].Base, end)
	}
}

// putForeignSegment replaces a segment by copies of the first batch of plainTopic's second partition, one for each offset up to end.
func (a *accident) putForeignSegment(dir string, base, end storage.Offset) {
	batch := a.foreignBatch()
	var content []byte
	for offset := base; offset < end; offset++ {
		batch.SetBaseOffset(offset)
		content = append(content, batch...)
	}
	name := path.Join(dir, logfile.Name(base, logfile.LogSuffix))
	a.copy(map[string][]byte{name: content}, []string{name})
}

// foreignBatch looks on all nodes, because the accident's node may have ended before it fetched the batch.
func (a *accident) foreignBatch() record.Batch {
	for _, id := range a.ids() {
		content, err := vfs.ReadFile(a.hosts[id].fs, "data/"+plainTopic+"-1/"+path.Base(firstSegment))
		a.must(err)
		if batch, err := record.FirstBatch(content); err == nil {
			return batch
		}
	}
	a.t.Fatal("no node has a batch of the second partition")
	return nil
}

func (a *accident) changeEpoch() {
	for _, dir := range a.dirs {
		files, name := a.read(dir), dir+"/"+logfile.LeaderEpochs
		const header = len("0\n1\n")
		if content := files[name]; len(content) > header {
			content[header+a.random.IntN(2)*a.random.IntN(len(content)-header)] ^= 1
			a.copy(files, []string{name})
		}
	}
}
