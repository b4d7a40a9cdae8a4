package cli_test

import (
	"regexp"
	"testing"
	"time"

	"github.com/quire-log/quire/quiretest"
)

func TestAnErasureNamesTheCopyThatItCannotReach(t *testing.T) {
	s := newScene(t)
	s.fill(time.Now())
	second := s.repartitioned()
	s.root.run("topic repartition t2 t3 -p 3 --partitioner murmur2 --finish --quiet 0 --yes", 0, "")
	s.root.run("kafka-acls --add --deny-principal User:eve --operation Delete --topic t2", 0, "")
	s.eve.run("erase --topic t --key ann --dry-run", 1, "the keys are not erased from topic t2")
	s.eve.run("erase --topic t --key ann --yes", 1, "topic t2 - it has copies of the records...No copy is left in topic t3.")
	second.has("ann", "bob")
	s.at("t3").has("bob")
	s.root.run("erase status --topic t", 1, "quire erase --topic t2")

	stored := s.root.run("erase --topic t2 --key ann --yes", 0, "")
	s.root.run("erase status", 0, "")
	s.root.run("erase forget --yes "+regexp.MustCompile(`Request (\w+) is`).FindStringSubmatch(stored)[1], 1, "Remove that one too")

	s.root.run("topic delete t2 --yes", 0, "")
	s.root.run("erase --topic t --key bob", 1, "add --yes")
	s.root.run("erase --topic t --key bob --yes", 0, "Topic t3 has 1 record")
	s.at("t3").has()
}

func TestACopyOpensItsRecordsToNobodyElse(t *testing.T) {
	s := newScene(t)
	s.fill(time.Now())
	open := quiretest.Start(t).Addr()
	s.root.run("topic create existing", 0, "")
	s.root.run("copy t existing", 0, "Copied 2 records")
	s.root.run("kafka-acls --add --deny-principal User:eve --operation Read --topic t", 0, "")
	s.root.run("copy t existing", 1, "User:eve may be able to read existing")
	s.root.run("copy t t --to "+open, 1, "User:eve may be able to read t in the target...--no-acls")
	s.root.run("copy t t --no-acls --to "+open, 0, "Copied 2 records")
	s.eve.run("copy t stolen --no-acls", 1, "Read on topic t")

	other := newSite(t)
	s.root.run("copy t t --to "+other.address+" --to-config "+other.rootLogin, 0, "Gave t 1 ACL of t")
	other.eve.run("consume t", 1, "Read")
	s.root.run("kafka-acls --add --deny-principal User:eve --operation Describe --cluster", 0, "")
	s.eve.run("copy existing u", 1, "Describe on the cluster...--no-acls")
}

func TestAnErasureLeavesOtherTopicsAlone(t *testing.T) {
	s := newScene(t)
	s.fill(time.Now())
	successor := s.repartitioned()
	s.root.run("erase --topic t2 --key bob --yes", 0, "Topic t2 is a copy of t, which keeps its records")
	s.at("t").has("ann", "bob")

	s.root.run("topic delete t --yes", 0, "")
	s.fill(time.Now())
	s.root.run("erase --topic t --key ann --yes", 0, "")
	successor.has("ann")
}

func TestAnErasureAppliesToTheBackupsOfTheTopicThatWasReplaced(t *testing.T) {
	s := newScene(t)
	s.fill(time.Now())
	store := "file://" + t.TempDir()
	old := backupID.FindString(s.root.run("backup create "+store, 0, "is good"))
	s.repartitioned()
	s.root.run("erase --topic t2 --key bob --yes", 0, "") // while t has the key too
	s.root.run("topic delete t --yes", 0, "")
	s.root.run("erase --topic t2 --key ann --yes", 0, "")
	s.root.run("backup create "+store, 0, "is good")

	for _, target := range []*site{s.site, newSite(t)} {
		target.root.run("backup restore --yes --no-groups --topic t --backup "+old+" "+store, 0, "")
		target.at("t").has("bob")
	}
}

func TestDeadLettersOfTwoTopics(t *testing.T) {
	s := newScene(t)
	s.fill(time.Now())
	letters := s.deadLetters()
	s.root.run("topic create other -p 1", 0, "")
	s.root.run("kafka-acls --add --deny-principal User:eve --operation Read --topic other", 0, "")
	s.eve.run("consume dlq.t --show key", 0, "ann\nbob")
	s.root.pipe("ann:v", "produce other --key-separator :", 0, "")
	s.reject("other", 1, "ann", "ann", "bob")
	s.eve.run("consume dlq.t", 1, "Read")

	s.root.run("erase --topic t --key cid --yes", 0, "No copy is left in topic dlq.t.")
	s.root.run("erase --topic t --key ann --yes", 1, "it also has dead letters of other topics")
	letters.has("ann", "ann", "bob")
	s.root.run("group redrive w --copies --yes", 0, "Sent 2 records back.")
	s.at("t").has("bob", "bob")
	s.root.run("erase --topic dlq.t --key ann --yes", 0, "")
	s.root.run("erase status", 0, "")
}

func TestARestoreKeepsWhichTopicIsACopyOfWhich(t *testing.T) {
	s := newScene(t)
	s.fill(time.Now())
	letters, store := s.deadLetters(), "file://"+t.TempDir()
	s.root.run("kafka-acls --add --deny-principal User:eve --operation Read --topic t", 0, "")
	s.root.run("backup create "+store, 0, "is good")

	elsewhere := newSite(t)
	elsewhere.root.run("backup restore --yes --no-groups "+store, 0, "")
	elsewhere.eve.run("consume dlq.t", 1, "Read")
	elsewhere.root.run("erase --topic t --key ann --yes", 0, "")
	elsewhere.at("dlq.t").has("bob")

	s.root.run("topic delete t --yes", 0, "")
	s.root.run("backup restore --yes --no-groups --topic t "+store, 0, "")
	s.root.run("erase --topic t --key bob --yes", 0, "")
	letters.has("ann")
}

// A run that has read a record ahead of its erasure leaves the target as an erasure does that cannot reach it.
func TestARepartitioningDoesNotFinishWithAnErasedKey(t *testing.T) {
	s := newScene(t)
	s.fill(time.Now())
	const finish = "topic repartition t t2 --finish --quiet 0 --yes"
	s.root.run("topic repartition t t2 -p 2 --partitioner murmur2", 0, "")
	s.root.run("kafka-acls --add --deny-principal User:eve --operation Delete --topic t2", 0, "")
	s.eve.run("erase --topic t --key ann --yes", 1, "")
	s.root.run(finish, 1, "run quire erase for t again")
	s.root.run("erase --topic t --key ann --yes", 0, "")
	s.root.run(finish, 0, "Finished")
	s.at("t2").has("bob")
}
