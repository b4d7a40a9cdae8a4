package auth

import (
	"cmp"
	"net"
	"net/http"
	"net/url"
	"path"
	"strings"
)

// directHosts are the hosts that Java reaches without a proxy, unless its list of such hosts is set and empty.
const directHosts = "localhost|127.*|[::1]|0.0.0.0|[::0]"

// Proxy chooses the proxy of a request that Kafka would send with Java's HTTP client. HTTP_PROXY and HTTPS_PROXY come first,
// and then the JVM options.
func Proxy(req *http.Request) (*url.URL, error) {
	if proxy, err := http.ProxyFromEnvironment(req); proxy != nil || err != nil {
		return proxy, err
	}
	return jvmProxy(SystemProperties(JVMOptions()), req.URL), nil
}

// jvmProxy returns nil for a direct connection.
func jvmProxy(system map[string]string, target *url.URL) *url.URL {
	direct, set := system["http.nonProxyHosts"]
	if !set || direct != "" {
		direct += "|" + directHosts
	}
	for pattern := range strings.SplitSeq(strings.ToLower(direct), "|") {
		matches, err := path.Match(strings.Trim(pattern, "[]"), strings.ToLower(target.Hostname()))
		if err == nil && matches {
			return nil
		}
	}
	port := "80"
	if target.Scheme == "https" {
		port = "443"
	}
	for _, kind := range []struct{ prefix, scheme, port string }{
		{target.Scheme + ".proxy", "http", port}, {"proxy", "http", port}, {"socksProxy", "socks5", "1080"},
	} {
		if host := strings.Trim(system[kind.prefix+"Host"], "[]"); host != "" {
			return &url.URL{Scheme: kind.scheme, Host: net.JoinHostPort(host, cmp.Or(system[kind.prefix+"Port"], kind.port))}
		}
	}
	return nil
}
