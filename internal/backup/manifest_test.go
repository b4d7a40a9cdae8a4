package backup

import (
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/transfer"
)

const sampleID = "20260102T030405Z-0123abcd"

// sampleManifest has a partition with one batch at an offset, and an empty one that starts there.
func sampleManifest(pack []byte, offset int64) *Manifest {
	extent := Extent{Size: int32(len(pack)), CRC: objectstore.Checksum(0, pack), End: offset + 1, MinTime: -1}
	return &Manifest{
		Format: 1, ID: sampleID, Point: transfer.Paused, Packs: []Pack{{sampleID + "/0", int64(len(pack))}},
		Groups: []Group{{Name: "g", Offsets: []GroupOffset{{Topic: "t", Offset: offset}}}},
		Topics: []*Topic{{Name: "t", ID: "id", Replicas: 3, Partitions: []*Partition{{Start: offset, End: offset + 1, Extents: []Extent{extent}}, {Start: offset, End: offset}}}},
	}
}

// The text of format 1 must stay readable.
const sampleLines = `{"format":1,"id":"20260102T030405Z-0123abcd","cluster_id":"","time":"0001-01-01T00:00:00Z","point":"paused",` +
	`"packs":[{"name":"20260102T030405Z-0123abcd/0","size":4}],"topics":[{"name":"t","id":"id","partitions":2,"replicas":3}],` +
	`"groups":[{"name":"g","offsets":[{"topic":"t","partition":0,"offset":5}]}]}
{"start":5,"end":6,"last_epoch":0,"last_crc":0,"fresh_ms":0,"extents":[{"pack":0,"pos":0,"size":4,"crc":1214729159,"end":6,"min_time":-1,"max_time":0}]}
{"start":5,"end":5,"last_epoch":0,"last_crc":0,"fresh_ms":0}
`

func TestFormat(t *testing.T) {
	content, err := sampleManifest(make([]byte, 4), 5).encode()
	ok(t, err)
	z, err := gzip.NewReader(bytes.NewReader(content))
	ok(t, err)
	lines, err := io.ReadAll(z)
	ok(t, err)
	same(t, "the lines", string(lines), strings.ReplaceAll(sampleLines, `,"fresh_ms":0`, "")) // which is no longer written
	_, err = parseLines(strings.NewReader(sampleLines))
	ok(t, err)
	for n := range content {
		if _, err := parseManifest(content[:n]); err == nil {
			t.Fatalf("its first %d bytes are taken for a manifest", n)
		}
	}
}

func TestNewerFormatIsLeftAlone(t *testing.T) {
	var content bytes.Buffer
	z := gzip.NewWriter(&content)
	_, err := io.WriteString(z, `{"topics":"elsewhere","format":2}`)
	ok(t, err)
	ok(t, z.Close())
	m := newMemory()
	m.objects = map[string][]byte{runKey(sampleID, startedName): nil, runKey(sampleID, doneName): nil, runKey(sampleID, manifestName): content.Bytes(), packKey(sampleID + "/0"): {1}}
	all, err := Store{m}.Backups(t.Context())
	ok(t, err)
	same(t, "the state", all[0].State, Newer)
	_, err = Store{m}.Load(t.Context(), "")
	fails(t, err, "upgrade quire")
	fails(t, prune(t.Context(), Store{m}), "no data was deleted")
	same(t, "the objects", len(m.objects), 4)
}

func TestExpired(t *testing.T) {
	now := time.Unix(1e9, 0)
	var all []Summary
	for i, state := range []string{Good, Unfinished, Damaged, Newer, Good, Good, Damaged, Unfinished} {
		all = append(all, Summary{ID: string(rune('a' + i)), State: state, Time: now.Add(time.Duration(i-7) * 24 * time.Hour)})
	}
	for _, c := range []struct {
		last, days int
		want       string
	}{{1, 0, "abce"}, {2, 0, "abc"}, {3, 0, "b"}, {0, 1, "abce"}, {0, 5, "ab"}, {3, 1, "b"}} {
		got := ""
		for _, b := range Expired(all, c.last, time.Duration(c.days)*24*time.Hour, now) {
			got += b.ID
		}
		same(t, "the expired", got, c.want)
	}
}

func FuzzManifest(f *testing.F) {
	f.Add([]byte(sampleLines))
	f.Fuzz(func(t *testing.T, lines []byte) {
		_, _ = parseManifest(lines) // it must not panic
		m, err := parseLines(bytes.NewReader(lines))
		if err != nil {
			return
		}
		size := m.Bytes()
		m.dropUnusedPacks()
		content, err := m.encode()
		if err != nil && m.check() == nil { // JSON reads some times that it does not write
			return
		}
		ok(t, err)
		again, err := parseManifest(content)
		ok(t, err)
		same(t, "the size", again.Bytes(), size)
	})
}

func TestDirectoryIsPrivateAndListed(t *testing.T) {
	dir := t.TempDir()
	store, err := Open("file://" + dir)
	ok(t, err)
	defer store.Close()
	ok(t, objectstore.PutBytes(t.Context(), store, runKey(sampleID, startedName), []byte("{}")))
	ok(t, objectstore.PutBytes(t.Context(), store, runsDir+"/notes.txt", []byte("not ours")))
	all, err := store.Backups(t.Context())
	ok(t, err)
	same(t, "the backups", []any{len(all), all[0].ID, all[0].State}, []any{1, sampleID, Unfinished})
	_, err = store.Prune(t.Context(), all)
	ok(t, err)
	info, err := os.Stat(dir + "/" + runsDir + "/notes.txt")
	ok(t, err)
	same(t, "the permissions", info.Mode().Perm(), os.FileMode(0o600))
	unmounted, err := Open("file://" + dir + "/unmounted")
	ok(t, err)
	_, err = unmounted.Backups(t.Context())
	fails(t, err, "does not exist")
}
