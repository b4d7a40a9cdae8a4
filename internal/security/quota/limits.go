package quota

import (
	"net/netip"

	"github.com/quire-log/quire/internal/metadata"
)

// A Kind is a quota's key in AlterClientQuotas.
type Kind string

// The quotas.
const (
	Produce     Kind = "producer_byte_rate"
	Fetch       Kind = "consumer_byte_rate"
	RequestTime Kind = "request_percentage"
	Mutations   Kind = "controller_mutation_rate"
	Connections Kind = "connection_creation_rate"
)

// A Client is whose usage is measured together. Parts that the deciding entity does not have are empty.
type Client struct{ User, ID, IP string }

// A part of an entity is absent, the default, or a name.
type part struct {
	present, named bool
	name           string
}

var absent, byDefault = part{}, part{present: true}

func named(name string) part { return part{true, true, name} }

type entity struct{ user, id, ip part }

// limits are one version of the quotas, arranged for lookup. They are immutable.
type limits struct {
	version any
	byKind  map[Kind]map[entity]float64
}

func newLimits(img *metadata.Image) *limits {
	l := &limits{img.QuotasVersion(), map[Kind]map[entity]float64{}}
	for q := range img.Quotas() {
		var e entity
		for _, in := range q.Entity {
			p := byDefault
			if in.Name != nil {
				p = named(*in.Name)
			}
			switch in.Type {
			case "user":
				e.user = p
			case "client-id":
				e.id = p
			case "ip":
				if ip, err := netip.ParseAddr(p.name); err == nil {
					p.name = ip.Unmap().String()
				}
				e.ip = p
			}
		}
		for key, limit := range q.Values {
			if l.byKind[Kind(key)] == nil {
				l.byKind[Kind(key)] = map[entity]float64{}
			}
			l.byKind[Kind(key)][e] = limit
		}
	}
	return l
}

// find returns a client's limit per second, and who shares it. keeps I2
func (l *limits) find(kind Kind, c Client) (limit float64, shared Client, ok bool) {
	values := l.byKind[kind]
	if len(values) == 0 {
		return 0, c, false
	}
	for _, user := range []part{named(c.User), byDefault, absent} {
		for _, id := range []part{named(c.ID), byDefault, absent} {
			if limit, ok = values[entity{user: user, id: id}]; !ok || id.present && c.ID == "" { // as in Kafka
				continue
			}
			if user.present {
				shared.User = c.User
			}
			if id.present {
				shared.ID = c.ID
			}
			return limit, shared, true
		}
	}
	return 0, c, false
}

// LimitsIn returns a function that lists the quotas of an image that apply to a user with a client id.
func LimitsIn(img *metadata.Image) func(Client) map[Kind]float64 {
	l := newLimits(img)
	return func(c Client) map[Kind]float64 {
		found := map[Kind]float64{}
		for _, kind := range []Kind{Produce, Fetch, RequestTime, Mutations} {
			if limit, _, ok := l.find(kind, c); ok {
				found[kind] = limit
			}
		}
		return found
	}
}

// findAddress returns the connection rate of an address. host is a name of that address, or the address again. keeps I2
func (l *limits) findAddress(ip, host string) (float64, bool) {
	for _, p := range []part{named(ip), named(host), byDefault} {
		if limit, ok := l.byKind[Connections][entity{ip: p}]; ok {
			return limit, true
		}
	}
	return 0, false
}
