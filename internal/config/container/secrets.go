package container

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/quire-log/quire/internal/base/textfile"
)

const passwordBytesMax = 64 << 10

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
				if path, ok := errors.AsType[*os.PathError](err); ok { // the value may be a password given by mistake. keeps I2
					err = path.Err
				}
				return fmt.Errorf("%s must name a readable file in %s: %w", s.from, secretsDir, err)
			}
		}
		if unless != "" && c.env[s.to] == "" {
			c.Warnings = append(c.Warnings, fmt.Sprintf("%s is ignored unless %s; set %s instead", s.from, unless, s.to))
		}
	}
	return nil
}

func (c *Config) resolve(s secret) error {
	name := secretsDir + c.env[s.from]
	f, err := os.Open(filepath.Join(c.root, name))
	if err != nil {
		return err
	}
	defer f.Close()
	if strings.HasSuffix(s.to, "_LOCATION") {
		c.env[s.to] = name
		return nil
	}
	raw, err := io.ReadAll(io.LimitReader(f, passwordBytesMax+1))
	if err != nil {
		return err
	}
	if len(raw) > passwordBytesMax {
		return errors.New("it is too large for a password")
	}
	text, _, err := textfile.Decode(raw)
	c.env[s.to] = strings.TrimRight(string(text), "\r\n")
	return err
}
