package jsonschema

// oneCombination compares a combination with a node that is none. It is enough that one part fits, where that proves something.
func (c *comparison) oneCombination(w, r *node, at *place) {
	var candidates []pair
	if r.isCombination() && (r.isSingle || r.kind != allOf) && c.spend(len(r.parts)) {
		for _, part := range r.parts {
			candidates = append(candidates, pair{w, part})
		}
	}
	if w.isCombination() && (w.isSingle || w.kind == allOf) && c.spend(len(w.parts)) {
		for _, part := range w.parts {
			candidates = append(candidates, pair{part, r})
		}
	}
	var cause *finding
	for _, p := range candidates {
		f := c.try(p.w, p.r, at)
		if f == nil {
			return
		}
		if cause == nil && areAlike(p.w, p.r) {
			cause = f
		}
	}
	c.typeChanged(w, r, at, cause)
}

// areAlike reports whether one node may be a changed version of the other, so that their difference explains a finding.
func areAlike(w, r *node) bool { return w.followed().kind == r.followed().kind }

// combinations requires that each part of the smaller combination has a part of its own in the other.
func (c *comparison) combinations(w, r *node, at *place) {
	widens := r.kind == anyOf || (w.isSingle && (r.isSingle || r.kind == oneOf)) || (r.isSingle && w.kind == allOf)
	if w.kind != r.kind && !widens {
		c.report(finding{code: "COMBINED_TYPE_CHANGED", at: at, words: combinationDiffers, written: w, read: r})
		return
	}
	if !c.spend(len(w.parts) + len(r.parts)) {
		return
	}
	m := match(c, w.parts, r.parts, at)
	if len(r.parts) > len(w.parts) && r.kind == allOf {
		c.report(finding{code: "PRODUCT_TYPE_EXTENDED", at: at, words: conditionAdded, read: m.leftReaders()[0]})
	}
	if len(r.parts) < len(w.parts) && w.kind != allOf {
		c.report(finding{code: "SUM_TYPE_NARROWED", at: at, words: alternativeMissing, written: m.leftWriters()[0]})
	}
	if writers, readers := m.leftWriters(), m.leftReaders(); len(writers) > 0 && len(readers) > 0 {
		f := finding{code: "COMBINED_TYPE_SUBSCHEMAS_CHANGED", at: at, words: alternativeMissing, written: writers[0], read: readers[0]}
		if r.kind == allOf {
			f.words = conditionAdded
		}
		f.cause = m.cause()
		c.report(f)
	}
}

// A matching pairs as many of the writer's parts as possible, each with a different part of the reader that reads it.
type matching struct {
	*comparison
	at               *place
	writers, readers []*node
	tried            map[pair]*finding
	writerOf         map[*node]*node // by the reader's part
	isPaired         map[*node]bool  // the writer's parts
}

func match(c *comparison, writers, readers []*node, at *place) *matching {
	m := &matching{c, at, writers, readers, map[pair]*finding{}, map[*node]*node{}, map[*node]bool{}}
	// Most parts do not change. Pairing those first saves trying each with each.
	unchanged := map[digest]*node{}
	for _, r := range readers {
		unchanged[r.identity] = r
	}
	for _, w := range writers {
		if r := unchanged[w.identity]; r != nil && m.writerOf[r] == nil && m.fits(w, r) {
			m.writerOf[r], m.isPaired[w] = w, true
		}
	}
	for _, w := range m.leftWriters() {
		m.isPaired[w] = m.find(w, map[*node]bool{})
	}
	return m
}

func (m *matching) fits(w, r *node) bool {
	f, known := m.tried[pair{w, r}]
	if !known {
		f = m.try(w, r, m.at)
		m.tried[pair{w, r}] = f
	}
	return f == nil
}

// find looks for a reader's part for w: a free one, or else one whose writer's part can move to another.
func (m *matching) find(w *node, visited map[*node]bool) bool {
	if !m.spend(len(m.readers)) {
		return false
	}
	for _, r := range m.readers {
		if m.writerOf[r] == nil && m.fits(w, r) {
			m.writerOf[r] = w
			return true
		}
	}
	for _, r := range m.readers {
		if visited[r] || !m.fits(w, r) {
			continue
		}
		visited[r] = true
		if m.find(m.writerOf[r], visited) {
			m.writerOf[r] = w
			return true
		}
	}
	return false
}

func (m *matching) leftWriters() (left []*node) {
	for _, w := range m.writers {
		if !m.isPaired[w] {
			left = append(left, w)
		}
	}
	return left
}

func (m *matching) leftReaders() (left []*node) {
	for _, r := range m.readers {
		if m.writerOf[r] == nil {
			left = append(left, r)
		}
	}
	return left
}

// cause returns why two parts that are left over and alike do not fit, or nil.
func (m *matching) cause() *finding {
	readers := m.leftReaders()
	for _, w := range m.leftWriters() {
		for _, r := range readers {
			if !m.spend(1) || areAlike(w, r) {
				return m.tried[pair{w, r}]
			}
		}
	}
	return nil
}
