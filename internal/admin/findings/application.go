package findings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/quota"
)

// ClientsMax bounds the clients that one finding lists.
const ClientsMax = 10

// A Client is an application's process. What is not known of it is empty.
type Client struct {
	User string `json:"user,omitempty"`
	ID   string `json:"clientId,omitempty"`
	Host string `json:"host,omitempty"`
}

// JoinClients sorts the clients of several lists, and keeps ClientsMax different ones.
func JoinClients(lists ...[]Client) []Client {
	all := slices.SortedFunc(slices.Values(slices.Concat(lists...)), func(a, b Client) int {
		return cmp.Or(cmp.Compare(a.User, b.User), cmp.Compare(a.ID, b.ID), cmp.Compare(a.Host, b.Host))
	})
	all = slices.Compact(all)
	return all[:min(len(all), ClientsMax)]
}

// describeClients names the first few.
func describeClients(all []Client) string {
	const shown = 3
	var names []string
	for _, c := range all[:min(len(all), shown)] {
		name := "a client"
		if c.ID != "" {
			name = fmt.Sprintf("client %q", c.ID)
		}
		if c.Host != "" {
			name += " at " + c.Host
		}
		names = append(names, name)
	}
	if len(all) > shown {
		return strings.Join(names, ", ") + " and others"
	}
	return strings.Join(names, ", ")
}

// A Refusal is what one broker keeps refusing a client: its login, or an operation. It has ages, so that clocks need not agree.
type Refusal struct {
	Client  Client `json:"client"`
	Count   int64  `json:"count"`
	SinceMs int64  `json:"sinceMs"`
	AgeMs   int64  `json:"ageMs"` // of the last one, which the fields below describe
	Reason  string `json:"reason"`
	// Listener is set for a login.
	Listener string `json:"listener,omitempty"`
	Access   Access `json:"access,omitzero"`
}

// An Access is an operation on a resource.
// Its numbers are the protocol's, since a node may get one that it has no name for.
type Access struct {
	Operation int8   `json:"operation"`
	Resource  int8   `json:"resource"`
	Name      string `json:"name"`
}

// Type returns the type of the resource.
func (a Access) Type() acl.ResourceType { return acl.ResourceType(a.Resource) }

// Refused returns one finding for the logins of each user, one for all unknown names, and one for each access that a user lacks.
func Refused(all []Refusal) (found []Finding) {
	type subject struct {
		user   string
		access Access
	}
	var subjects []subject
	alike := map[subject][]Refusal{}
	for _, r := range all {
		s := subject{r.Client.User, r.Access}
		if alike[s] == nil {
			subjects = append(subjects, s)
		}
		alike[s] = append(alike[s], r)
	}
	for _, s := range subjects {
		found = append(found, refusalFinding(alike[s]))
	}
	return found
}

func refusalFinding(alike []Refusal) Finding {
	last := slices.MinFunc(alike, func(a, b Refusal) int { return cmp.Compare(a.AgeMs, b.AgeMs) })
	var count, sinceMs int64
	var clients []Client
	for _, r := range alike {
		count, sinceMs, clients = count+r.Count, max(sinceMs, r.SinceMs), append(clients, r.Client)
	}
	f := Finding{Kind: LoginsFailing, Subject: "client", Clients: JoinClients(clients)}
	how := fmt.Sprintf("%s in %s, from %s", units.Count(count, "time"), units.FormatAge(sinceMs), describeClients(f.Clients))
	switch user, access := last.Client.User, last.Access; {
	case access != Access{}:
		f.Kind = Denied
		f.Text = fmt.Sprintf("user %q keeps being denied %s: %s. The cause: %s", user, access, how, last.Reason)
		f.Fix = "if it should have that right, " + access.grantTo(user) + "; otherwise correct the names that the application uses"
		f.Topic, f.Group = access.nameIf(acl.Topic), access.nameIf(acl.Group)
	case user == "":
		f.Text = fmt.Sprintf("logins that name no local user keep failing on listener %s: %s. The cause: %s",
			last.Listener, how, last.Reason)
		f.Fix = "correct that client's user name, token or certificate; quire user list shows the users"
	default:
		f.Text = fmt.Sprintf("the logins of user %q keep failing on listener %s: %s. The cause: %s", user, last.Listener, how, last.Reason)
		f.Fix = "give that client the user's current password or certificate, and a mechanism for which the user has one; " +
			"if the client is not yours, somebody is guessing"
	}
	return f
}

func (a Access) String() string {
	if a.Type() == acl.Cluster {
		return fmt.Sprintf("%v on the cluster", acl.Operation(a.Operation))
	}
	return fmt.Sprintf("%v on %s %q", acl.Operation(a.Operation), strings.ToLower(a.Type().String()), a.Name)
}

func (a Access) nameIf(resource acl.ResourceType) string {
	if a.Type() != resource {
		return ""
	}
	return a.Name
}

// A QuotaUse is what one broker knows of the clients that share a quota. A group's coordinator knows its members, and the leaders of
// its partitions know whether they wait.
type QuotaUse struct {
	Subject quota.Subject `json:"subject"`
	Broker  int32         `json:"broker"`
	Held    bool          `json:"held,omitempty"`
	Limit   float64       `json:"limit,omitempty"` // 0 if the caller may not see it
	// Clients are those that have waited for the quota.
	Clients []Client            `json:"clients,omitempty"`
	Members map[string][]Client `json:"members,omitempty"` // by group
}

// HeldBack returns a finding for each group that a quota holds back, or one for the quota if no group uses it.
func HeldBack(uses []QuotaUse) (found []Finding) {
	var held []quota.Subject
	bySubject := map[quota.Subject][]QuotaUse{}
	for _, u := range uses {
		if bySubject[u.Subject] = append(bySubject[u.Subject], u); u.Held && !slices.Contains(held, u.Subject) {
			held = append(held, u.Subject)
		}
	}
	for _, subject := range held {
		found = append(found, quotaFindings(bySubject[subject])...)
	}
	return found
}

func quotaFindings(uses []QuotaUse) (found []Finding) {
	var brokers []int32
	var waiting []Client
	var limit float64
	members := map[string][]Client{}
	for _, u := range uses {
		if u.Held {
			brokers, waiting, limit = append(brokers, u.Broker), JoinClients(waiting, u.Clients), u.Limit
		}
		for group, clients := range u.Members {
			members[group] = JoinClients(members[group], clients)
		}
	}
	slices.Sort(brokers)
	s := uses[0].Subject
	cause := fmt.Sprintf("the quota %s%s of %s on %s", s.Kind, describeLimit(s.Kind, limit), describeEntity(s.Client),
		units.Nodes("broker", brokers))
	raise := "raise it with quire quota set" + entityFlags(s.Client) + " " + quotaFlags[s.Kind]
	for group, clients := range members {
		found = append(found, Finding{
			Kind: Throttled, Subject: "group", Group: group, Clients: clients,
			Text: fmt.Sprintf("group %q is held back by %s, which its members use: %s", group, cause, describeClients(clients)),
			Fix:  raise + "; more consumers would only share that quota",
		})
	}
	if len(found) > 0 {
		return found
	}
	f := Finding{Kind: Throttled, Subject: "client", Clients: waiting, Text: "clients are held back by " + cause}
	if f.Fix = raise + ", unless the limit is meant for this load"; len(waiting) > 0 {
		f.Text += ": " + describeClients(waiting)
	}
	return []Finding{f}
}

var quotaFlags = map[quota.Kind]string{
	quota.Produce: "--produce SIZE", quota.Fetch: "--consume SIZE", quota.RequestTime: "--request-time PERCENT",
	quota.Mutations: "--mutations N", quota.Connections: "--connections N",
}

func describeLimit(kind quota.Kind, limit float64) string {
	switch {
	case limit == 0:
		return ""
	case kind == quota.Produce || kind == quota.Fetch:
		return " (" + units.FormatSize(int64(limit)) + "/s)"
	}
	return fmt.Sprintf(" (%g)", limit)
}

// entityParts returns the parts of a client that have a name, with their words and flags.
func entityParts(c quota.Client) [][3]string {
	all := [][3]string{{c.User, "user", "--user"}, {c.ID, "client id", "--client-id"}, {c.IP, "address", "--ip"}}
	return slices.DeleteFunc(all, func(part [3]string) bool { return part[0] == "" })
}

func describeEntity(c quota.Client) string {
	var words []string
	for _, part := range entityParts(c) {
		words = append(words, fmt.Sprintf("%s %q", part[1], part[0]))
	}
	return cmp.Or(strings.Join(words, " with "), "further clients")
}

func entityFlags(c quota.Client) (flags string) {
	for _, part := range entityParts(c) {
		flags += " " + part[2] + " " + textfile.ShellQuote(part[0])
	}
	return flags
}

// SortApplications orders the findings of applications, and keeps at most perKindMax of each kind. Unlike Merge it joins none, because
// those of one topic can be about different users.
func SortApplications(all []Finding) []Finding {
	slices.SortStableFunc(all, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic),
			cmp.Compare(a.Text, b.Text))
	})
	return bounded(all)
}

// grantTo gives a producer or a consumer all that it needs, since Describe is only the first thing that it is denied.
func (a Access) grantTo(user string) string {
	op, name := acl.Operation(a.Operation), textfile.ShellQuote(a.Name)
	run := "run quire acl add " + textfile.ShellQuote(user)
	flag, known := map[acl.ResourceType]string{
		acl.Topic: " --topic " + name, acl.Group: " --group " + name, acl.TransactionalID: " --transactional-id " + name,
		acl.Cluster: " --cluster",
	}[a.Type()]
	switch {
	case !known:
		return "add it with quire kafka-acls"
	case a.Type() == acl.Topic && op == acl.Describe:
		return run + " --producer" + flag + ", or the same with --consumer"
	case a.Type() == acl.TransactionalID || (a.Type() == acl.Topic && op == acl.Write):
		return run + " --producer" + flag
	case a.Type() != acl.Cluster && (op == acl.Read || op == acl.Describe):
		return run + " --consumer" + flag
	}
	return run + " --operation " + op.String() + flag
}
