package config

import (
	"fmt"
	"net"
	"os"
	"runtime"
	"strings"

	"sheaf/engine/page"
	"sheaf/netstack/boundedfile"
)

// PageAddress returns where the page is served, or "". Without a host that is loopback.
func (c *Config) PageAddress() string {
	if strings.HasPrefix(c.HTTP, ":") {
		return "127.0.0.1" + c.HTTP
	}
	return c.HTTP
}

// checkHTTP checks that the page is not open to all.
func (c *Config) checkHTTP() error {
	if c.HTTP == "" {
		return nil
	}
	host, _, err := net.SplitHostPort(c.PageAddress())
	if err != nil {
		return fmt.Errorf("http = %q: expected HOST:PORT, such as 127.0.0.1:9477", c.HTTP)
	}
	if !page.Loopback(host) && c.HTTPTokenFile == "" {
		return fmt.Errorf("http = %q: expected 127.0.0.1 as its host, or else http_token_file, the path of a secret that the page asks for", c.HTTP)
	}
	return nil
}

// PageToken reads what the page asks for; "" where it asks for nothing.
func (c *Config) PageToken() (string, error) {
	path := c.HTTPTokenFile
	if c.HTTP == "" || path == "" {
		return "", nil
	}
	b, err := boundedfile.Read(path, MaxTokenFileSize)
	token := strings.TrimSpace(string(b))
	if err == nil && (len(token) < minTokenLength || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' })) {
		err = fmt.Errorf("expected one word of %d ASCII characters or more in it", minTokenLength)
	}
	if err != nil {
		return "", fmt.Errorf("http_token_file = %q: %w; make one with: (umask 077; head -c 24 /dev/urandom | base64 > %s)", path, err, path)
	}
	if info, err := os.Stat(path); err == nil && info.Mode()&0o006 != 0 && runtime.GOOS != "windows" {
		return "", fmt.Errorf("http_token_file = %q: it is open to all users; run: chmod o-rw %s", path, path)
	}
	return token, nil
}

// minTokenLength is the length of the shortest accepted token.
const minTokenLength = 16
