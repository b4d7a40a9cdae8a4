package container

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/base/textfile"
)

const (
	passwordBytesMax = 64 << 10
	storeBytesMax    = 16 << 20
)

// A secret is a variable that names a file in secretsDir, and the variable that gets the file's path or content.
type secret struct{ from, to string }

var secrets = []secret{
	{"KAFKA_SSL_KEYSTORE_FILENAME", "KAFKA_SSL_KEYSTORE_LOCATION"},
	{"KAFKA_SSL_KEYSTORE_CREDENTIALS", "KAFKA_SSL_KEYSTORE_PASSWORD"},
	{"KAFKA_SSL_KEY_CREDENTIALS", "KAFKA_SSL_KEY_PASSWORD"},
	{"KAFKA_SSL_TRUSTSTORE_FILENAME", "KAFKA_SSL_TRUSTSTORE_LOCATION"},
	{"KAFKA_SSL_TRUSTSTORE_CREDENTIALS", "KAFKA_SSL_TRUSTSTORE_PASSWORD"},
}

func (c *Config) resolveSecrets() error {
	clientAuth := c.env["KAFKA_SSL_CLIENT_AUTH"]
	for _, s := range secrets {
		var unless string
		switch {
		case c.env[s.from] == "":
		case !strings.Contains(c.env["KAFKA_ADVERTISED_LISTENERS"], "SSL://"):
			unless = "a listener name in KAFKA_ADVERTISED_LISTENERS ends in SSL"
		case strings.Contains(s.from, "TRUSTSTORE") && !strings.Contains(clientAuth, "required") && !strings.Contains(clientAuth, "requested"):
			unless = "KAFKA_SSL_CLIENT_AUTH is required or requested"
		default:
			if err := c.resolve(s); err != nil {
				return fmt.Errorf("%s must name a readable file in %s: %w", s.from, secretsDir, err)
			}
		}
		if unless != "" && c.env[s.to] == "" {
			c.Warnings = append(c.Warnings, fmt.Sprintf("%s is ignored unless %s; set %s instead", s.from, unless, s.to))
		}
	}
	return nil
}

func (c *Config) resolve(s secret) (err error) {
	name := secretsDir + c.env[s.from]
	if strings.HasSuffix(s.to, "_LOCATION") {
		c.env[s.to] = name
		if _, err = c.readFile(name, storeBytesMax); err != nil {
			err = fmt.Errorf("%q: %w", c.env[s.from], err)
		}
	} else {
		c.env[s.to], err = c.readSecret(name)
	}
	return err
}

// readFile leaves the name out of its errors: it may be a password given by mistake. keeps I2
func (c *Config) readFile(name string, bytesMax int64) (raw []byte, err error) {
	if c.preview.mayHave(name) {
		return []byte(unreadContent), nil
	}
	f, err := os.Open(c.path(name))
	if err == nil {
		defer f.Close()
		raw, err = io.ReadAll(io.LimitReader(f, bytesMax+1))
	}
	if path, ok := errors.AsType[*os.PathError](err); ok {
		return nil, path.Err
	} else if int64(len(raw)) > bytesMax {
		return nil, fmt.Errorf("it has more than %d bytes", bytesMax)
	}
	return raw, err
}

// plainPath matches a value that is safe to show, because it is a path and not a password given by mistake. keeps I2
var plainPath = lazy.Regexp(`^\.{0,2}(/[\w.-]+){2,}$`)

func (c *Config) readSecret(name string) (string, error) {
	raw, err := c.readFile(name, passwordBytesMax)
	if err != nil {
		return "", err
	}
	return asText(raw)
}

func asText(raw []byte) (string, error) {
	text, _, err := textfile.Decode(raw)
	return strings.TrimRight(string(text), "\r\n"), err
}
