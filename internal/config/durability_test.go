package config

import "testing"

func TestFsyncIsOnUnlessASettingSaysOtherwise(t *testing.T) {
	flushMessages, _ := Lookup(Topic(), "flush.messages")
	for _, c := range []struct {
		file, cluster, topic string
		want                 string
		noted                bool
	}{
		{want: "1", noted: true},
		{file: "log.flush.offset.checkpoint.interval.ms=5", want: "1", noted: true},
		{file: "log.flush.interval.ms=" + FlushNever, want: "1", noted: true},
		{file: "log.flush.interval.ms=" + FlushNever + " log.flush.scheduler.interval.ms=50", want: "1", noted: true},
		{file: "process.roles=controller", want: "1"},
		{file: FlushMessagesKey + "=" + FlushNever, want: FlushNever},
		{file: FlushMessagesKey + "=100", want: "100"},
		{file: "log.flush.interval.ms=1000", want: FlushNever, noted: true},
		{file: "log.flush.scheduler.interval.ms=1000", want: "1", noted: true},
		{cluster: "log.flush.interval.ms=1000", want: "1", noted: true},
		{file: FlushMessagesKey + "=1 log.flush.interval.ms=1000", want: "1"},
		{topic: "flush.messages=100", want: "100", noted: true},
		{topic: "flush.ms=1000", want: "1", noted: true},
		{file: "log.flush.interval.ms=1000", topic: "flush.messages=1", want: "1", noted: true},
	} {
		l := Layers{Static: Complete(pairsOf(c.file)), DynamicDefault: pairsOf(c.cluster)}
		v := TopicValue(flushMessages, pairsOf(c.topic), l)
		if v.Text != c.want || v.Synonyms[0].Text != c.want {
			t.Errorf("%+v: flush.messages is %s, with the synonyms %v", c, v.Text, v.Synonyms)
		}
		if note := FsyncNote(l); (note != "") != c.noted {
			t.Errorf("%+v: the note is %q", c, note)
		}
	}
}

func TestTheDescribedReplicationFactorFollowsTheBrokers(t *testing.T) {
	for brokers, want := range []string{"1", "1", "2", "3", "3"} {
		if v := (Layers{Brokers: brokers}).Of(ReplicationFactorKey); v.Text != want || v.Source != Default {
			t.Errorf("%d brokers: %s from %v, want the default %s", brokers, v.Text, v.Source, want)
		}
		if v := (Layers{Brokers: brokers, Static: pairsOf(ReplicationFactorKey + "=2")}).Of(ReplicationFactorKey); v.Text != "2" {
			t.Errorf("%d brokers: %s, although the file says 2", brokers, v.Text)
		}
	}
}
