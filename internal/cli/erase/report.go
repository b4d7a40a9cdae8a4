package erase

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/sorting"
	"github.com/quire-log/quire/internal/cli/command"
	"github.com/quire-log/quire/internal/replica/erase"
)

// A report is what a scan found of a topic's erased keys.
type report struct {
	Topic    string        `json:"topic"`
	Deleted  bool          `json:"deleted"`
	Replaced bool          `json:"replaced"`        // another topic has the name now, and was not scanned
	Found    *int64        `json:"found,omitempty"` // the records that quire erase counted before it erased
	Requests []requestInfo `json:"requests"`
	Copies   []copyInfo    `json:"copies"`
	Erased   bool          `json:"erased"`
}

type requestInfo struct {
	ID   string    `json:"id"`
	Time time.Time `json:"time"`
	Keys int       `json:"keys"`
}

type copyInfo struct {
	Partition *int32 `json:"partition"` // null for a whole broker
	Broker    int32  `json:"broker"`
	Place     string `json:"place"`
	Records   *int64 `json:"records"` // null if it was not scanned
	Problem   string `json:"problem,omitempty"`
}

func (c copyInfo) clean() bool { return c.Records != nil && *c.Records == 0 && c.Problem == "" }

const (
	pollPause = 200 * time.Millisecond
	// failureGrace is how long a replica may fail, or a broker lack the request, before the command stops waiting for it.
	failureGrace = 10 * time.Second
)

type replicaID struct{ broker, partition int32 }

// await waits until the brokers that are up have carried out the requests. It returns why replicas have not.
func (c *cluster) await(requests []erase.Summary, deadline time.Time) (map[replicaID]string, error) {
	progress, working := newStatusLine(c.env), time.Now()
	defer progress.clear()
	for {
		answers, err := c.askAll(erase.Query{Op: erase.OpState, TopicID: requests[0].TopicID}, nil)
		if err != nil {
			return nil, err
		}
		problems := map[replicaID]string{}
		for id, a := range answers {
			if slices.ContainsFunc(requests, func(r erase.Summary) bool {
				return !slices.ContainsFunc(a.Requests, func(known erase.Summary) bool { return known.ID == r.ID })
			}) {
				problems[replicaID{id, -1}] = "it has not received the request: check its connection to the controllers"
			}
			for _, r := range a.Replicas {
				if !r.Pending {
					continue
				}
				if problems[replicaID{id, r.Partition}] = cmp.Or(r.Error, "it is still erasing"); r.Error == "" {
					working = time.Now()
				}
			}
		}
		if len(problems) == 0 || time.Since(working) > failureGrace || time.Now().After(deadline) {
			return problems, nil
		}
		progress.show("Erasing: " + command.Count(int64(len(problems)), "replica") + " left")
		time.Sleep(pollPause)
	}
}

// sayLost names the brokers that are down, each once.
func (c *cluster) sayLost() {
	for _, b := range c.brokers {
		if b.lost != nil && !c.named[b.id] {
			c.named[b.id] = true
			fmt.Fprintf(c.env.Stderr, "Broker %d cannot be checked: %v. It erases its replicas when it is back, before it serves them.\n", b.id, b.lost)
		}
	}
}

// report waits for the requests of one topic, and then scans. keeps I2
func (c *cluster) report(requests []erase.Summary, deadline time.Time) (r *report, err error) {
	// A second try follows a leader election, a reassignment, or a finding that makes a replica erase again.
	for range 2 {
		again := false
		if r, again, err = c.reportOnce(requests, deadline); err != nil || r.Erased || !again {
			break
		}
	}
	return r, err
}

func (c *cluster) reportOnce(requests []erase.Summary, deadline time.Time) (_ *report, again bool, _ error) {
	first := requests[0]
	r := &report{Topic: first.Topic, Deleted: first.TopicDeleted, Copies: []copyInfo{}}
	for _, request := range requests {
		r.Requests = append(r.Requests, requestInfo{request.ID, time.UnixMilli(request.Time).UTC(), request.Keys})
	}
	problems, err := c.await(requests, deadline)
	if err != nil {
		return nil, false, err
	}
	answers, err := c.scan(erase.Query{Op: erase.OpVerify, TopicID: first.TopicID}, deadline)
	if err != nil {
		return nil, false, err
	}
	again, scanned, led := len(problems) == 0, map[replicaID]bool{}, map[int32]bool{}
	for _, b := range c.brokers {
		if problem := problems[replicaID{b.id, -1}]; b.lost != nil || problem != "" {
			if again = false; b.lost != nil {
				problem = b.lost.Error()
			}
			r.Copies = append(r.Copies, copyInfo{Broker: b.id, Place: "broker", Problem: problem})
			continue
		}
		for _, found := range answers[b.id].Copies {
			row := copyInfo{Broker: b.id, Place: found.Place, Problem: found.Error}
			if found.Partition >= 0 {
				row.Partition, row.Records = &found.Partition, &found.Records
			}
			switch id := (replicaID{b.id, found.Partition}); {
			case found.Place == erase.PlaceReplica || found.Place == erase.PlaceRemote:
				if scanned[id], led[id.partition] = true, led[id.partition] || found.Leader; found.Records > 0 {
					row.Problem = cmp.Or(problems[id], row.Problem)
				}
			case found.Records > 0 && problems[id] != "" && strings.HasSuffix(found.Place, "-future"):
				row.Problem = "the replica is moving to this directory, and erases when it has arrived"
			case found.Records > 0:
				row.Problem = "this directory is no longer a replica, and is never changed: delete it"
			}
			r.Copies = append(r.Copies, row)
		}
	}
	if r.Deleted {
		var names []string
		names, err = c.TopicNames()
		r.Replaced = slices.Contains(names, r.Topic)
	} else {
		err = c.addUnscanned(r, first.TopicID, scanned, led)
	}
	if err != nil {
		return nil, false, err
	}
	sorting.SortStableFunc(r.Copies, func(a, b copyInfo) int {
		return cmp.Compare(*cmp.Or(a.Partition, new(int32(-1))), *cmp.Or(b.Partition, new(int32(-1))))
	})
	r.Erased = !slices.ContainsFunc(r.Copies, func(c copyInfo) bool { return !c.clean() })
	return r, again, nil
}

// addUnscanned adds the replicas that no broker scanned, and the partitions whose remote segments no leader looked for.
func (c *cluster) addUnscanned(r *report, topicID [16]byte, scanned map[replicaID]bool, led map[int32]bool) error {
	t, err := c.Topic(r.Topic)
	if err != nil {
		return err
	} else if t.TopicID != topicID {
		return refusal{fmt.Sprintf("topic %s was deleted meanwhile", r.Topic), kerr.UnknownTopicID}
	}
	for _, p := range t.Partitions {
		for _, id := range p.Replicas {
			if !scanned[replicaID{id, p.Partition}] {
				r.Copies = append(r.Copies, copyInfo{Partition: &p.Partition, Broker: id, Place: erase.PlaceReplica, Problem: "its broker did not scan it"})
			}
		}
		if !led[p.Partition] {
			r.Copies = append(r.Copies, copyInfo{Partition: &p.Partition, Broker: -1, Place: erase.PlaceRemote, Problem: "the partition has no leader to look there"})
		}
	}
	return nil
}

const unreachable = `Not reached by an erasure:
  Backups. A restore into this cluster leaves the records out. To remove them, run quire backup create --full, then quire backup prune.
  Old versions in a versioned bucket, snapshots of disks, and blocks that the file system has freed.
  What consumers, mirrors and other topics have copied.
`

func (r *report) print(out io.Writer) {
	var rows [][]string
	left := 0
	for _, c := range r.Copies {
		partition, broker, result := "-", "-", "erased"
		if c.Partition != nil {
			partition = strconv.Itoa(int(*c.Partition))
		}
		if c.Broker >= 0 {
			broker = strconv.Itoa(int(c.Broker))
		}
		if !c.clean() {
			left, result = left+1, cmp.Or(c.Problem, "records are left")
		}
		rows = append(rows, []string{partition, broker, c.Place, command.Cell(c.Records), result})
	}
	if len(rows) > 0 {
		command.WriteTable(out, []string{"PARTITION", "BROKER", "PLACE", "RECORDS LEFT", "RESULT"}, rows)
	}
	switch topic := command.Printable(r.Topic); {
	case !r.Erased:
		fmt.Fprintf(out, "Not finished: %d of %d places may still have records. The brokers go on by themselves. Check with: quire erase status --topic %s\n", left, len(rows), topic)
	case r.Replaced:
		fmt.Fprintf(out, "An earlier topic %s was deleted, and no broker has a copy. These requests do not scan the topic that has the name now: erase again for a report on it.\n", topic)
	case r.Found != nil && *r.Found == 0:
		fmt.Fprintf(out, "No copy is left in topic %s, but none was found before either. If you expected records, check the keys and --key-format.\n", topic)
	case r.Deleted:
		fmt.Fprintf(out, "Topic %s was deleted, and no broker has a copy. Its requests still apply to restores.\n", topic)
	default:
		fmt.Fprintf(out, "No copy is left in topic %s.\n", topic)
	}
}
