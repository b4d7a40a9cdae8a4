package ordinary

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// A part is a condition, an operation or a kind of client. A run calls those of its functions that are set, in their order here.
type part struct {
	name  string
	needs []feature
	// fits reports whether the part is possible and ordinary in a situation.
	fits func(situation) bool

	configure func(*run) // before the nodes start
	prepare   func(*run) // on an idle cluster
	begin     func(*run) // starts what lasts for the whole run, and calls run.atEnd for its proof
	act       func(*run) // one part after the other, beside all that has begun
}

// allParts has the order in which parts begin and act.
func allParts() []part { return slices.Concat(operations(), conditions(), applications(), loads()) }

type situation struct {
	seed            uint64 // for what its parts choose, such as a node or a setting
	nodes, replicas int
	fsync           bool
	names           []string // of its parts
}

// shuffle selects the order of the rows. After a change of the tables, take one with which TestSeedsReachEachPartAndShape passes.
const shuffle = 974

// draw returns the situation of a seed. Consecutive seeds take the rows of each table in turn, so that a few seeds have nearly all.
// Each round through a table has another order. The shape of the cluster and up to four more parts are random.
func draw(seed uint64) situation {
	random := rand.New(rand.NewPCG(seed, shuffle))
	s := situation{seed: seed}
	tables := [][]part{conditions(), operations(), loads(), applications()}
	for _, table := range tables {
		size := uint64(len(table))
		order := rand.New(rand.NewPCG(seed/size, shuffle+size)).Perm(len(table))
		turn := seed
		for !s.addInAnyShape(table[order[turn%size]].name, random) {
			turn++
		}
	}
	for _, table := range tables {
		if larger := s.with(pick(random, table...).name); random.IntN(3) == 0 && larger.check() == nil {
			s = larger
		}
	}
	return s
}

// addInAnyShape adds a part, if it can draw a cluster that all parts fit.
func (s *situation) addInAnyShape(name string, random *rand.Rand) bool {
	larger := s.with(name)
	for range 100 {
		larger.nodes = pick(random, 1, 1, 3, 3, 3, 3, 3, 3, 3, 6, 6, 20)
		larger.replicas = min(larger.nodes, pick(random, 1, 2, 3, 3, 3))
		larger.fsync = pick(random, true, false)
		if larger.check() == nil {
			*s = larger
			return true
		}
	}
	return false
}

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func (s situation) with(name string) situation {
	if !s.has(name) {
		s.names = append(slices.Clone(s.names), name)
	}
	return s
}

// has reports whether the situation has any of these parts.
func (s situation) has(names ...string) bool {
	return slices.ContainsFunc(s.names, func(name string) bool { return slices.Contains(names, name) })
}

// matches reports whether the situation's text has each word of a pattern. A word such as "nodes=3|nodes=6" has alternatives.
func (s situation) matches(pattern string) bool {
	words := strings.Fields(s.String())
	for _, wanted := range strings.Fields(pattern) {
		if !slices.ContainsFunc(strings.Split(wanted, "|"), func(word string) bool { return slices.Contains(words, word) }) {
			return false
		}
	}
	return true
}

func (s situation) parts() []part {
	return slices.DeleteFunc(allParts(), func(p part) bool { return !s.has(p.name) })
}

// heavy reports whether the situation counts as two jobs. Slow disks do, because strace stops each system call.
func (s situation) heavy() bool { return s.nodes > 6 || s.has("many-topics", "slow-disks") }

func (s situation) check() error {
	if s.nodes < 1 || s.nodes == 2 || s.nodes > 50 {
		return fmt.Errorf("nodes=%d: a cluster has 1 node, or 3 to 50", s.nodes)
	}
	if most := min(s.nodes, 3); s.replicas < 1 || s.replicas > most {
		return fmt.Errorf("replicas=%d: this cluster can have 1 to %d", s.replicas, most)
	}
	for _, p := range s.parts() {
		if p.fits != nil && !p.fits(s) {
			return fmt.Errorf("%s does not fit %q; internal/testing/ordinary/README.md says what it needs", p.name, s)
		}
	}
	return nil
}

func (s situation) String() string {
	return fmt.Sprintf("seed=%d nodes=%d replicas=%d fsync=%t %s", s.seed, s.nodes, s.replicas, s.fsync, strings.Join(s.names, " "))
}

// parseSituation is the reverse of String. What the text leaves out is as in the cluster of quire init --nodes 3.
func parseSituation(text string) (s situation, err error) {
	s = situation{nodes: 3, fsync: true}
	var known []string
	for _, p := range allParts() {
		known = append(known, p.name)
	}
	slices.Sort(known)
	for _, word := range strings.Fields(strings.ReplaceAll(text, ",", " ")) {
		switch key, value, _ := strings.Cut(word, "="); {
		case key == "seed":
			s.seed, err = strconv.ParseUint(value, 10, 64)
		case key == "nodes":
			s.nodes, err = strconv.Atoi(value)
		case key == "replicas":
			s.replicas, err = strconv.Atoi(value)
		case key == "fsync":
			s.fsync, err = strconv.ParseBool(value)
		case slices.Contains(known, word):
			s = s.with(word)
		default:
			err = fmt.Errorf("use seed=, nodes=, replicas=, fsync= and these parts: %s", strings.Join(known, " "))
		}
		if err != nil {
			return s, fmt.Errorf("%q: %w", word, err)
		}
	}
	if !strings.Contains(text, "replicas=") {
		s.replicas = min(s.nodes, 3)
	}
	return s, s.check()
}
