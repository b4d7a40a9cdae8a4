package kubernetes

import (
	"context"
	"errors"
	"net/http"
	"net/url"
)

const (
	// revisionVariable is a hash of the values that a Job was rendered with.
	revisionVariable = "QUIRE_REVISION"
	revisionLabel    = "quire/revision"
	clusterLabel     = "quire/cluster"
)

var errOutdated = errors.New("other values were applied meanwhile, so this Job removes no pod")

// latestRevision is that of the Job's ServiceAccount, which every tool applies before the Jobs.
func (p *pod) latestRevision(ctx context.Context) (string, error) {
	account, err := p.callAPI(ctx, http.MethodGet, p.collection("/api", "serviceaccounts/"+p.Name+"-upgrade"))
	if err != nil {
		return "", err
	}
	return account.Metadata.Labels[revisionLabel], nil
}

// deleteOutdatedJobs is for kubectl apply, which leaves them. One may still work towards an earlier size, and one that has
// ended would not run again if its values came back. It returns errOutdated if this Job is among them.
func (p *pod) deleteOutdatedJobs(ctx context.Context) error {
	own, path := p.getenv(revisionVariable), p.collection("/apis/batch", "jobs")
	jobs, err := p.callAPI(ctx, http.MethodGet, path+"?labelSelector="+url.QueryEscape(clusterLabel+"="+p.Name))
	if err != nil {
		return err
	}
	latest, err := p.latestRevision(ctx) // after the list, so that no listed Job is newer
	if err != nil {
		return err
	}
	if own != latest {
		err = errOutdated
	}
	for _, job := range jobs.Items {
		if job.Metadata.Labels[revisionLabel] != latest {
			_, failure := p.callAPI(ctx, http.MethodDelete, path+"/"+job.Metadata.Name+"?propagationPolicy=Background")
			err = errors.Join(err, failure)
		}
	}
	return err
}
