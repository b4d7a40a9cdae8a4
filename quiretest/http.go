package quiretest

// HTTPURLs returns the URL at which each node writes and reads records over HTTP. A node keeps its URL across restarts.
// It returns nil unless the cluster was started With("http.listener", "127.0.0.1:0").
func (c *Cluster) HTTPURLs() []string { return c.nodes.HTTPURLs() }
