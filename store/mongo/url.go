package mongo

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
)

// checkURL rejects URL options that would weaken the store's guarantees. Option names are case-insensitive.
func checkURL(text string) error {
	scheme, rest, found := strings.Cut(text, "://")
	if !found || (scheme != "mongodb" && scheme != "mongodb+srv") {
		return errors.New("a MongoDB URL starts with mongodb:// or mongodb+srv://")
	}
	_, query, _ := strings.Cut(rest, "?")
	for option := range strings.SplitSeq(query, "&") {
		key, value, _ := strings.Cut(option, "=")
		if plain, err := url.QueryUnescape(value); err == nil {
			value = plain
		}
		switch name := strings.ToLower(key); name {
		case "w", "wtimeout", "wtimeoutms", "journal", "j", "safe", "fsync":
			return fmt.Errorf("remove %q: the store always uses journaled majority writes", option)
		case "readpreference", "readpreferencetags", "maxstalenessseconds", "slaveok":
			if name != "readpreference" || !strings.EqualFold(value, "primary") {
				return fmt.Errorf("remove %q: reads always go to the primary", option)
			}
		case "retrywrites", "retryreads":
			if !strings.EqualFold(value, "true") {
				return fmt.Errorf("remove %q: retries are needed when a primary is lost", option)
			}
		case "loadbalanced":
			if !strings.EqualFold(value, "false") {
				return fmt.Errorf("remove %q: name the members of the replica set", option)
			}
		default:
			if strings.HasPrefix(name, "readconcern") {
				return fmt.Errorf("remove %q: the store sets its own read concern", option)
			}
		}
	}
	return nil
}

// hostAddress returns a host of a URL as an address to dial. The driver would keep a space after a comma as part of the name.
func hostAddress(host string) string {
	host = strings.TrimSpace(host)
	if _, _, err := net.SplitHostPort(host); err == nil || strings.HasSuffix(host, ".sock") {
		return host
	}
	return net.JoinHostPort(strings.Trim(host, "[]"), "27017")
}
