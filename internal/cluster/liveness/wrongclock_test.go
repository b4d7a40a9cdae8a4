package liveness

import (
	"testing"
	"time"
)

func TestAClockIsWrongOnlyIfAClientAndTheOtherNodesAgree(t *testing.T) {
	var c Clocks
	ahead := time.Now().Add(90 * time.Minute).UnixMilli()
	c.observe("1", ahead)
	if c.Wrong() {
		t.Error("it is wrong before it has refused anything")
	}
	if c.NoteRefused(time.Now().Add(48 * time.Hour).UnixMilli()); c.Wrong() {
		t.Error("it is wrong for a timestamp that every node would refuse")
	}
	if c.NoteRefused(ahead); !c.Wrong() {
		t.Error("it is right against a client and the other node")
	}
	if c.observe("2", time.Now().UnixMilli()); c.Wrong() {
		t.Error("it stays wrong although another node agrees with it")
	}
}
