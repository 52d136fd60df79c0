package tlsproxy

import (
	"bytes"
	"encoding/json"
	"io"
	"net"

	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/relay"
)

// A NATS server starts each connection with a line of the form INFO {JSON}. Its flags tell the
// client whether to use TLS, and clients give up if they disagree. By default the line is sent
// unencrypted before the TLS handshake. With the option handshake_first, it follows the handshake.
// A gateway that adds or removes TLS must therefore correct the flags, and may have to move the line.

const (
	infoPrefix = "INFO {"
	// maxInfo is the length of the longest INFO line that is recognised. Real ones take a few
	// hundred bytes, plus about 25 for each server of a cluster.
	maxInfo = 16 << 10
)

// natsInfo holds the fields of an INFO line.
type natsInfo map[string]json.RawMessage

// cutInfo parses the INFO line at the start of b. It returns nil and all of b if there is none.
func cutInfo(b []byte) (info natsInfo, rest []byte) {
	end := bytes.IndexByte(b, '\n') + 1
	if !bytes.HasPrefix(b[:end], []byte(infoPrefix)) || end > maxInfo ||
		json.Unmarshal(b[len("INFO"):end], &info) != nil || info["server_id"] == nil {
		return nil, b
	}
	return info, b[end:]
}

// isPartialInfo reports whether more bytes could turn b into an INFO line.
func isPartialInfo(b []byte) bool {
	n := min(len(b), len(infoPrefix))
	return string(b[:n]) == infoPrefix[:n] && len(b) < maxInfo && bytes.IndexByte(b, '\n') < 0
}

// readInfo appends to b until it starts with an INFO line, or never can, or r fails.
func readInfo(b []byte, r io.Reader) ([]byte, error) {
	for buf := make([]byte, 512); isPartialInfo(b); {
		n, err := r.Read(buf)
		b = append(b, buf[:n]...)
		if err != nil {
			return b, err
		}
	}
	return b, nil
}

func (i natsInfo) requiresTLS() bool { return string(i["tls_required"]) == "true" }
func (i natsInfo) offersTLS() bool   { return i.requiresTLS() || string(i["tls_available"]) == "true" }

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
	unread  []byte   // unread has been read from Conn but not yet returned.
	started bool     // The start of the stream has been examined.
	info    natsInfo // info is the hidden line, or nil.
}

func (c *NATSConn) Read(b []byte) (n int, err error) {
	if !c.started {
		if c.unread, err = readInfo(c.unread, c.Conn); err != nil {
			return 0, err
		}
		c.started = true
		if info, rest := cutInfo(c.unread); info.offersTLS() {
			c.info, c.unread = info, rest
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

// An infoEnd is the server's end of a connection. It corrects or drops an INFO line at the start
// of the stream, and passes everything else unchanged.
type infoEnd struct {
	relay.End
	clientTLS bool
	drop      bool   // The client has received its INFO line before its handshake.
	started   bool   // The start of the stream has been examined.
	unread    []byte // unread has been received from End but not yet returned.
	err       error  // err follows unread.
}

func (e *infoEnd) Receive(memory *budget.Budget) (*budget.Chunk, int, error) {
	if !e.started {
		e.started = true
		e.examine(memory)
	}
	if len(e.unread) > 0 {
		c := memory.Chunk()
		n := copy(c.Bytes, e.unread)
		e.unread = e.unread[n:]
		return c, n, nil
	}
	e.unread = nil
	if e.err != nil {
		return nil, 0, e.err
	}
	return e.End.Receive(memory)
}

// readStart receives the server's first bytes. It waits for the rest of a line only after the whole
// prefix, so that it cannot hold up another protocol's short reply.
func (e *infoEnd) readStart(memory *budget.Budget) {
	for e.err == nil && (len(e.unread) == 0 || len(e.unread) >= len(infoPrefix) && isPartialInfo(e.unread)) {
		c, n, err := e.End.Receive(memory)
		if err != nil {
			e.err = err
			return
		}
		e.unread = append(e.unread, c.Bytes[:n]...)
		memory.Put(c)
	}
}

// examine corrects or drops the INFO line, if the stream starts with one.
func (e *infoEnd) examine(memory *budget.Budget) {
	e.readStart(memory)
	switch info, rest := cutInfo(e.unread); {
	case info == nil:
	case e.drop:
		e.unread = rest
	default:
		e.unread = append(info.line(e.clientTLS), rest...)
	}
}
