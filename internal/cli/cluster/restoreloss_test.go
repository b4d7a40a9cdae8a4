package cluster

import (
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/backup"
	"github.com/quire-log/quire/internal/backup/lostrecords"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/writer"
)

func TestRestoreLossFailsWhileRecordsMayBeMissing(t *testing.T) {
	for _, result := range []backup.LossResult{
		{Refused: 1, Refusal: writer.ErrTooLarge},
		{Warnings: []string{"Broker 3 is not in sync, and may have more."}},
		{Counts: lostrecords.Counts{lostrecords.Undecided: 1}},
		{Counts: lostrecords.Counts{lostrecords.Unfinished: 1}},
		{Counts: lostrecords.Counts{lostrecords.LikelyCommitted: 1}},
		{Counts: lostrecords.Counts{lostrecords.LikelyAborted: 1}},
	} {
		if whyIncomplete(metadata.Incident{}, result) == nil {
			t.Errorf("%+v counts as complete", result)
		}
	}
	decided := lostrecords.Counts{lostrecords.Restored: 1, lostrecords.Aborted: 1, lostrecords.Replaced: 1, lostrecords.Skipped: 1}
	if err := whyIncomplete(metadata.Incident{}, backup.LossResult{Counts: decided}); err != nil {
		t.Error(err)
	}
}

func TestRestoreLossReachesThePartitionsOfAnUnlistedLoss(t *testing.T) {
	const partitions = 10_000
	stored := []metadata.StoredLoss{{Loss: metadata.UnlistedLoss(metadata.Loss{}), ID: "unlisted"}}
	var inventory backup.Inventory
	for p := range int32(partitions + 1) {
		if election := (metadata.Loss{Topic: "t", Partition: p, Epoch: 2, Cause: metadata.LossElection}); p < metadata.LossesMax {
			stored = append(stored, metadata.StoredLoss{Loss: election, ID: election.ID()})
		}
		l := metadata.Loss{Topic: "t", Partition: p, Election: 2, Cause: metadata.LossTruncation}
		l.SetAside = metadata.SetAside{Directory: "copy", MaybeInFlight: p == partitions}
		inventory.SetAside = append(inventory.SetAside, metadata.StoredLoss{Loss: l, ID: l.ID(), Acknowledged: true})
	}
	all := inventory.Incidents(stored)
	chosen := withUnlisted(all[:1], all, storedIDs(stored))
	if len(chosen) != partitions {
		t.Errorf("%d losses are restored, want %d", len(chosen), partitions)
	}
	for _, l := range chosen {
		if len(l.Copies()) != 1 {
			t.Fatalf("%+v lacks its copy", l)
		}
	}
}

func TestRestoreLossAsksToWaitOnlyForAnOpenTransaction(t *testing.T) {
	for _, open := range []bool{false, true} {
		result := backup.LossResult{Counts: lostrecords.Counts{lostrecords.Undecided: 1, lostrecords.LikelyAborted: 1}, AwaitsMarker: open}
		if err := whyIncomplete(metadata.Incident{}, result); err == nil || strings.Contains(err.Error(), "once it has ended") != open {
			t.Errorf("open %t: %v", open, err)
		}
	}
}

func TestPrintedRecordsTellNullFromEmpty(t *testing.T) {
	var out strings.Builder
	c := clusterCommand{env: command.Env{Stdout: &out}}
	c.printRecord(&record.Record{Key: []byte("k")})
	c.printRecord(&record.Record{Value: []byte{}})
	for _, want := range []string{`key="k" value=null`, `key=null value=""`} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q lacks %s", out.String(), want)
		}
	}
}
