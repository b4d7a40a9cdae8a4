package storage

import (
	"testing"

	"github.com/quire-log/quire/internal/testing/seeds"
)

// A recovery cuts batches of epoch 0, and epoch 1 takes their offsets. A second power cut must not bring them back.
func TestRecoveryCutSurvivesPowerCut(t *testing.T) {
	tally := seeds.NewTally(t, seeds.Bounds{"the first recovery cuts batches": seeds.AtLeast(0.3)})
	for seed := range uint64(300) {
		fsys, kept := newMem(t), Offset(0)
		for epoch := range Epoch(3) {
			l, err := OpenLog(testOptions(fsys, DefaultConfig()))
			if err != nil {
				t.Fatal(err)
			}
			for offset := kept; epoch == 2 && offset < l.EndOffset(); offset++ {
				if l.Epochs().At(offset) != 1 {
					t.Fatalf("seed %d: offset %d is of epoch %d again, though the log was cut at %d", seed, offset, l.Epochs().At(offset), kept)
				}
			}
			kept = l.EndOffset()
			if epoch == 1 {
				tally.Add(map[string]bool{"the first recovery cuts batches": kept < 6})
			}
			for i := range 6 {
				if _, err = l.Append(batch(1, 1), AppendOptions{LeaderEpoch: epoch}); err == nil && i == 0 && epoch == 0 {
					err = l.Flush()
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			fsys = fsys.AfterCrash(seed*3 + uint64(epoch))
			l.Abandon()
		}
	}
}
