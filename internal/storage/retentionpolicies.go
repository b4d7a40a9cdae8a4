package storage

import (
	"fmt"

	"github.com/quire-log/quire/internal/base/units"
)

// A retentionPolicy is one reason to delete segments. It is asked about each segment, oldest first, until it keeps one.
type retentionPolicy struct {
	name    string
	applies func(v *retentionView) bool
	// local means that it bounds the local disk, so that every replica applies it. In a tiered log, it deletes only local copies
	// of remote segments.
	local bool
	// waits means that it leaves the segments that a Floor keeps.
	waits bool
	// begin starts a pass. Its result returns why segment i is deleted, or "" to keep it.
	begin func(v *retentionView) func(i int) (cause string, err error)
}

const retentionMsKey = "retention.ms"

var retentionPolicies = []retentionPolicy{
	{
		name:    "log start offset",
		applies: func(*retentionView) bool { return true },
		begin: func(v *retentionView) func(int) (string, error) {
			return func(i int) (string, error) {
				closed := i+1 < len(v.Segments)
				if v.endOf(i) <= v.start && (closed || v.log.DiskFull()) {
					if expiry := v.Segments[i].expiry; expiry != nil {
						return *expiry, nil
					}
					return fmt.Sprintf("it is below the log start offset %d", v.start), nil
				}
				return "", nil
			}
		},
	},
	sizePolicy("retention.bytes", false, func(c *Config) int64 { return c.RetentionBytes }),
	agePolicy(retentionMsKey, false, func(c *Config) int64 { return c.RetentionMs }),
	sizePolicy("local.retention.bytes", true, func(c *Config) int64 { return c.LocalRetentionBytes }),
	agePolicy("local.retention.ms", true, func(c *Config) int64 { return c.LocalRetentionMs }),
	{
		// Kafka has no such limit for all logs of a disk together.
		name:    "retention.disk.percent",
		applies: func(v *retentionView) bool { return v.cfg.Delete },
		local:   true,
		begin: func(v *retentionView) func(int) (string, error) {
			return func(i int) (string, error) {
				if i < v.overBudget {
					return "retention.disk.percent is exceeded, and it is among the oldest segments of the disk", nil
				}
				return "", nil
			}
		},
	},
}

// limited reports whether local or total retention applies. Total retention reaches the local segments only when no
// older remote ones are left.
func (v *retentionView) limited(local bool) bool {
	if local {
		return v.cfg.Tiered && !v.cfg.RemoteCopyDisabled
	}
	return v.cfg.Delete && (!v.cfg.Tiered || v.start >= v.Segments[0].base)
}

func sizePolicy(name string, local bool, limit func(*Config) int64) retentionPolicy {
	on := func(v *retentionView) bool { return v.limited(local) && limit(v.cfg) >= 0 }
	return retentionPolicy{name, on, local, !local, func(v *retentionView) func(int) (string, error) {
		over := v.log.Size() - limit(v.cfg)
		return func(i int) (string, error) {
			size := v.Segments[i].size.Load()
			if over-size < 0 {
				return "", nil
			}
			over -= size
			return fmt.Sprintf("%s is %s, and the log has %s more", name, units.FormatSize(limit(v.cfg)), units.FormatSize(over+size)), nil
		}
	}}
}

func agePolicy(name string, local bool, limit func(*Config) int64) retentionPolicy {
	on := func(v *retentionView) bool { return v.limited(local) && limit(v.cfg) >= 0 }
	return retentionPolicy{name, on, local, !local, func(v *retentionView) func(int) (string, error) {
		return func(i int) (string, error) {
			ms, err := v.Segments[i].LargestTimestamp()
			if err != nil || ms > v.now || v.now-ms <= limit(v.cfg) {
				return "", err
			}
			return fmt.Sprintf("%s is %s, and its newest record is %s old",
				name, units.FormatAge(limit(v.cfg)), units.FormatAge(v.now-ms)), nil
		}
	}}
}
