package manage

import (
	"context"
	"crypto/pbkdf2"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/security/auth"
)

// SaltSize is the length of a new credential's salt.
const SaltSize = 26

var scramHashes = []*auth.ScramHash{auth.ScramSHA256, auth.ScramSHA512}

// ScramHash returns the hash of a SCRAM mechanism, ignoring the name's case. It returns nil for an unknown mechanism.
func ScramHash(mechanism string) *auth.ScramHash {
	for _, h := range scramHashes {
		if strings.EqualFold(h.Name, mechanism) {
			return h
		}
	}
	return nil
}

// Credentials are a user's SCRAM mechanisms, with their iterations.
type Credentials map[string]int32

// NewUser returns the credentials that a new user gets: one for each mechanism or, if only is not empty, one for that mechanism.
func NewUser(name, only string) (Credentials, error) {
	wanted := Credentials{}
	for _, h := range scramHashes {
		if only == "" || h == ScramHash(only) {
			wanted[h.Name] = auth.IterationsMin
		}
	}
	if len(wanted) == 0 {
		return nil, fmt.Errorf("the mechanism must be %s or %s", scramHashes[0].Name, scramHashes[1].Name)
	}
	if bare, ok := strings.CutPrefix(name, "User:"); ok {
		return nil, fmt.Errorf("%q is a principal; the user's name is %q", name, bare)
	}
	return wanted, nil
}

// Users returns the credentials in a response, by user.
func Users(resp *kmsg.DescribeUserSCRAMCredentialsResponse) map[string]Credentials {
	users := map[string]Credentials{}
	for _, r := range resp.Results {
		users[r.User] = Credentials{}
		for _, info := range r.CredentialInfos {
			if h := auth.ScramByNumber(info.Mechanism); h != nil {
				users[r.User][h.Name] = info.Iterations
			}
		}
	}
	return users
}

// Upsertion returns the request entry that sets a credential. It holds the salted password, never the password itself.
// mechanism must be one that ScramHash knows. keeps I3
func Upsertion(user, mechanism, password string, iterations int32) (u kmsg.AlterUserSCRAMCredentialsRequestUpsertion, err error) {
	h := ScramHash(mechanism)
	u.Name = user
	u.Mechanism = h.Number
	u.Iterations = iterations
	u.Salt = make([]byte, SaltSize)
	rand.Read(u.Salt) // never fails
	if u.SaltedPassword, err = pbkdf2.Key(h.New, password, u.Salt, int(iterations), h.Size); err != nil {
		err = fmt.Errorf("salting the password of %s: %w", user, err)
	}
	return u, err
}

// SendCredentials sends a request, and returns the error in its response.
type SendCredentials func(*kmsg.AlterUserSCRAMCredentialsRequest) error

// SetPassword sets a user's password for each of these credentials.
func (c Credentials) SetPassword(user, password string, send SendCredentials) error {
	return c.each(func(mechanism string) error {
		u, err := Upsertion(user, mechanism, password, c[mechanism])
		if err != nil {
			return err
		}
		return send(&kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{u}})
	})
}

// Delete deletes these credentials of a user.
func (c Credentials) Delete(user string, send SendCredentials) error {
	return c.each(func(mechanism string) error {
		deletion := kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: user, Mechanism: ScramHash(mechanism).Number}
		return send(&kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{deletion}})
	})
}

// each calls change for one mechanism at a time, because a request may not name a user twice.
func (c Credentials) each(change func(mechanism string) error) error {
	for i, mechanism := range slices.Sorted(maps.Keys(c)) {
		err := change(mechanism)
		if err != nil && i > 0 {
			return fmt.Errorf("the credential for %s was not changed, but the other one was: %w", mechanism, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// DescribeUsers returns the SCRAM credentials of every user.
func DescribeUsers(ctx context.Context, a *client.Admin) (map[string]Credentials, error) {
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	resp, err := client.Call[*kmsg.DescribeUserSCRAMCredentialsResponse](ctx, a, "describeUserScramCredentials", req)
	if err == nil {
		err = client.BrokerError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return nil, client.Needs(err, "Describe on the cluster")
	}
	for _, r := range resp.Results {
		if err := client.BrokerError(r.ErrorCode, r.ErrorMessage); err != nil {
			return nil, err
		}
	}
	return Users(resp), nil
}
