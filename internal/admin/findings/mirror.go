package findings

import (
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
)

// Mirrors reports what the mirror has stored about its copies, and the copies that are half open.
func Mirrors(img *metadata.Image) (all []Finding) {
	for t, m := range img.ReadOnlyTopics {
		f := Finding{Kind: Mirror, Subject: t.Name, Topic: t.Name, Fix: m.Fix}
		switch {
		case m.State == private.Promoting || m.State == private.Opening:
			f.Text = "the promotion or failover of topic " + t.Name + " is not complete, and the mirror does not copy it meanwhile"
			f.Fix = "if quire mirror promote or failover is not running, run it again"
		case m.Stopped:
			f.Text, f.Problem = "the mirror of topic "+t.Name+" has stopped: "+m.Finding, true
		case m.Finding != "":
			f.Text = "the mirror of topic " + t.Name + " reports: " + m.Finding
		default:
			continue
		}
		all = append(all, f)
	}
	return all
}

// IsStandby reports whether the cluster has copies.
func IsStandby(img *metadata.Image) bool {
	for _, m := range img.ReadOnlyTopics {
		if m.State.IsCopy() {
			return true
		}
	}
	return false
}
