package connection

import (
	"errors"
	"net/http"
	"net/url"
	"strings"
	"testing"
)

func TestTheProxyOfCallsIsNamedWithoutItsPassword(t *testing.T) {
	proxyOf := func(r *http.Request) (*url.URL, error) {
		switch r.URL.Hostname() {
		case "core-1":
			return nil, nil
		case "core-2":
			return nil, errors.New("no URL")
		}
		return url.Parse("http://me:secret@proxy:3128")
	}
	if line := proxyLine([]string{"core-1:16016", "https://core-2"}, proxyOf); line != "" {
		t.Error(line)
	}
	line := proxyLine([]string{"core-1:16016", "https://core-3:16016"}, proxyOf)
	if !strings.HasPrefix(line, "Requests to https://core-3:16016 go through the proxy http://proxy:3128,") || !strings.Contains(line, "add core-3 to NO_PROXY") {
		t.Error(line)
	}
}
