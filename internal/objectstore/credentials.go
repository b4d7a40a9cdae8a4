package objectstore

import (
	"cmp"
	"errors"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// A credentialSource remembers whether its last lookup failed. The SDK's chain hides that, and sends unsigned requests.
// The lookup's error is not kept: it can quote a line of the credentials file. keeps I4
type credentialSource struct {
	credentials.Provider
	name           string
	noID, noSecret atomic.Bool

	late chan credentialLookup // of a lookup that timed out, which still owns Provider; guarded by the SDK's lock
}

type credentialLookup struct {
	value credentials.Value
	err   error
}

// lookupTimeout bounds one source. The SDK runs a credential_process without a deadline, under a lock that every call needs. keeps I2
const lookupTimeout = stallTimeout * 3 / 4

func (s *credentialSource) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	r := credentialLookup{err: errors.New("the lookup has not ended")}
	if s.late == nil {
		done := make(chan credentialLookup, 1)
		go func() {
			v, err := s.Provider.RetrieveWithCredContext(c)
			done <- credentialLookup{v, err}
		}()
		select {
		case r = <-done:
		case <-time.After(lookupTimeout):
			s.late = done
		}
	} else if len(s.late) > 0 {
		r, s.late = <-s.late, nil
	}
	s.noID.Store(r.value.AccessKeyID == "")
	s.noSecret.Store(r.value.SecretAccessKey == "")
	return r.value, r.err
}

func (s *credentialSource) IsExpired() bool { return s.late != nil || s.Provider.IsExpired() }

// environment ignores the white space around a variable, such as the line end of the file that it was read from.
type environment struct{ credentials.EnvAWS }

func (e *environment) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	v, err := e.EnvAWS.RetrieveWithCredContext(c)
	v.AccessKeyID, v.SecretAccessKey, v.SessionToken = strings.TrimSpace(v.AccessKeyID), strings.TrimSpace(v.SecretAccessKey), strings.TrimSpace(v.SessionToken)
	return v, err
}

// credentialSources are tried in order.
type credentialSources []*credentialSource

func newCredentialSources(transport http.RoundTripper) credentialSources {
	all := credentialSources{
		{Provider: &environment{}, name: "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"},
		{Provider: &credentials.FileAWSCredentials{}, name: "the shared credentials file"},
	}
	role := cmp.Or(os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"), os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"), os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI"))
	if role != "" || !strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true") {
		client := &http.Client{Transport: transport, Timeout: stallTimeout / 4}
		all = append(all, &credentialSource{Provider: &credentials.IAM{Client: client}, name: "a web identity, container or instance role"})
	}
	return all
}

func (all credentialSources) chain() *credentials.Credentials {
	var providers []credentials.Provider
	for _, s := range all {
		providers = append(providers, s)
	}
	return credentials.NewChainCredentials(providers)
}

// missing returns a message if no source had credentials or the first had only half of them, or "".
func (all credentialSources) missing() string {
	var names []string
	for _, s := range all {
		switch noID, noSecret := s.noID.Load(), s.noSecret.Load(); {
		case noID && noSecret:
			names = append(names, s.name)
		case noID:
			return "the access key ID is missing from " + s.name
		case noSecret:
			return "the secret access key is missing from " + s.name
		default:
			return ""
		}
	}
	return "no credentials were found in " + strings.Join(names, ", nor in ")
}
