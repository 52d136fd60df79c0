package tlsproxy

import (
	"bytes"
	"encoding/json"
	"io"
	"net"
)

const (
	// infoPrefix starts an INFO line.
	infoPrefix = "INFO {"
	// maxInfoLength is the length of the longest INFO line that is recognised. Real ones take a few
	// hundred bytes, plus about 25 for each server of a cluster.
	maxInfoLength = 16 << 10
)

// A natsInfo holds the fields of an INFO line.
//
// A NATS server starts each connection with a line of the form INFO {JSON}. Its flags tell the
// client whether to use TLS, and clients give up if they disagree. By default the line is sent
// unencrypted before the TLS handshake. With the option handshake_first, it follows the handshake.
// A gateway that adds or removes TLS must therefore correct the flags, and may have to move the line.
type natsInfo map[string]json.RawMessage

// cutInfo parses the INFO line at the start of b. It returns nil and all of b if there is none.
func cutInfo(b []byte) (info natsInfo, rest []byte) {
	end := bytes.IndexByte(b, '\n') + 1
	if !bytes.HasPrefix(b[:end], []byte(infoPrefix)) || end > maxInfoLength ||
		json.Unmarshal(b[len("INFO"):end], &info) != nil || info["server_id"] == nil {
		return nil, b
	}
	return info, b[end:]
}

// isPartialInfo reports whether more bytes could turn b into an INFO line.
func isPartialInfo(b []byte) bool {
	n := min(len(b), len(infoPrefix))
	return string(b[:n]) == infoPrefix[:n] && len(b) < maxInfoLength && bytes.IndexByte(b, '\n') < 0
}

// appendInfo appends to b until it starts with an INFO line, or never can, or r fails.
func appendInfo(b []byte, r io.Reader) ([]byte, error) {
	for buf := make([]byte, 512); isPartialInfo(b); {
		n, err := r.Read(buf)
		b = append(b, buf[:n]...)
		if err != nil {
			return b, err
		}
	}
	return b, nil
}

// requiresTLS reports whether the server refuses unencrypted clients.
func (i natsInfo) requiresTLS() bool { return string(i["tls_required"]) == "true" }

// offersTLS reports whether the server accepts TLS.
func (i natsInfo) offersTLS() bool { return i.requiresTLS() || string(i["tls_available"]) == "true" }

// line returns the INFO line for a client whose own connection does or does not use TLS.
func (i natsInfo) line(clientTLS bool) []byte {
	delete(i, "tls_available")
	delete(i, "tls_verify")
	delete(i, "tls_required")
	if clientTLS {
		i["tls_required"] = json.RawMessage("true")
	}
	fields, _ := json.Marshal(i) // The values were parsed as JSON.
	return append(append([]byte("INFO "), fields...), "\r\n"...)
}

// withoutURLs removes the addresses of other servers from a line that TLS did not protect. An
// attacker could otherwise direct clients, with their passwords, to a server of its own.
func (i natsInfo) withoutURLs() natsInfo {
	for _, key := range []string{"connect_urls", "ws_connect_urls", "leafnode_urls"} {
		delete(i, key)
	}
	return i
}

// A NATSConn is the connection beneath a TLS client. It hides the INFO line with which a NATS
// server asks for TLS. The client need not wait for that line, because the server reads the
// ClientHello after sending it. Other servers' bytes pass unchanged.
type NATSConn struct {
	net.Conn
	unread  []byte   // unread is owned. It has been read from Conn but not yet returned.
	started bool     // The start of the stream has been examined.
	info    natsInfo // info is the hidden line, or nil.
}

// takeInfo returns the line that c has hidden, or nil, and makes c forget it.
func (c *NATSConn) takeInfo() natsInfo {
	info := c.info
	c.info = nil
	return info
}

func (c *NATSConn) Read(b []byte) (n int, err error) {
	if !c.started {
		if c.unread, err = appendInfo(c.unread, c.Conn); err != nil {
			return 0, err
		}
		c.started = true
		if info, rest := cutInfo(c.unread); info.offersTLS() {
			c.info = info
			c.unread = rest
		}
	}
	if len(c.unread) == 0 {
		c.unread = nil
		return c.Conn.Read(b)
	}
	n = copy(b, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// TLSOptional reports whether the server has announced that it also accepts unencrypted clients.
func (c *NATSConn) TLSOptional() bool { return c.info != nil && !c.info.requiresTLS() }
