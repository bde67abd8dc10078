package bucket

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/http/httpproxy"
)

// proxyVariables may also be in lower case.
var proxyVariables = []string{"HTTPS_PROXY", "HTTP_PROXY", "NO_PROXY"}

type proxyFunc func(*http.Request) (*url.URL, error)

// chooseProxy takes each variable from the file's settings, even if it is empty there, and
// otherwise from the environment. http.ProxyFromEnvironment would read only that of this process.
func chooseProxy(settings map[string]string, getenv func(string) string) (proxyFunc, error) {
	for _, name := range []string{"HTTPS_PROXY", "HTTP_PROXY"} {
		if value := settings[name]; value != "" && !isProxyURL(value) { // it may contain a password
			return nil, errors.New(name + " is not a URL like http://proxy.example.com:3128")
		}
	}

	lookup := func(name string) string {
		if value, ok := settings[name]; ok {
			return value
		}
		return cmp.Or(getenv(name), getenv(strings.ToLower(name)))
	}
	config := httpproxy.Config{
		HTTPSProxy: lookup("HTTPS_PROXY"),
		HTTPProxy:  lookup("HTTP_PROXY"),
		NoProxy:    lookup("NO_PROXY"),
	}

	choose := config.ProxyFunc()
	return func(r *http.Request) (*url.URL, error) { return choose(r.URL) }, nil
}

// isProxyURL finds the values that package httpproxy would silently ignore or misread.
func isProxyURL(value string) bool {
	if !strings.Contains(value, "://") {
		value = "http://" + value
	}

	u, err := url.Parse(value)
	schemes := []string{"http", "https", "socks5", "socks5h"}
	return err == nil && u.Host != "" && slices.Contains(schemes, u.Scheme)
}
