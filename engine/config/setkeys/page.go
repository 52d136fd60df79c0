package setkeys

import (
	"errors"
	"net"
	"path/filepath"
	"strconv"
	"strings"

	"sheaf/engine/config"
	"sheaf/internal/base/controlpath"
)

const (
	// KeyPage is the address of the status page, and KeyPageToken the file with its access token.
	KeyPage      = "http"
	KeyPageToken = "http_token_file"
	// defaultPage is on loopback, because any other address needs an access token.
	defaultPage = "127.0.0.1:9477"
)

// IsPageKey reports whether a key belongs to the status page. Those keys exist only in the local scope.
func IsPageKey(key string) bool { return key == KeyPage || key == KeyPageToken }

// PageSettings returns the values of the page's keys. A file has the same spelling in every process.
func PageSettings(c *config.Config) map[string]string {
	values := map[string]string{KeyPage: c.HTTP, KeyPageToken: ""}
	if c.HTTPTokenFile != "" {
		values[KeyPageToken] = controlpath.Canonical(c.HTTPTokenFile)
	}
	return values
}

// pathLiteral makes a path absolute. The user's path starts at the current directory, but a relative one in the file
// would start at the file's.
func pathLiteral(value string) (string, error) {
	path, err := filepath.Abs(value)
	return strconv.Quote(path), err
}

// pageLiteral accepts on, off, a port or an address. It returns "" for off, which removes the key.
func pageLiteral(value string) (string, error) {
	switch on, _ := boolLiteral(value); on {
	case "true":
		return strconv.Quote(defaultPage), nil
	case "false":
		return "", nil
	}
	address := strings.TrimSuffix(strings.TrimPrefix(value, "http://"), "/")
	if !strings.Contains(address, ":") {
		address = ":" + address
	}
	_, port, _ := net.SplitHostPort(address) // The port is empty after an error.
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return "", errors.New("expected on, off, a port or HOST:PORT")
	}
	return strconv.Quote(address), nil
}
