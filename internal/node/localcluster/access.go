package localcluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/security/auth"
)

// Access says how clients reach a cluster, and what they may do. The zero value allows everything to everybody on loopback.
type Access struct {
	// Users can log in with PLAIN or SCRAM. If there is one, every client must log in.
	Users []User
	TLS   bool
	// ACLs, unless it is nil, is all that clients may do.
	ACLs []ACL
	// ContainerHost, if set, is the name or address by which a container reaches this machine. It gets a second listener.
	ContainerHost string
}

// A User is a SASL user.
type User struct {
	Name, Password string
	// Source names the variable or the file that the password came from, if any. A person is not shown such a password.
	Source string
}

// An ACL allows or denies operations to a user. quiretest.ACL, which converts to it, documents the fields.
type ACL struct {
	User            string   `json:"user"`
	Operations      []string `json:"operations"`
	Topic           string   `json:"topic"`
	Group           string   `json:"group"`
	TransactionalID string   `json:"transactionalId"`
	Cluster         bool     `json:"cluster"`
	Prefix          bool     `json:"prefix"`
	Deny            bool     `json:"deny"`
}

// IsZero reports whether no option is set.
func (a Access) IsZero() bool {
	return len(a.Users) == 0 && !a.TLS && a.ACLs == nil && a.ContainerHost == ""
}

var hostName = lazy.Regexp(`^[A-Za-z0-9_][A-Za-z0-9_.-]*$`)

// Check refuses options that no client could use, or that hold a misspelt name.
func (a Access) Check() error {
	var names []string
	for _, u := range a.Users {
		switch {
		case u.Name == "" || u.Password == "":
			return fmt.Errorf("user %q: a user needs a name and a password", u.Name)
		case strings.Contains(u.Name, ":"):
			return fmt.Errorf("user %q: expected a name without a colon, not a principal", u.Name)
		case u.Name == nodeUser:
			return fmt.Errorf("user %q: the nodes use that name among themselves", u.Name)
		case slices.Contains(names, u.Name):
			return fmt.Errorf("user %q is given twice", u.Name)
		}
		names = append(names, u.Name)
	}
	if len(names) == 0 {
		names = append(names, auth.Anonymous.Name)
	}
	for _, acl := range a.ACLs {
		if name := strings.TrimPrefix(acl.User, "User:"); name != "*" && !slices.Contains(names, name) {
			return fmt.Errorf("an ACL names the user %q: expected %s, or * for all", acl.User, strings.Join(names, ", "))
		}
		if _, err := acl.creations(); err != nil {
			return fmt.Errorf("an ACL of %s: %w", acl.User, err)
		}
		if acl.allowsConsumer() && !slices.ContainsFunc(a.ACLs, acl.getsGroupFrom) {
			return fmt.Errorf("an ACL of %s: a consumer also needs a group: name one, or * for all; without a group, allow read", acl.User)
		}
	}
	ip := net.ParseIP(a.ContainerHost)
	if a.ContainerHost != "" && (ip.IsUnspecified() || (ip == nil && !hostName().MatchString(a.ContainerHost))) {
		return fmt.Errorf("the container host is %q: expected a name for this machine, such as host.docker.internal", a.ContainerHost)
	}
	return nil
}

func (a ACL) allowsConsumer() bool {
	return !a.Deny && slices.ContainsFunc(a.Operations, func(word string) bool { return strings.EqualFold(word, "consumer") })
}

// getsGroupFrom reports whether another ACL, or the same one, allows something on a group to a user of this one.
func (a ACL) getsGroupFrom(other ACL) bool {
	user, otherUser := strings.TrimPrefix(a.User, "User:"), strings.TrimPrefix(other.User, "User:")
	return other.Group != "" && !other.Deny && (user == otherUser || user == "*" || otherUser == "*")
}

// creations returns one of Kafka's ACLs for each resource and operation.
func (a ACL) creations() (all []client.ACL, _ error) {
	var grant manage.Grant
	for _, word := range a.Operations {
		switch strings.ToLower(word) {
		case "producer":
			grant.Producer = true
		case "consumer":
			grant.Consumer = true
		default:
			grant.Operations = append(grant.Operations, word)
		}
	}
	base := client.ACL{
		ACLPattern: client.ACLPattern{Pattern: kmsg.ACLResourcePatternTypeLiteral},
		ACLEntry:   client.ACLEntry{Principal: manage.PrincipalOf(a.User), Host: "*", Permission: kmsg.ACLPermissionTypeAllow},
	}
	if a.Deny {
		base.Permission = kmsg.ACLPermissionTypeDeny
	}
	if a.Prefix {
		base.Pattern = kmsg.ACLResourcePatternTypePrefixed
	}
	if manage.MatchesNothing(kmsg.ACLResourceTypeTopic, a.Topic, a.Prefix) {
		return nil, fmt.Errorf("no topic can have the name %q: give one name, * for all, or the start of names with prefix", a.Topic)
	}
	for typ, name := range a.resources() {
		operations, err := grant.OperationsOn(typ)
		if err != nil {
			return nil, err
		}
		if len(operations) == 0 {
			return nil, fmt.Errorf("it has no operation for the %s: give one, such as read or write", manage.TypeName(typ))
		}
		for _, operation := range operations {
			creation := base
			creation.Type, creation.Name, creation.Operation = typ, name, operation
			all = append(all, creation)
		}
	}
	if len(all) == 0 {
		return nil, errors.New("it names no topic, group, transactional id or cluster")
	}
	return all, nil
}

func (a ACL) resources() map[kmsg.ACLResourceType]string {
	named := map[kmsg.ACLResourceType]string{}
	for typ, name := range map[kmsg.ACLResourceType]string{
		kmsg.ACLResourceTypeTopic: a.Topic, kmsg.ACLResourceTypeGroup: a.Group, kmsg.ACLResourceTypeTransactionalId: a.TransactionalID,
	} {
		if name != "" {
			named[typ] = name
		}
	}
	if a.Cluster {
		named[kmsg.ACLResourceTypeCluster] = "kafka-cluster"
	}
	return named
}

// storeAccess writes the SCRAM credentials and the ACLs into the metadata, and returns when every node has them.
func (c *Cluster) storeAccess(ctx context.Context) error {
	if len(c.security.Users) == 0 && len(c.security.ACLs) == 0 {
		return nil
	}
	via := ownClient(c.Node(1))
	if err := errors.Join(storeUsers(ctx, via, c.security.Users), storeACLs(ctx, via, c.security.ACLs)); err != nil {
		return err
	}
	return c.awaitMetadata(ctx)
}

// storeUsers sends a request for each mechanism, because one request can name a user only once.
func storeUsers(ctx context.Context, via kmsg.Requestor, users []User) error {
	if len(users) == 0 {
		return nil
	}
	for _, mechanism := range []string{auth.ScramSHA256.Name, auth.ScramSHA512.Name} {
		req := kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: make([]kmsg.AlterUserSCRAMCredentialsRequestUpsertion, len(users))}
		var salting errgroup.Group // it takes milliseconds for each user
		salting.SetLimit(runtime.GOMAXPROCS(0))
		for i, u := range users {
			salting.Go(func() (err error) {
				req.Upsertions[i], err = manage.Upsertion(u.Name, mechanism, u.Password, auth.IterationsMin)
				return err
			})
		}
		if err := salting.Wait(); err != nil {
			return err
		}
		resp, err := req.RequestWith(ctx, via)
		if err != nil {
			return err
		}
		for _, r := range resp.Results {
			if err := client.BrokerError(r.ErrorCode, r.ErrorMessage); err != nil {
				return fmt.Errorf("creating user %q: %w", r.User, err)
			}
		}
	}
	return nil
}

func storeACLs(ctx context.Context, via kmsg.Requestor, acls []ACL) error {
	all, err := aclsOf(acls)
	if err != nil || len(all) == 0 {
		return err
	}
	if err := client.Once(via).CreateACLs(ctx, all); err != nil {
		return fmt.Errorf("creating an ACL: %w", err)
	}
	return nil
}

func aclsOf(acls []ACL) (all []client.ACL, _ error) {
	for _, acl := range acls {
		creations, err := acl.creations()
		if err != nil {
			return nil, err
		}
		all = append(all, creations...)
	}
	return all, nil
}
