package backup

import (
	"fmt"
	"strings"
	"testing"
)

func TestLossDoesNotHideTheLastRealBackup(t *testing.T) {
	for name, c := range map[string]struct {
		deleted, recreated string
		records            int
		loss, refused      bool
	}{
		"all are gone":             {deleted: "a b c", loss: true, refused: true},
		"most are gone":            {deleted: "a b", loss: true, refused: true},
		"one is gone":              {deleted: "a"},
		"all are recreated empty":  {deleted: "a b c", recreated: "a b c", loss: true, refused: true},
		"clients have begun again": {deleted: "a b c", recreated: "a b c", records: 2, loss: true},
		"all are filled again":     {deleted: "a b c", recreated: "a b c", records: 3},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				s, store := newSite(t, 1), Store{newMemory()}
				for _, topic := range strings.Fields("a b c") {
					s.createTopic(topic, 1)
					s.fill(topic, 0, 3)
				}
				real := s.backUp(store)
				for _, topic := range strings.Fields(c.deleted) {
					s.deleteTopic(topic)
				}
				for _, topic := range strings.Fields(c.recreated) {
					s.createTopic(topic, 1)
					s.fill(topic, 0, c.records)
				}
				for range 3 { // the schedule goes on
					same(t, "whether create warns", strings.Contains(fmt.Sprint(s.backUp(store).Warnings), real.ID), c.loss)
					ok(t, prune(t.Context(), store))
				}
				same(t, "whether prune kept it", checkGood(t, store)[0] == real.ID, c.loss)
				p, err := NewPlan(t.Context(), newSite(t, 1).cluster(), store, RestoreOptions{})
				if c.refused {
					fails(t, err, "add --backup "+real.ID)
				} else {
					ok(t, err)
					same(t, "whether the plan warns", strings.Contains(fmt.Sprint(p.Warnings), real.ID), c.loss)
				}
				accepted, err := Create(t.Context(), s.cluster(), store, CreateOptions{AcceptLoss: true})
				ok(t, err)
				ok(t, prune(t.Context(), store))
				same(t, "the backups after the loss is accepted", checkGood(t, store), []string{accepted.ID})
			})
		})
	}
}

func TestLossOfAFewTopicsThatNobodyDeleted(t *testing.T) {
	topic := func(name, id string, ends ...int64) *Topic {
		t := &Topic{Name: name, ID: id}
		for _, end := range ends {
			t.Partitions = append(t.Partitions, &Partition{End: end})
		}
		return t
	}
	orders, beats := topic("orders", "1", 100, 100, 100), topic("beats", "2", 1)
	for name, c := range map[string]struct {
		now  []*Topic
		lost []string
	}{
		"an emptied cluster in which a small topic has caught up": {[]*Topic{topic("beats", "3", 2)}, []string{"orders"}},
		"an emptied disk": {[]*Topic{topic("orders", "1", 120, 0, 120), beats}, []string{"orders"}},
		"a lost tail":     {[]*Topic{topic("orders", "1", 100, 90, 100), beats}, nil},
		"a deleted topic": {[]*Topic{beats}, nil},
		"a restore":       {[]*Topic{topic("orders", "3", 100, 100, 100), topic("beats", "4", 1)}, nil},
	} {
		var f lossFinder
		f.next(&Manifest{Topics: []*Topic{orders, beats}})
		var lost []string
		if loss := f.next(&Manifest{Topics: c.now}); loss != nil {
			lost = loss.Topics
		}
		t.Run(name, func(t *testing.T) { same(t, "the lost topics", lost, c.lost) })
	}
}
