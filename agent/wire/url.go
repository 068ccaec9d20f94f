package wire

import (
	"errors"
	"fmt"
	"net/url"
	"strconv"
)

// CheckURL validates an agent's URL. The URL must begin with http:// or https:// and a host, and any port must be in range. Nothing
// is sent to an invalid URL.
func CheckURL(text string) error {
	if text == "" {
		return errors.New("is missing")
	}
	at, err := url.Parse(text)
	if err != nil {
		if parse, ok := errors.AsType[*url.Error](err); ok {
			err = parse.Err // drop the URL from the error
		}
		return fmt.Errorf("%q is not a valid URL: %w", short(text), err)
	}
	if at.Scheme != "http" && at.Scheme != "https" || at.Hostname() == "" {
		return fmt.Errorf("%q does not begin with http:// or https:// and a host", short(text))
	}
	if port := at.Port(); port != "" {
		if n, err := strconv.Atoi(port); err != nil || n < 1 || n > 1<<16-1 {
			return fmt.Errorf("%q has port %s, which is not between 1 and 65535", short(text), short(port))
		}
	}
	return nil
}
