package quiretest

// WithoutPatience makes Restart wait for no other call.
func (c *Cluster) WithoutPatience() *Cluster {
	c.majorityWait = 0
	return c
}
