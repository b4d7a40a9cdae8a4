package journal

import "time"

// The journal writes each byte twice and saves fsyncs. Whether that pays depends on which of the two a disk is short of, and no disk
// says so. So when writes queue for the disk, the logs try both ways, and keep the one that makes more bytes durable in a second.
const (
	// LargeRoundBytes is the size of a log's appends in one group above which it fsyncs its segment instead, while the disk has room.
	LargeRoundBytes = 128 << 10
	// SmallRoundBytes is that size while writes queue. Below it, the partial pages and the inode that an fsync writes exceed the saving.
	SmallRoundBytes = 12 << 10
	// trialRoundBytes is the size that is worth a trial. With less, a volume with the usual limit on writes is faster with the journal.
	trialRoundBytes = 24 << 10

	// A sample lasts sampleTime and has sampleCommits, unless it has lasted sampleTimeMax.
	sampleTime, sampleTimeMax = 250 * time.Millisecond, 2 * time.Second
	sampleCommits             = 4
	// Writes queue if groups are written for busyShare of a sample, and on average take queuedFactor times as long as the quickest.
	busyShare, queuedFactor = 0.8, 3
	// A group counts as the quickest for up to twice quickestTime. That outlasts three verdicts, so one lost trial is not the last.
	quickestTime = 3 * time.Minute
	// A sample is calm if it is worth no trial, and its bytes wait for less than calmWait. Writes also queue when the disk stalls, and a
	// trial would then compare the journal during the stall with the rounds after it. So the journal may first try to catch up, for as
	// many bytes as it has carried in about the last calmSpan of calm. A load that is new, or has grown, soon exceeds that.
	calmWait, calmSpan = 50 * time.Millisecond, 15 * time.Second
	// Writing in place beats the journal if it has gainMin times its rate. But a replica's rate is that of its slowest peer, which may
	// still use its journal. So it also wins with levelMin times the rate, if its commits take at most waitMax times as long.
	gainMin, levelMin, waitMax = 1.1, 0.85, 2.0 / 3
	// missesMax is how many samples in a row it must fail at that. The first also pays for what the segments were behind.
	// A trial is short, and can be wrong. So it is repeated once if the journal stays that long below the rate that it is said to beat.
	missesMax = 2
	// A verdict stands for about verdictMin. Each time that it is confirmed, it stands verdictGrowth times as long, up to verdictMax.
	verdictMin, verdictMax = 10 * time.Second, 2 * time.Minute
	verdictGrowth          = 4
	// It also grows until it is trialsInVerdict times as long as its trial, so that a slow disk spends no more of its time on trials.
	trialsInVerdict = 10
)

// A way says how the logs of a directory make their appends durable.
type way uint8

const (
	journaling way = iota
	probing        // like journaling, but each group is fsynced twice, to learn what an fsync costs without any bytes
	measuring      // like journaling, but the segments are written at once, so that the sample includes the second write
	trying         // like inPlace, until there is a verdict
	inPlace        // the logs fsync their segments in rounds, unless their appends are small
)

func (w way) String() string {
	return [...]string{"journaling", "probing", "measuring", "trying", "in-place"}[w]
}

func (w way) hasRounds() bool { return w >= trying }

// A commit is a group or a round that has ended.
type commit struct {
	isRound bool
	late    bool // a round has given up waiting for its flushes
	took    time.Duration
	bytes   int           // of batches
	probe   time.Duration // the part of took for a second fsync, which had nothing to write
	movable int           // those of a group whose logs had more than trialRoundBytes in it
}

// A sample adds up consecutive commits.
type sample struct {
	began          time.Time
	commits        int
	busy           time.Duration
	bytes, movable int
	waited         float64 // the sum of each commit's bytes times its seconds
}

// A result is how a way has fared in a sample.
type result struct {
	rate float64 // bytes a second
	wait float64 // the seconds of the commit in which the average byte was
}

func (r result) beats(journal result) bool {
	level := r.rate > levelMin*journal.rate
	return r.rate > gainMin*journal.rate || (level && r.wait < waitMax*journal.wait)
}

// timeFor is how long the way would take to make some bytes durable.
func (r result) timeFor(bytes int) time.Duration {
	seconds := max(r.wait, float64(bytes)/max(r.rate, 1))
	return time.Duration(seconds * float64(time.Second))
}

// A recentMin is the shortest duration of the current period of quickestTime, and of the last period that had any.
type recentMin struct {
	periodEnds       time.Time
	current, earlier time.Duration
}

func (m *recentMin) add(now time.Time, d time.Duration) {
	switch {
	case m.periodEnds.IsZero():
		*m = recentMin{now.Add(quickestTime), d, d}
	case now.After(m.periodEnds):
		*m = recentMin{now.Add(quickestTime), d, m.current}
	default:
		m.current = min(m.current, d)
	}
}

func (m *recentMin) value() time.Duration { return min(m.current, m.earlier) }

// A chooser picks the way. It does no I/O, and is guarded by Journal.mu. keeps J11
type chooser struct {
	way        way
	sample     sample
	quickest   recentMin // of the groups
	lastCommit time.Time // its end
	trials     uint64    // that have begun
	calmBytes  float64   // of the recent calm samples
	sinceCalm  float64   // the bytes of the later samples

	journal, inPlace result // of the last sample that judged each
	misses           int    // consecutive probes that were slow, or samples in which the way has not kept its lead over the other

	trialBegan  time.Time     // when probing did
	inPlaceWon  bool          // the last verdict
	verdictTime time.Duration // for how long it stands
	verdictEnds time.Time
	rateToKeep  float64 // the rounds' rate in the trial that the journal has won; 0 if that trial is not to be repeated
}

// countUngathered counts bytes that a log fsyncs in place, outside a round.
func (c *chooser) countUngathered(bytes int) { c.sample.bytes += bytes }

// observe takes a commit that has ended now.
func (c *chooser) observe(now time.Time, done commit) {
	pause := now.Sub(c.lastCommit) - done.took
	if c.lastCommit = now; pause > sampleTimeMax { // the load has ended, which says nothing about either way
		c.way, c.sample, c.calmBytes = journaling, sample{}, 0
	}
	if done.late && c.way.hasRounds() { // all writes would be slow until a sample has shown the same
		if c.way == inPlace {
			c.trialBegan = now // this verdict has cost no trial, so it is a short one
		}
		c.decide(now, false, 0)
		c.way, c.sample = journaling, sample{}
		return
	}
	if c.way == probing && !done.isRound {
		c.way, c.sample = c.afterProbe(now, done), sample{}
		return
	}
	s := &c.sample
	if s.began.IsZero() && c.way == measuring { // this group was filled earlier, so its second copy would be missing from the sample
		*s = sample{began: now}
		return
	}
	if s.began.IsZero() {
		s.began = now.Add(-done.took)
	}
	if !done.isRound {
		c.quickest.add(now, done.took)
	}
	s.bytes += done.bytes
	s.movable += done.movable
	s.waited += float64(done.bytes) * done.took.Seconds()
	if done.isRound == c.way.hasRounds() {
		s.commits++
		s.busy += done.took
	}
	length := now.Sub(s.began)
	if (length >= sampleTime && s.commits >= sampleCommits) || length >= sampleTimeMax {
		c.way = c.next(now, length)
		c.sample = sample{began: now}
	}
}

// afterProbe ends a trial if the fsync itself takes most of a group's time. Rounds need more fsyncs, so writes would wait far longer.
func (c *chooser) afterProbe(now time.Time, group commit) way {
	if group.probe <= (group.took-group.probe)/2 {
		return measuring
	}
	if c.misses++; c.misses < missesMax {
		return probing
	}
	c.decide(now, false, 0)
	return journaling
}

// next returns the way that follows a complete sample.
func (c *chooser) next(now time.Time, length time.Duration) way {
	bytes := float64(c.sample.bytes)
	got := result{rate: bytes / length.Seconds(), wait: c.sample.waited / max(bytes, 1)}
	verdictStands := now.Before(c.verdictEnds)
	switch c.way {
	case journaling:
		if c.misses++; c.rateToKeep < gainMin*got.rate {
			c.misses = 0
		}
		queues := c.worthTrying(length)
		c.sinceCalm += bytes
		if !queues && got.wait < calmWait.Seconds() {
			c.calmBytes = c.calmBytes*max(1-length.Seconds()/calmSpan.Seconds(), 0) + bytes
			c.sinceCalm = 0
		}
		stalled := c.sinceCalm < c.calmBytes
		if queues && (c.inPlaceWon || (!stalled && (!verdictStands || c.misses >= missesMax))) {
			c.trialBegan, c.misses = now, 0
			c.trials++
			return probing
		}
		return journaling
	case probing:
		return probing
	case measuring:
		if c.worthTrying(length) {
			c.journal, c.misses = got, 0
			return trying
		}
		return journaling
	}
	c.inPlace = got
	if c.misses++; got.beats(c.journal) {
		c.misses = 0
	}
	switch {
	case c.way == trying && c.misses == 0:
		c.decide(now, true, 0)
		return inPlace
	case c.way == trying && c.misses == missesMax:
		c.decide(now, false, got.rate)
		return journaling
	case c.way == inPlace && (c.misses == missesMax || !verdictStands):
		return journaling // not probing, after which the sample would count the burst that the disk has saved up
	}
	return c.way
}

// worthTrying reports whether the sample's groups have queued for the disk, and rounds would take a good part of its bytes.
func (c *chooser) worthTrying(length time.Duration) bool {
	s := c.sample
	busy := s.busy.Seconds() >= busyShare*length.Seconds()
	slow := c.inPlaceWon || s.busy > queuedFactor*c.quickest.value()*time.Duration(s.commits) // a lasting load leaves no quick group
	return busy && slow && s.movable > s.bytes/4
}

// decide notes the result of a trial.
func (c *chooser) decide(now time.Time, inPlaceWon bool, rateToKeep float64) {
	if !inPlaceWon && !c.inPlaceWon && now.Before(c.verdictEnds) { // a repeat, which must not move the next trial with the other replicas
		c.rateToKeep, c.misses = 0, 0
		return
	}
	if inPlaceWon != c.inPlaceWon {
		c.verdictTime = 0
	}
	c.inPlaceWon, c.rateToKeep, c.misses = inPlaceWon, rateToKeep, 0
	c.verdictTime = max(verdictGrowth*c.verdictTime, verdictMin)
	for c.verdictTime < trialsInVerdict*now.Sub(c.trialBegan) {
		c.verdictTime *= verdictGrowth
	}
	c.verdictTime = min(c.verdictTime, verdictMax)
	// It ends at a multiple of that time on the wall clock, so that the replicas of a partition make their next trial together.
	// Only a duration is taken from that clock, which may be set.
	wallEnd := now.Add(c.verdictTime).Round(c.verdictTime)
	c.verdictEnds = now.Add(wallEnd.Sub(now))
}

// observe gives the chooser a commit that has just ended. mu is held.
func (j *Journal) observe(done commit) {
	before := j.chooser.way
	j.chooser.observe(time.Now(), done)
	now := j.chooser.way
	j.way.Store(uint32(now))
	if now != before {
		j.o.Log.Debug("the journal changes its way", "directory", j.o.Dir, "from", before, "to", now,
			"journal_bytes_per_second", int64(j.chooser.journal.rate), "in_place_bytes_per_second", int64(j.chooser.inPlace.rate))
	}
}

// HasRounds reports whether appends that bypass the journal are fsynced together.
func (j *Journal) HasRounds() bool { return way(j.way.Load()).hasRounds() }

// LargeBytes is the size of a log's appends in one group above which they bypass the journal now.
func (s *Stream) LargeBytes() int {
	if !s.j.HasRounds() {
		return LargeRoundBytes
	}
	s.j.mu.Lock()
	defer s.j.mu.Unlock()
	return s.largeBytes()
}

// largeBytes is LargeBytes with mu held. Recovery distrusts the unfinished end of a log that the journal does not know. So when its last
// entry has been released, a log in rounds adds another one. keeps J13
func (s *Stream) largeBytes() int {
	if s.j.chooser.way.hasRounds() && s.last >= s.j.oldestGroup() {
		return SmallRoundBytes
	}
	return LargeRoundBytes
}
