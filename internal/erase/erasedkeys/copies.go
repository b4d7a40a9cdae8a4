package erasedkeys

import "slices"

// HasRepeated reports whether the keys of a request have been erased from another topic since, by one request or several.
func (g *Registry) HasRepeated(r *Request, topicID [16]byte) bool {
	set := g.Of(topicID)
	if set == nil {
		return false
	}
	x := set.index()
	for d := range slices.Chunk(r.Digests, DigestSize) {
		if !slices.ContainsFunc(x.keys[Digest(d)], func(other *Request) bool { return other.Time >= r.Time }) {
			return false
		}
	}
	return true
}

// NeededBy returns a request of another topic that would no longer count as repeated without r, or nil.
func (g *Registry) NeededBy(r *Request) *Request {
	without := NewRegistry(slices.DeleteFunc(slices.Clone(g.Requests), func(other *Request) bool { return other.ID == r.ID }))
	for _, other := range without.Requests {
		if slices.Contains(other.Copies, r.TopicID) && g.HasRepeated(other, r.TopicID) && !without.HasRepeated(other, r.TopicID) {
			return other
		}
	}
	return nil
}

// StampConfig is a config of a topic that DescribeConfigs returns only if it is asked for by name, and the topic has erase requests.
// Its value changes with each request, so a client that copies the topic can tell that records it has read may be erased now.
const StampConfig = "quire.erasures"
