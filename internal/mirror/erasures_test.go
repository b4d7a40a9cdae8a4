package mirror_test

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/transfer"
)

// requestErasure has a key erased from the records that a topic with one partition has now.
func (p *place) requestErasure(topic, key string) {
	end := p.read(topic)[0].End
	v, err := p.cluster().View(p.t.Context())
	must.Succeed(p.t, err)
	digest, t := erasedkeys.DigestOf(v.ClusterID, []byte(key)), v.Topics[topic]
	r := erasedkeys.Request{
		ID: strings.ToLower(rand.Text()), Topic: topic, TopicID: t.TopicID, Time: time.Now().UnixMilli(), Salt: v.ClusterID,
		Digests: digest[:],
		Ends:    []erasedkeys.Position{{Epoch: erasedkeys.Epoch(t.Partitions[0].LeaderEpoch), Offset: erasedkeys.Offset(end)}},
	}
	configs, err := r.Configs(metadata.EraseConfigPrefix)
	must.Succeed(p.t, err)
	for key, value := range configs {
		p.configureTopic(topic, key, &value)
	}
}

func (p *place) erase(key string) {
	p.requestErasure("t", key)
	settle()
}

// restart gives the partitions of a single node a new leader epoch.
func (p *place) restart() {
	p.Stop(1)
	p.Restart(1)
	p.reconnect()
}

// operationOf returns the operation of a request of Quire's own, and "" for any other request.
func operationOf(t *testing.T, req kmsg.Request) string {
	var r private.BackupRequest
	if req.Key() == private.BackupKey {
		_, err := r.Decode(req.AppendTo(nil))
		must.Succeed(t, err)
	}
	return r.Op
}

// hideErasures answers as the brokers of release 0.8.0 do.
func (p *place) hideErasures() {
	p.setHook(func(req kmsg.Request, send func() (kmsg.Response, error)) (kmsg.Response, error) {
		if operationOf(p.t, req) == private.BackupErasures {
			return &private.Message{Body: fmt.Appendf(nil, `{"code":%d}`, kerr.InvalidRequest.Code)}, nil
		}
		return send()
	})
}

// keeps I18
func TestAnErasureReachesTheCopy(t *testing.T) {
	for _, running := range []bool{true, false} {
		withPair(t, quire, func(t *testing.T, p *pair) {
			p.from.write("b=1", "a=2")
			p.start()
			if !running {
				p.kill()
			}
			p.from.erase("a")
			p.from.restart()
			p.from.write("a=3")
			if !running {
				p.start()
			}
			settle()
			p.wantState("mirroring", "")
			p.wantEqual()
			same(t, "the copy", p.to.values(), "1 3")
			p.to.erase("b")
			contains(t, p.verify(), "the copy lacks the record at offset 0")
		})
	}
}

// keeps I18
func TestAnErasureOfAnOlderReleaseWaitsForTheUpgrade(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.to.hideErasures()
		p.from.write("a=1", "b=2")
		p.start()
		p.from.erase("a")
		p.from.write("a=3")
		p.wantState("mirroring", "keys were erased")
		contains(t, p.tryPromote(), "run the same quire erase in the other cluster")
		p.to.restart() // so the later record has an earlier leader epoch than the request
		p.to.setHook(nil)
		settle()
		p.wantState("mirroring", "")
		same(t, "the copy", p.to.values(), "2 3")
	})
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.hideErasures()
		p.from.write("a=1")
		p.start()
		p.kill()
		p.from.erase("a")
		p.start()
		p.wantState(mirror.Stopped, "keys were erased")
		p.to.erase("a")
		settle()
		p.wantState("mirroring", "")
		p.promote()
	})
}

// keeps I18
func TestAnErasureReachesTheBatchesThatAreNotWrittenYet(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.start()
		slow := time.Now().Add(4 * time.Second)
		p.to.setHook(func(req kmsg.Request, send func() (kmsg.Response, error)) (kmsg.Response, error) {
			if operationOf(t, req) == private.BackupWrite && strings.Contains(string(req.AppendTo(nil)), "being written") {
				time.Sleep(time.Until(slow))
			}
			return send()
		})
		p.from.write("a=being written")
		time.Sleep(100 * time.Millisecond)
		p.from.write("a=queued", "b=kept")
		time.Sleep(100 * time.Millisecond)
		p.from.erase("a")
		same(t, "the copy", p.to.values(), "kept")
	})
}

// keeps I18
func TestAnErasureSparesWhatIsWrittenAfterAFailover(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.write("a=copied")
		p.start()
		p.from.setHook(func(req kmsg.Request, send func() (kmsg.Response, error)) (kmsg.Response, error) {
			if req.Key() == kmsg.Fetch.Int16() {
				return nil, kerr.RequestTimedOut
			}
			return send()
		})
		settle()
		p.from.write("a=late", "a=later")
		p.from.erase("a")
		p.to.failOver()
		p.to.write("a=new")
		p.to.erase("b") // which applies all requests again
		same(t, "the records", p.to.values(), "new")
	})
}

// keeps I18
func TestErasuresSurviveARoundTrip(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.write("promoted=1", "closed=2", "away=3", "kept=4")
		p.start()
		p.kill()
		p.from.erase("promoted")
		p.promote()
		same(t, "the promoted copy", p.to.values(), "2 3 4")
		p.from.erase("closed")
		p.to.write("closed=5")
		back, _ := p.reverse()
		same(t, "the new main cluster", p.to.values(), "3 4 5")
		must.Succeed(t, p.to.trim("t", 0, 3)) // only the home cluster has the record now
		p.to.erase("away")
		back.promote()
		same(t, "the home cluster", p.from.values(), "4 5")
	})
}

// keeps I18
func TestAnExportHasNoErasedRecord(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.write("ann=older", "bob=older", "early=erased")
		p.start()
		p.kill()
		p.to.erase("early")
		p.from.write("ann=late", "bob=late", "early=returned")
		p.to.failOver()
		must.Succeed(t, p.to.trim("t", 0, 3))
		p.to.erase("ann")
		_, exported := p.reverse()
		same(t, "the export", exported, exports{"t": {"late", "returned"}, "t+older": {"older"}})
	})
}

func TestOnlyAMirrorCopiesAnErasure(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		c := p.from.cluster()
		v, err := c.View(t.Context())
		must.Succeed(t, err)
		logs, err := mirror.LogsOf(v, "t")
		must.Succeed(t, err)
		r := erasedkeys.Request{ID: "x", Salt: "other", Digests: make([]byte, erasedkeys.DigestSize)}
		contains(t, c.AddErasure(t.Context(), r, logs, nil), "Expected one erase request")
	})
	synctest.Test(t, func(t *testing.T) {
		p := newPair(newPlace(t, 1), newPlace(t, 1, authorizer...))
		p.from.CreateTopic("t", 1)
		p.start()
		p.to.createACLs(kadm.NewACLs().Clusters().Allow("User:other").Operations(kadm.OpAll))
		logs := []transfer.Log{{TopicPartition: client.TopicPartition{Topic: "t"}}}
		contains(t, p.to.cluster().AddErasure(t.Context(), erasedkeys.Request{ID: "x"}, logs, nil), "needs Alter on the cluster")
	})
}
