package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/command"
)

// The annotations that the chart's admission policy lets only the Job before an upgrade lower.
const (
	brokersAnnotation     = "quire/brokers"
	controllersAnnotation = "quire/controllers"
	replicasAnnotation    = "quire/replicas"
)

const (
	fieldManager = "quire"
	specKey      = "cluster.json"
)

func (s spec) shrinksTo(next spec) bool {
	return next.Brokers < s.Brokers || next.Controllers < s.Controllers
}

// resize takes the pods that next removes out of the cluster, and readmits those of an earlier scale-down that it has.
func (p *pod) resize(ctx context.Context, r *admin.ClusterReport, next spec) error {
	if next.Brokers < p.Brokers {
		err := p.await(ctx, "the pods that are starting have joined", func() (err error) {
			running := ask(ctx, p.spec, p.members(), "/stopping")
			if r, err = p.report(ctx); err != nil {
				return err
			}
			for id := next.Brokers; id < p.Brokers; id++ { // it could get replicas just before it is removed
				if _, registered := broker(r, member(id)); !registered && r.Decommissioned[id] == "" && running[member(id)] == "false" {
					return fmt.Errorf("%s has not joined", p.podName(member(id)))
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	var leaving, returning []int32
	for id := range max(p.Brokers, next.Brokers) {
		_, registered := broker(r, member(id))
		if id >= next.Brokers && registered {
			leaving = append(leaving, id)
		} else if id < next.Brokers && (r.Decommissioned[id] != "" || slices.Contains(r.Operations.Decommission, id)) {
			returning = append(returning, id)
		}
	}
	if returning != nil {
		if err := p.operator(p.env.Stdout).CancelDecommission(ctx, returning); err != nil {
			return err
		}
	}
	if leaving != nil {
		if err := p.operator(p.env.Stdout).Decommission(ctx, leaving); err != nil {
			return err
		}
		err := p.await(ctx, "the brokers "+units.JoinIDs(leaving, ", ")+" are decommissioned", func() (err error) {
			if r, err = p.report(ctx); err != nil {
				return err
			}
			return p.checkDecommissioned(r, next)
		})
		if err != nil {
			return fmt.Errorf("%w. No pod was removed. The work goes on in the cluster: see quire cluster status, and upgrade again", err)
		}
	}
	return p.removeVoters(ctx, r, next)
}

// checkDecommissioned fails while the cluster has a broker that next removes.
func (s spec) checkDecommissioned(r *admin.ClusterReport, next spec) error {
	for id := next.Brokers; id < s.Brokers; id++ {
		if b, registered := broker(r, member(id)); registered {
			replicas := command.Count(int64(b.Now.Replicas), "replica")
			return fmt.Errorf("broker %d still has %s; %s remain to be copied", id, replicas, units.FormatSize(r.Plan.Bytes))
		}
	}
	return nil
}

// removeVoters takes the vote from the pods that are no controllers of next.
func (p *pod) removeVoters(ctx context.Context, r *admin.ClusterReport, next spec) error {
	for _, v := range r.Quorum.Voters {
		if m := member(v.ID); m == next.controller(m.ordinal()) && !next.votes(m) {
			if err := p.operator(p.env.Stdout).RemoveVoter(ctx, v.ID); err != nil {
				return err
			}
		}
	}
	return nil
}

// shrink writes the lower numbers of next to the release's objects. It asks the cluster again before each write, because
// another Job or an operator may have readmitted a pod. The ConfigMap is last, so that a later Job finishes the work. keeps I4
func (p *pod) shrink(ctx context.Context, next spec) error {
	if !p.shrinksTo(next) {
		return nil
	}
	return p.await(ctx, "the release has its new size", func() error {
		return p.lowerAll(ctx, next, func() error {
			if latest, err := p.latestRevision(ctx); err != nil {
				return err
			} else if latest != p.getenv(revisionVariable) {
				return errOutdated
			}
			r, err := p.report(ctx)
			if err == nil {
				err = p.checkDecommissioned(r, next)
			}
			if err != nil {
				return err
			}
			return p.removeVoters(ctx, r, next)
		})
	})
}

// lowerAll changes each object if it is still as it was before check succeeded.
func (p *pod) lowerAll(ctx context.Context, next spec, check func() error) error {
	brokers, controllers := min(p.Brokers, next.Brokers), min(p.Controllers, next.Controllers)
	lower := func(path string, own func(*object) ([]edit, error)) error {
		o, err := p.callAPI(ctx, http.MethodGet, path)
		if err != nil {
			return err
		}
		for key, known := range map[string]int32{brokersAnnotation: p.Brokers, controllersAnnotation: p.Controllers} {
			if n, err := strconv.Atoi(o.Metadata.Annotations[key]); err == nil && n > int(known) {
				return errOutdated
			}
		}
		edits, err := own(o)
		if err == nil {
			err = check()
		}
		if err != nil {
			return err
		}
		edits = append(edits, annotate(brokersAnnotation, brokers), annotate(controllersAnnotation, controllers))
		return p.patch(ctx, path, o, edits)
	}
	lowerSet := func(m member, from, to int32) error {
		return lower(p.collection("/apis/apps", "statefulsets/"+p.statefulSet(m)), func(o *object) ([]edit, error) {
			if o.Spec.Replicas > from {
				return nil, errOutdated
			}
			return []edit{annotate(replicasAnnotation, to), {"add", "/spec/replicas", min(o.Spec.Replicas, to)}}, nil
		})
	}
	if err := lowerSet(0, p.Brokers, brokers); err != nil {
		return err
	}
	if p.Separate {
		if err := lowerSet(p.controller(0), p.Controllers, controllers); err != nil {
			return err
		}
	}
	return lower(p.collection("/api", "configmaps/"+p.Name), func(o *object) ([]edit, error) {
		s, err := parseSpec([]byte(o.Data[specKey]))
		if err != nil {
			return nil, err
		}
		s.Brokers, s.Controllers = brokers, controllers
		text, err := json.Marshal(s)
		return []edit{{"replace", "/data/" + specKey, string(text)}}, err
	})
}

func annotate(key string, n int32) edit {
	return edit{"replace", "/metadata/annotations/" + strings.ReplaceAll(key, "/", "~1"), fmt.Sprint(n)}
}

// patch changes an object unless somebody else has. It then gives up its ownership of the fields, with which the next
// server-side apply would conflict.
func (p *pod) patch(ctx context.Context, path string, o *object, edits []edit) error {
	path += "?fieldManager=" + fieldManager
	edits = append(edits, edit{"replace", "/metadata/resourceVersion", o.Metadata.ResourceVersion})
	o, err := p.callAPI(ctx, http.MethodPatch, path, edits...)
	if err != nil {
		return err
	}
	for i, fields := range o.Metadata.ManagedFields {
		if entry := fmt.Sprint("/metadata/managedFields/", i); fields.Manager == fieldManager {
			_, err = p.callAPI(ctx, http.MethodPatch, path, edit{"test", entry + "/manager", fieldManager}, edit{Op: "remove", Path: entry})
			return err
		}
	}
	return nil
}
