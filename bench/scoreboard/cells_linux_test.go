package scoreboard

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	watchTime = 25 * time.Second
	// A repeated fault is short on two nodes in turn, and then stays on the active controller.
	shortFault, betweenFaults = 4 * time.Second, 8 * time.Second
)

// A cell is one situation of a cluster under one load.
type cell struct {
	situation string
	load      load
	fsync     bool
	play      func(*cluster)
}

func (c cell) name() string {
	if c.fsync {
		return c.situation + "/" + c.load.name + "/fsync"
	}
	return c.situation + "/" + c.load.name + "/no-fsync"
}

func cells() (all []cell) {
	for _, f := range faults {
		for _, step := range f.steps {
			name, play := fmt.Sprintf("lasting/"+f.name, step), f.lasting(step)
			all = append(all, cell{name, even, true, play}, cell{name, even, false, play}, cell{name, light, true, play})
		}
		severe := f.steps[2]
		name, play := fmt.Sprintf("lasting/"+f.name, severe), f.lasting(severe)
		all = append(all, cell{name, skewed, true, play}, cell{name, followed, true, play})
		all = append(all, cell{fmt.Sprintf("consumed/"+f.name, severe), followed, true, withConsumers(play)})
		name, play = fmt.Sprintf("repeated/"+f.name, severe), f.repeated(severe)
		all = append(all, cell{name, even, true, play}, cell{name, light, false, play})
	}
	for _, s := range healthySituations {
		play := func(c *cluster) {
			s.begin(c)
			c.sleep(watchTime)
		}
		all = append(all, cell{"healthy/" + s.name, even, true, play}, cell{"healthy/" + s.name, light, false, play})
	}
	return all
}

// withConsumers has four consumers read the load, so that leaders send more to clients than to followers.
func withConsumers(play func(*cluster)) func(*cluster) {
	return func(c *cluster) {
		for range 4 {
			consumer := c.client("readers", kgo.ConsumeTopics("orders"))
			c.repeat(20*time.Millisecond, func(ctx context.Context) error {
				consumer.PollFetches(ctx) // a fetch may fail during the fault
				return nil
			})
		}
		play(c)
	}
}

func (f fault) lasting(step int) func(*cluster) {
	return func(c *cluster) { f.hold(c, c.nodes[0], step, watchTime) }
}

func (f fault) repeated(step int) func(*cluster) {
	return func(c *cluster) {
		for _, n := range c.nodes[:2] {
			f.hold(c, n, step, shortFault)
			c.sleep(betweenFaults)
		}
		f.hold(c, c.nodes[2], step, watchTime)
	}
}

func (f fault) hold(c *cluster, n *node, step int, duration time.Duration) {
	end := f.begin(c, n, step)
	n.sickFrom, n.sickUntil = time.Now(), time.Now().Add(duration)
	c.tb.Logf("%s: node %d has the fault", n.sickFrom.Format(time.StampMilli), n.id)
	c.sleep(duration)
	end()
}

func (c cell) measure(on *cluster) score {
	writes := on.startLoad(c.load)
	on.sleep(2 * time.Second)
	began := time.Now()
	c.play(on)
	s := writes.score(began, on.nodes)
	s.Verdicts, s.NeedlessMoves = on.countVerdicts()
	return s
}
