package auth

import (
	"fmt"
	"net/url"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
)

func TestProxyOfTheJVMOptions(t *testing.T) {
	for _, c := range []struct{ options, target, want string }{
		{"", "http://idp.test", "<nil>"},
		{"-Dhttp.proxyHost=p -Dhttp.proxyPort=3128", "http://idp.test", "http://p:3128"},
		{"-Dhttp.proxyHost=p", "https://idp.test", "<nil>"},
		{"-Dhttps.proxyHost=p", "https://idp.test", "http://p:443"},
		{`-Dhttps.proxyHost=p -Dhttp.nonProxyHosts="a|*.TEST"`, "https://idp.test:8443", "<nil>"},
		{"-Dhttp.proxyHost=p -Dhttp.nonProxyHosts=a", "http://[::1]", "<nil>"},
		{"-Dhttp.proxyHost=p -Dhttp.nonProxyHosts=", "http://localhost", "http://p:80"},
		{"-DsocksProxyHost=p", "https://idp.test", "socks5://p:1080"},
	} {
		if got := jvmProxy(SystemProperties(c.options), must.Get(url.Parse(c.target))); fmt.Sprint(got) != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
