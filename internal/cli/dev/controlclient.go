package dev

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
)

// The environment variables that name a running `quire dev`.
const (
	controlVariable = "QUIRE_DEV_CONTROL"
	tokenVariable   = "QUIRE_DEV_TOKEN"
)

// A faultCommand is a subcommand of `quire dev fault`.
type faultCommand struct {
	*cobra.Command
	env            command.Env
	control, token *string
}

// newFaultCommand defines the flags that name the running cluster.
func newFaultCommand(env command.Env, c *cobra.Command) *faultCommand {
	return &faultCommand{
		Command: c,
		env:     env,
		control: c.Flags().String("control", "", "the control `URL` that quire dev printed (default: "+controlVariable+")"),
		token:   c.Flags().String("token", "", "the `TOKEN` that quire dev printed (default: "+tokenVariable+")"),
	}
}

// call sends body to a control route, and decodes the response into result.
func (c *faultCommand) call(method, path string, body, result any) (err error) {
	address, token := cmp.Or(*c.control, os.Getenv(controlVariable)), cmp.Or(*c.token, os.Getenv(tokenVariable))
	if address == "" || token == "" {
		return fmt.Errorf("no cluster is named: export %s and %s as quire dev prints them", controlVariable, tokenVariable)
	}
	if parsed, err := url.Parse(address); err != nil || !config.IsLoopback(parsed.Hostname()) {
		return fmt.Errorf("%q is not a control URL, which looks like http://127.0.0.1:PORT", address)
	}
	encoded, err := json.Marshal(body)
	if err != nil {
		return err
	}
	req, err := http.NewRequest(method, address+path, bytes.NewReader(encoded))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	req.Close = true
	resp, err := (&http.Client{Timeout: 2 * actionTimeout}).Do(req)
	if err != nil {
		return fmt.Errorf("quire dev does not answer, and may have ended: %w", err)
	}
	defer func() { err = errors.Join(err, resp.Body.Close()) }()
	if resp.StatusCode == http.StatusOK {
		return json.NewDecoder(resp.Body).Decode(result)
	}
	var refused refusal
	if err := json.NewDecoder(resp.Body).Decode(&refused); err != nil {
		return fmt.Errorf("%s is not the control URL of quire dev: it answers %s", address, resp.Status)
	}
	return errors.New(refused.Error)
}

// report prints a line if the command has succeeded.
func (c *faultCommand) report(err error, format string, args ...any) error {
	if err == nil {
		_, err = fmt.Fprintln(c.env.Stdout, command.Printable(fmt.Sprintf(format, args...)))
	}
	return err
}
