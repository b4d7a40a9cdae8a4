package objectstore

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
)

func TestAFailedCredentialSourceEndsTheChain(t *testing.T) {
	const keys = "aws_access_key_id = test\naws_secret_access_key = hunter2\n"
	for name, c := range map[string]struct {
		file, variable, value string
		want                  string // in the error; "" for success
		asksRole              bool
	}{
		"no profile":         {asksRole: true},
		"only a region":      {file: "[prod]\nregion = x\n", variable: "AWS_PROFILE", value: "prod", asksRole: true},
		"another's profile":  {file: "[prod]\n" + keys, asksRole: true},
		"profile":            {file: "\ufeff[prod]\r\n" + keys, variable: "AWS_PROFILE", value: "prod\n"},
		"misspelt profile":   {file: "[prod]\n" + keys, variable: "AWS_PROFILE", value: "prdo", want: `"prdo", and there is no such profile`},
		"profile of no file": {variable: "AWS_PROFILE", value: "prod", want: "/none"},
		"malformed file":     {file: "[default]\nhunter2\n", want: "neither [PROFILE] nor KEY = VALUE"},
		"half a key":         {file: "[default]\naws_secret_access_key = hunter2\n", want: "partial"},
		"assumed role":       {file: "[default]\nrole_arn = x\n", want: "role_arn"},
		"failing process":    {file: "[default]\ncredential_process = /no/such/program x\n", want: "/no/such/program"},
		"half the variables": {variable: "AWS_ACCESS_KEY_ID", value: "test", want: "secret access key is missing"},
		"no identity token":  {variable: "AWS_WEB_IDENTITY_TOKEN_FILE", value: "/no/such/token", want: "/no/such/token"},
	} {
		t.Run(name, func(t *testing.T) {
			var asked atomic.Bool
			instance := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if asked.Store(true); strings.HasSuffix(r.URL.Path, "/role") {
					fmt.Fprint(w, `{"Code":"Success","AccessKeyId":"test","SecretAccessKey":"x","Expiration":"9999-01-01T00:00:00Z"}`)
				} else {
					fmt.Fprint(w, "role")
				}
			}))
			defer instance.Close()
			server := httptest.NewServer(&mockS3{})
			defer server.Close()
			isolate(t)
			t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", instance.URL)
			for _, variable := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_EC2_METADATA_DISABLED"} {
				t.Setenv(variable, "")
			}
			if c.variable != "" {
				t.Setenv(c.variable, c.value)
			}
			if c.file != "" {
				must.Succeed(t, os.WriteFile(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), []byte(c.file), 0o600))
			}
			s := open(t, bucketAt+server.URL)
			confine(t, s, server, instance)
			err := Probe(t.Context(), s, "test")
			if text := fmt.Sprint(err); (err == nil) != (c.want == "") || !strings.Contains(text, c.want) || strings.Contains(text, "hunter2") || asked.Load() != c.asksRole {
				t.Errorf("%v; the instance role was asked: %v", err, asked.Load())
			}
		})
	}
}
