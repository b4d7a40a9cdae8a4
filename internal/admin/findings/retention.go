package findings

import (
	"fmt"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/hold"
	"github.com/quire-log/quire/internal/storage"
)

// Held reports the groups for which a partition keeps records beyond its retention.
func Held(tp storage.TopicPartition, report *hold.Report) (all []Finding) {
	for _, g := range report.Groups {
		if g.HeldBytes == 0 {
			continue
		}
		fix := "start the group's consumers before the cap is reached, raise the cap, or remove the group from " + hold.GroupsKey
		if g.Unknown != "" {
			fix = "bring the group's coordinator back; with ACLs, the brokers need Describe on the group and the topic"
		}
		all = append(all, Finding{
			Kind: RetentionHeld, Subject: "retention", Topic: tp.Topic, Partition: new(tp.Partition), Group: g.Group,
			Text: fmt.Sprintf("%s: %s. In all, %s", tp, g.Says, report.Says), Fix: fix,
		})
	}
	return all
}

// retentionIgnored finds a topic with retention.exact or a hold that has a replica on a broker which does not support that.
func retentionIgnored(p *Partition, cfg *storage.Config) (text, fix string, err error) {
	key := storage.ExactKey
	if cfg.Floor != nil {
		key = hold.GroupsKey
	}
	if len(p.OlderReplicas) == 0 || (!cfg.Exact() && cfg.Floor == nil) {
		return "", "", nil
	}
	return fmt.Sprintf("broker %d has a replica and runs Apache Kafka or an older Quire, which ignores %s", p.OlderReplicas[0], key),
		"upgrade that broker, or move the replica", nil
}

// exactOverdue finds a segment whose expired records stay on disk for longer than retention.exact promises.
func exactOverdue(p *Partition, cfg *storage.Config) (text, fix string, err error) {
	oldest := p.Log.LogSegments()[0]
	if oldest.BaseOffset() >= p.Bounds.Start {
		return "", "", nil
	}
	first, err := oldest.OldestTimestamp()
	if err != nil {
		return "", "", err
	}
	newest, err := oldest.LargestTimestamp()
	remainingMs := newest - p.Now + cfg.RetentionMs // until the segment's newest record expires
	hasExpiredRecords := first > 0 && p.Now-first > cfg.RetentionMs
	if err != nil || !hasExpiredRecords || remainingMs <= 2*cfg.ExactStepMs() {
		return "", "", err
	}
	text = fmt.Sprintf("expired records cannot be read, but their bytes stay for another %s, "+
		"because the segment at offset %d was written without %s or with a longer retention.ms",
		units.FormatAge(remainingMs), oldest.BaseOffset(), storage.ExactKey)
	return text, "wait for that segment to expire, or delete its remaining records with kafka-delete-records", nil
}
