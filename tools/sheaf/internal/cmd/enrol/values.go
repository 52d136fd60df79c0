package enrol

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"sheaf/internal/base/quantity"
)

// parseLifetime parses the lifetime of a token.
func parseLifetime(text string) (time.Duration, error) {
	const longest = 10 * 365 * 24 * time.Hour
	d, err := quantity.ParseDuration(text)
	if err != nil {
		return 0, fmt.Errorf("--expires: %w", err)
	}
	if d < time.Second || d > longest {
		return 0, fmt.Errorf("--expires %q: expected 1s to 10y, such as 30m, 24h or 90d", text)
	}
	return d, nil
}

// splitAddress parses HOST:PORT, of which either part may be missing.
func splitAddress(text string, defaultPort uint16) (host string, port uint16, err error) {
	text = strings.TrimSpace(text)
	host, number, err := net.SplitHostPort(text)
	if err != nil {
		if _, err := strconv.Atoi(text); err != nil {
			return strings.Trim(text, "[]"), defaultPort, nil
		}
		number = text
	}
	n, err := strconv.ParseUint(number, 10, 16)
	if err != nil || n == 0 {
		return "", 0, errors.New("expected a host, a port from 1 to 65535, or HOST:PORT")
	}
	return host, uint16(n), nil
}

// overrideEndpoint replaces the host, the port or both in a valid endpoint.
func overrideEndpoint(endpoint, text string) (string, error) {
	oldHost, oldPort, _ := splitAddress(endpoint, 0)
	host, port, err := splitAddress(text, oldPort)
	if err == nil && strings.TrimSpace(text) == "" {
		err = errors.New("expected a host, a port or HOST:PORT")
	}
	if err != nil {
		return "", fmt.Errorf("--endpoint %q: %w", text, err)
	}
	return joinAddress(cmp.Or(host, oldHost), port), nil
}

func joinAddress(host string, port uint16) string { return net.JoinHostPort(host, fmt.Sprint(port)) }
