package ordinary

import (
	"context"
	"syscall"
	"time"
)

// restart ends a node, runs a step, and returns when the node is in sync again.
func (r *run) restart(n *node, signal syscall.Signal, meanwhile func()) {
	down := func() {
		r.stop(signal, n)
		meanwhile()
		r.start(n)
	}
	excused := excuse{against: []*node{n}, stops: true}
	if signal == syscall.SIGKILL {
		excused.guards = ofKill
	}
	r.awaitInSync()
	r.explain(excused, func() {
		if r.replicas == 1 {
			r.outage(down)
		} else {
			down()
		}
		r.awaitInSync()
	})
}

func (r *run) restartEach() { r.rollOut(r.order.Nodes) }

func (r *run) rollOut(binary string) {
	for _, n := range r.cluster {
		r.restart(n, syscall.SIGTERM, func() { n.binary = binary })
	}
	r.awaitService()
}

func (r *run) installPrevious() {
	for _, n := range r.cluster {
		n.binary = r.order.Previous
	}
}

// upgrade also goes back once.
func (r *run) upgrade() {
	r.rollOut(r.order.Nodes)
	r.rollOut(r.order.Previous)
	r.rollOut(r.order.Nodes)
}

func (r *run) killOne() {
	n := pick(r.random, r.activeController(), pick(r.random, r.cluster...))
	r.restart(n, syscall.SIGKILL, func() { r.hold(pick(r.random, 0, 4*time.Second)) })
}

// addLibrdkafka starts the client that is the hardest to bring back after all nodes have stopped, unless the situation has it.
func (r *run) addLibrdkafka() {
	if !r.has("librdkafka") {
		r.startLibrdkafka()
	}
}

// killAll also stops all nodes cleanly, because only such nodes still answer while the others are gone.
func (r *run) killAll() {
	for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
		r.explain(excuse{guards: ofMissingQuorum, stops: true}, func() {
			r.outage(func() {
				r.stop(signal, r.cluster...)
				r.start(r.cluster...)
			})
			r.awaitInSync()
		})
		r.awaitService()
	}
}

// catchUp lets a node miss records of many partitions, which it then fetches from all their leaders at once.
func (r *run) catchUp() {
	const topic = "missed"
	partitions, bytes := 16*r.nodes, 64<<20
	if r.has("full-cards") {
		bytes /= 16
	}
	r.createTopic(topic, partitions)
	n := pick(r.random, r.cluster...)
	r.restart(n, syscall.SIGTERM, func() {
		r.write(topic, partitions, bytes)
		r.Confirm(r.storedBytes(topic, n) == 0, "the stopped node has missed nothing")
	})
	r.await("a node catches up", func(context.Context) error {
		stored := r.storedBytes(topic, r.cluster...)
		return unless(stored >= bytes*r.replicas, "the replicas have %d bytes", stored)
	})
}
