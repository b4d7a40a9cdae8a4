package rest

import (
	"cmp"
	"maps"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/manage"
)

type user struct {
	Name       string   `json:"name"`
	Mechanisms []string `json:"mechanisms"`
}

func (c *call) users() (map[string]manage.Credentials, error) {
	resp, err := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest().RequestWith(c.ctx, c.client)
	if err != nil {
		return nil, err
	}
	return manage.Users(resp), kafkaError(resp.ErrorCode, resp.ErrorMessage)
}

func listUsers(c *call) (any, error) {
	users, err := c.users()
	all := []user{}
	for _, name := range slices.Sorted(maps.Keys(users)) {
		all = append(all, user{name, slices.Sorted(maps.Keys(users[name]))})
	}
	return map[string]any{"users": all}, err
}

func (c *call) sendCredentials(req *kmsg.AlterUserSCRAMCredentialsRequest) error {
	resp, err := req.RequestWith(c.ctx, c.client)
	if err != nil {
		return err
	}
	return kafkaError(resp.Results[0].ErrorCode, resp.Results[0].ErrorMessage)
}

func noUser(name string) error {
	return notFound("user %.100q does not exist; it may have been deleted", name)
}

// setPassword creates a user for a POST, and otherwise changes the password of one.
func setPassword(c *call) (any, error) {
	var body struct{ Name, Password string }
	if err := c.decode(&body); err != nil {
		return nil, err
	}
	users, err := c.users()
	credentials := users[body.Name]
	switch creates := c.request.Method == http.MethodPost; {
	case err != nil:
		return nil, err
	case body.Name == "" || body.Password == "":
		return nil, badRequest("expected a name and a password")
	case creates && credentials != nil:
		return nil, conflict("user %s exists already: change its password, or choose another name", body.Name)
	case creates:
		if credentials, err = manage.NewUser(body.Name, ""); err != nil {
			return nil, badRequest("%v", err)
		}
	case credentials == nil:
		return nil, noUser(body.Name)
	}
	defer c.detach()()
	return done{}, credentials.SetPassword(body.Name, body.Password, c.sendCredentials)
}

func deleteUser(c *call) (any, error) {
	name := c.query.Get("name")
	users, err := c.users()
	if users[name] == nil {
		return nil, cmp.Or(err, noUser(name))
	}
	defer c.detach()()
	return done{}, users[name].Delete(name, c.sendCredentials)
}
