package objectstore

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	ini "gopkg.in/ini.v1"
)

// A credentialChain tries its sources in order. Unlike the SDK's chain, it stops at a source that is configured and fails. So a broker
// never acts under another identity than the configured one. The SDK's lock guards all fields but unsigned. keeps I5
type credentialChain struct {
	sources  []*credentialSource
	current  *credentialSource
	unsigned atomic.Pointer[string] // why the last lookup found no credentials, or nil
}

// An unconfiguredError means that a source is not configured, so the chain continues with the next one.
type unconfiguredError struct{ error }

func newCredentialChain(transport http.RoundTripper) *credentialChain {
	c := &credentialChain{sources: []*credentialSource{
		{Provider: &environment{}, name: "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"},
		{Provider: &profile{}, name: "the shared credentials file"},
	}}
	role := &credentials.IAM{Client: &http.Client{Transport: transport, Timeout: stallTimeout / 4}}
	roleVariable := cmp.Or(
		os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"),
		os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"),
		os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI"))
	if roleVariable != "" {
		c.sources = append(c.sources, &credentialSource{Provider: role, name: "the web identity or container role"})
	} else if !strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true") {
		role.Endpoint = os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT")
		c.sources = append(c.sources, &credentialSource{Provider: role, name: "the instance role", optional: true})
	}
	return c
}

func (c *credentialChain) Retrieve() (credentials.Value, error) {
	return c.RetrieveWithCredContext(nil)
}

func (c *credentialChain) IsExpired() bool { return c.current == nil || c.current.IsExpired() }

// RetrieveWithCredContext returns anonymous credentials if no source is configured, for a server that needs none.
func (c *credentialChain) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	c.current = nil
	c.unsigned.Store(nil)
	var tried []string
	for _, s := range c.sources {
		switch v, err := s.lookUp(cc); {
		case err != nil && (s.optional || errors.As(err, new(unconfiguredError))):
			tried = append(tried, fmt.Sprintf("%s [%v]", s.name, err))
		case err != nil:
			return v, fmt.Errorf("cannot get credentials from %s: %w", s.name, err)
		case v.AccessKeyID == "" && v.SecretAccessKey == "":
			tried = append(tried, s.name)
		case v.AccessKeyID == "":
			return v, errors.New("the access key ID is missing from " + s.name)
		case v.SecretAccessKey == "":
			return v, errors.New("the secret access key is missing from " + s.name)
		default:
			c.current = s
			return v, nil
		}
	}
	c.unsigned.Store(new("no credentials were found in " + strings.Join(tried, ", nor in ")))
	return credentials.Value{SignerType: credentials.SignatureAnonymous}, nil
}

type credentialSource struct {
	credentials.Provider
	name     string
	optional bool                  // a failure counts as "not configured", since the source may simply not exist
	late     chan credentialLookup // gets the result of a lookup that timed out; until then, that lookup owns Provider
}

type credentialLookup struct {
	value credentials.Value
	err   error
}

// lookupTimeout bounds the lookup in one source. The SDK runs a credential_process without a deadline,
// under a lock that every call needs. keeps I2
const lookupTimeout = stallTimeout * 3 / 4

func (s *credentialSource) lookUp(c *credentials.CredContext) (credentials.Value, error) {
	r := credentialLookup{err: fmt.Errorf("the lookup has not ended after %v", lookupTimeout)}
	if s.late == nil {
		done := make(chan credentialLookup, 1)
		go func() {
			v, err := s.RetrieveWithCredContext(c)
			done <- credentialLookup{v, err}
		}()
		select {
		case r = <-done:
		case <-time.After(lookupTimeout):
			s.late = done
		}
	} else if len(s.late) > 0 {
		r = <-s.late
		s.late = nil
	}
	return r.value, r.err
}

// environment is the SDK's source for environment variables, but it trims white space, such as a newline from a secret's file.
type environment struct{ credentials.EnvAWS }

func (e *environment) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	v, err := e.EnvAWS.RetrieveWithCredContext(c)
	v.AccessKeyID = strings.TrimSpace(v.AccessKeyID)
	v.SecretAccessKey = strings.TrimSpace(v.SecretAccessKey)
	v.SessionToken = strings.TrimSpace(v.SessionToken)
	return v, err
}

// profile is the SDK's source for the shared credentials and config files, but it checks the files first.
// The SDK would ignore role_arn, and its errors quote lines of the files, which may hold secrets. keeps I4
type profile struct{ credentials.FileAWSCredentials }

func (p *profile) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	named := strings.TrimSpace(os.Getenv("AWS_PROFILE"))
	p.Profile = cmp.Or(named, "default")
	found := false
	problems := ""
	files := []struct{ variable, base string }{{"AWS_SHARED_CREDENTIALS_FILE", "credentials"}, {"AWS_CONFIG_FILE", "config"}}
	for _, file := range files {
		name := os.Getenv(file.variable)
		isDefault := name == ""
		if isDefault {
			home, err := os.UserHomeDir()
			if err != nil {
				continue
			}
			name = filepath.Join(home, ".aws", file.base)
		}
		parsed, err := ini.Load(name)
		_, unreadable := errors.AsType[*fs.PathError](err)
		switch {
		case unreadable && (isDefault || errors.Is(err, fs.ErrNotExist)):
			problems += "; " + err.Error()
			continue
		case unreadable:
			return credentials.Value{}, err
		case err != nil:
			return credentials.Value{}, fmt.Errorf("%s has a line that is neither [PROFILE] nor KEY = VALUE", name)
		}
		for _, section := range parsed.Sections() {
			if strings.TrimSpace(strings.TrimPrefix(section.Name(), "profile ")) != p.Profile {
				continue
			}
			found = true
			if section.HasKey("role_arn") {
				return credentials.Value{}, fmt.Errorf(
					"the profile %q in %s has role_arn, which is not supported: use credential_process", p.Profile, name)
			}
		}
	}
	switch {
	case found:
		return p.FileAWSCredentials.RetrieveWithCredContext(c)
	case named != "":
		return credentials.Value{}, fmt.Errorf("AWS_PROFILE is %q, and there is no such profile%s", named, problems)
	}
	return credentials.Value{}, unconfiguredError{errors.New("there is no default profile" + problems)}
}
