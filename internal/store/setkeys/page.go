package setkeys

import (
	"errors"
	"net"
	"strconv"
	"strings"
)

const (
	// KeyPage is the address of the status page. It exists only in the local scope.
	KeyPage = "http"
	// defaultPage is on loopback, because any other address needs an access token.
	defaultPage = "127.0.0.1:9477"
)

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
