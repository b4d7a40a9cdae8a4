package metadata

// ConfigsVersion is equal for two images only if their configs are.
func (i *Image) ConfigsVersion() any { return i.configs }

// IgnoresRetention reports whether a broker, which may be nil, is registered without Quire's rules.
func (b *Broker) IgnoresRetention() bool {
	return b != nil && !b.HasQuiresRules()
}
