package plan

import (
	"context"
	"fmt"
	"net/url"
	"slices"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/serde"
)

// A Cluster is how a plan reaches one. The caller closes both parts.
type Cluster struct {
	// Admin may be nil if only subjects of a registry with a URL are declared.
	*client.Admin
	// Registry is only called if schemas are declared or exported. It returns nil if the cluster has no schema registry.
	Registry func(context.Context) (*serde.Registry, error)
	// AsSuperUser means that the caller is known to be one, so that no change of ACLs can lock it out.
	AsSuperUser bool
	// Prober takes the place of Admin for what is no request of Kafka's protocol. It is for an Admin without connections.
	Prober Prober
}

// A Prober has the methods of client.Admin that need its connections.
type Prober interface {
	QueryAdmin(ctx context.Context, path string, query url.Values) (body []byte, status int, _ error)
	SilentBrokers(ctx context.Context, ids []int32) []int32
}

// A Plan is the difference between a cluster and what is declared.
type Plan struct {
	// ID is that of the Preview for a review that may take hours, so that the records to delete may double.
	ID      string    `json:"id"`
	Changes []*Change `json:"changes"`
	// Notes are about what stays as it is, or could not be checked.
	Notes []string `json:"notes"`
	// Differs is true if there are changes, or a difference that only a note can name.
	Differs bool `json:"differs"`

	cluster   Cluster
	clusterID string
	want      *declared.Set
	work      work
	// unready has what only Apply needs, such as the password of a new user.
	unready []error
}

// An Action is what happens to a thing.
type Action string

// The actions.
const (
	Create Action = "create"
	Update Action = "update"
	Delete Action = "delete"
)

// A Change is all that happens to one thing.
type Change struct {
	Action       Action        `json:"action"`
	Kind         declared.Kind `json:"kind"`
	Name         string        `json:"name"`
	Values       []Value       `json:"values,omitempty"`
	Rights       []Right       `json:"rights,omitempty"`
	Deletions    []Deletion    `json:"deletions,omitempty"`
	Consequences []string      `json:"consequences,omitempty"`

	// topicID and identity tell the thing, or the new content, from another that looks the same in a plan.
	topicID  [16]byte
	identity string
}

// A Value has nil for a side on which it is not set. Default is what applies there, if that is known.
type Value struct {
	Key     string  `json:"key"`
	Old     *string `json:"old"`
	New     *string `json:"new"`
	Default string  `json:"default,omitempty"`
}

// A Right is some ACLs that are created or deleted.
type Right struct {
	Action     Action   `json:"action"`
	Permission string   `json:"permission"`
	Operations []string `json:"operations"`
	Type       string   `json:"type"`
	Name       string   `json:"name"`
	Pattern    string   `json:"pattern"`
	Host       string   `json:"host"`

	text string
}

// A Deletion names records of a topic that go because of a change, at once or later.
type Deletion struct {
	// Topic is "" for any topics that the caller may not describe, or for any of the SilentBroker.
	Topic string `json:"topic"`
	// Which completes "the records", as in "that are older than 1d". It is "" for all.
	Which string `json:"which"`
	// Records is how many there are now at most, or nil if a broker did not tell.
	Records *int64 `json:"records"`
	// Estimated means that Records follows from sizes, so that there may be more.
	Estimated bool `json:"estimated,omitempty"`
	// SilentBroker, if not nil, has not told its defaults, and they decide which records go.
	SilentBroker *int32 `json:"silentBroker,omitempty"`
}

// DeletesRecords reports whether any change has a Deletion.
func (p *Plan) DeletesRecords() bool {
	return slices.ContainsFunc(p.Changes, func(c *Change) bool { return len(c.Deletions) > 0 })
}

// Records returns how many records the plan deletes at most, or -1 if that is not known.
func (p *Plan) Records() (sum int64) {
	for _, c := range p.Changes {
		for _, d := range c.Deletions {
			if d.Records == nil {
				return -1
			}
			sum += *d.Records
		}
	}
	return sum
}

// A planner makes one plan.
type planner struct {
	*Plan
	*reader
	problems []error
	// needs has the rights without which the next plan could not be made.
	needs []need
	// aclsBefore is by principal. It is nil if no user is declared, or the cluster has no authorizer.
	aclsBefore     map[string][]client.ACL
	brokerDefaults lazily[[]defaults]
	// inheritances has what the topics of each broker inherit. Brokers that agree have one.
	inheritances lazily[[]inheritance]
	// withdraws means that the changes of ACLs can take a right from somebody.
	withdraws bool
	// changed has each change of the plan.
	changed map[declared.Ref]*Change
	// onlyCompares leaves out the checks and the consequences.
	onlyCompares bool
}

// Make compares a cluster with what is declared. Its error lists all that the cluster would refuse. keeps I1
func Make(ctx context.Context, c Cluster, want *declared.Set) (*Plan, error) {
	return newPlanner(c, want).make(ctx)
}

func newPlanner(c Cluster, want *declared.Set) *planner {
	plan := &Plan{Changes: []*Change{}, Notes: []string{}, cluster: c, want: want}
	return &planner{Plan: plan, reader: newReader(c), changed: map[declared.Ref]*Change{}}
}

func (p *planner) make(ctx context.Context) (*Plan, error) {
	comparisons := []func(context.Context) error{
		p.compareSettings, p.compareTopics, p.compareSchemas, p.compareUsers, p.compareQuotas, p.compareGroups,
	}
	if !p.onlyCompares {
		comparisons = append(comparisons,
			p.checkStandby, p.validate, p.checkAccess, p.noteDemands, p.noteEndedChecks, p.noteSilent, p.identify)
	}
	for _, compare := range comparisons {
		if err := compare(ctx); err != nil {
			return nil, declared.Join(append(p.problems, err))
		}
		if !p.onlyCompares { // or the wait for a broker would never end
			deadline.Renew(ctx)
		}
	}
	if len(p.problems) > 0 {
		return nil, declared.Join(p.problems)
	}
	return p.Plan, nil
}

func (p *planner) problem(of declared.Ref, err error) {
	p.problems = append(p.problems, p.want.Problem(of, err))
}

func (p *planner) problemf(of declared.Ref, format string, args ...any) {
	p.problem(of, fmt.Errorf(format, args...))
}

func (p *planner) notef(format string, args ...any) {
	p.Notes = append(p.Notes, fmt.Sprintf(format, args...))
}

// change returns the change of a thing, and adds it to the plan if it is the first.
func (p *planner) change(action Action, of declared.Ref) *Change {
	if p.changed[of] == nil {
		p.changed[of] = &Change{Action: action, Kind: of.Kind, Name: of.Name}
		p.Changes, p.Differs = append(p.Changes, p.changed[of]), true
	}
	return p.changed[of]
}

func (c *Change) ref() declared.Ref { return declared.Ref{Kind: c.Kind, Name: c.Name} }

func (c *Change) causef(format string, args ...any) {
	c.Consequences = append(c.Consequences, fmt.Sprintf(format, args...))
}

func (p *planner) identify(ctx context.Context) error {
	if p.admin != nil {
		cluster, err := p.describeCluster(ctx)
		if err != nil {
			return err
		}
		p.clusterID = cluster.ClusterID
	}
	reviewed := p.Preview()
	reviewed.lenient()
	p.ID = reviewed.ID
	return nil
}

// amountsMax keeps an ID short. Further deletions must only keep their number of digits.
const amountsMax = 8

// Preview has what follows from the changes, but not the changes themselves.
// Its terms leave out the new credentials of existing users, which no reviewer without the passwords can see.
func (p *Plan) Preview() *Preview {
	preview := &Preview{}
	preview.Same(p.clusterID)
	var deletions, unknowns int64
	for _, c := range p.Changes {
		reviewed := *c
		if c.Kind == declared.UserKind && c.Action == Update {
			reviewed.Values = slices.DeleteFunc(slices.Clone(c.Values), func(v Value) bool { return v.Old != nil })
		}
		if lines := reviewed.lines(); len(lines) > 0 || c.Kind != declared.UserKind || c.Action != Update {
			preview.Of(c.topicID)
			preview.Same(c.Action, c.ref().String(), c.identity, lines)
		}
		for _, d := range c.Deletions {
			var records int64
			if preview.Sayf(Loss, "%v", d); d.Records == nil {
				unknowns++
			} else {
				records = *d.Records
			}
			if d.SilentBroker != nil {
				continue
			}
			preview.Same(d.Topic, d.Which)
			if deletions++; deletions <= amountsMax {
				preview.About(records)
			} else {
				preview.Same(records > 0, len(fmt.Sprint(records)))
			}
		}
		for _, consequence := range c.Consequences {
			preview.Sayf(Warning, "%s", consequence)
		}
	}
	for _, note := range p.Notes {
		preview.Sayf(Plain, "%s", note)
	}
	preview.AtMost(unknowns)
	return preview
}

// Again makes the plan anew. It follows each wait between Make and Apply.
func (p *Plan) Again(ctx context.Context) (*Plan, error) { return Make(ctx, p.cluster, p.want) }
