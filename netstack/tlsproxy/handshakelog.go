package tlsproxy

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"encoding/hex"
	"io"
	"slices"

	"sheaf/internal/base/recordcipher"
)

// randomOffset is the position of the random value in a hello message (RFC 5246 section 7.4.1.2).
const randomOffset = messageHeaderSize + 2

// masterTag precedes the master secret in an entry of [tls.SessionState.Extra].
const masterTag = 'm'

// A handshakeLog collects what is needed to find the secrets and the counters with which a session begins.
// All of its slices are owned.
type handshakeLog struct {
	// TLS 1.3 has the first two secrets, and TLS 1.2 the third.
	clientSecret, serverSecret, master []byte

	received, sent handshakeFlights
	// written has all records that the gateway has sent.
	written []byte
}

// A handshakeFlights follows one direction of a handshake of TLS 1.2.
type handshakeFlights struct {
	// hello is the start of the first message, up to the end of its random value.
	hello []byte
	// encrypted counts the records since the ChangeCipherSpec.
	encrypted uint64
}

func (f *handshakeFlights) note(record []byte) {
	f.encrypted++
	switch body := record[recordHeaderSize:]; record[0] {
	case changeCipherSpecRecord:
		f.encrypted = 0
	case HandshakeRecord:
		f.hello = append(f.hello, body[:min(len(body), randomOffset+recordcipher.RandomLen-len(f.hello))]...)
	}
}

func (f *handshakeFlights) random() []byte { return f.hello[min(len(f.hello), randomOffset):] }

// attach returns a copy of the settings that also reports the session's secrets to l.
func (l *handshakeLog) attach(cfg *tls.Config) *tls.Config {
	own := cfg.Clone()
	own.KeyLogWriter = l
	if cfg.KeyLogWriter != nil {
		own.KeyLogWriter = io.MultiWriter(l, cfg.KeyLogWriter)
	}
	if cfg.WrapSession != nil && cfg.UnwrapSession != nil {
		l.attachTickets(own)
	}

	if forClient := cfg.GetConfigForClient; forClient != nil {
		own.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			chosen, err := forClient(hello)
			if chosen == nil || err != nil {
				return nil, err
			}
			return l.attach(chosen), nil
		}
	}
	return own
}

// attachTickets keeps the master secret with a ticket of TLS 1.2, because crypto/tls does not log it at a resumption.
// That exposes nothing, because the ticket's own fields have the same secret.
func (l *handshakeLog) attachTickets(own *tls.Config) {
	wrap := own.WrapSession
	own.WrapSession = func(state tls.ConnectionState, session *tls.SessionState) ([]byte, error) {
		if state.Version == tls.VersionTLS12 && l.master != nil {
			session.Extra = append(session.Extra, append([]byte{masterTag}, l.master...))
		}
		return wrap(state, session)
	}

	unwrap := own.UnwrapSession
	own.UnwrapSession = func(ticket []byte, state tls.ConnectionState) (*tls.SessionState, error) {
		session, err := unwrap(ticket, state)
		if session == nil {
			return nil, err
		}
		if i := slices.IndexFunc(session.Extra, isMasterEntry); i >= 0 {
			l.master = bytes.Clone(session.Extra[i][1:])
		}
		return session, err
	}
}

func isMasterEntry(entry []byte) bool {
	return len(entry) == 1+recordcipher.MasterLen && entry[0] == masterTag
}

// Write takes one line of a key log (RFC 9850). It never fails, because that would fail the handshake.
func (l *handshakeLog) Write(line []byte) (int, error) {
	fields := bytes.Fields(line)
	if len(fields) != 3 {
		return len(line), nil
	}

	var secret *[]byte
	switch string(fields[0]) {
	case "CLIENT_TRAFFIC_SECRET_0":
		secret = &l.clientSecret
	case "SERVER_TRAFFIC_SECRET_0":
		secret = &l.serverSecret
	case "CLIENT_RANDOM":
		secret = &l.master
	default:
		return len(line), nil
	}
	*secret, _ = hex.AppendDecode(nil, fields[2]) // A secret that is cut short fails in begin.
	return len(line), nil
}

// begin returns the two directions after a complete handshake, or false unless they are certain.
// It overwrites finished, which is the last record that was received.
func (l *handshakeLog) begin(suite *recordcipher.Suite, isClient bool, finished []byte) (in, out traffic, ok bool) {
	if suite == nil {
		return in, out, false
	}
	in.suite = suite
	out.suite = suite
	defer in.dropKeys()
	defer out.dropKeys()

	var written [][]byte
	for rest := l.written; len(rest) >= recordSize(rest); rest = rest[recordSize(rest):] {
		written = append(written, rest[:recordSize(rest)])
		l.sent.note(rest[:recordSize(rest)])
	}

	in.Secret, out.Secret = l.secrets(suite, isClient)
	if in.prepare() != nil || out.prepare() != nil || len(written) == 0 {
		return in, out, false
	}

	if suite.TLS13 {
		// The host's first record with this secret follows its Finished. A server may already have sent a ticket.
		for _, record := range written {
			_, _, _ = out.open(record) // It counts only the records that the secret opens.
		}
		return in, out, true
	}

	// The last record in each direction proves the keys and the number.
	last := written[len(written)-1]
	in.Number = l.received.encrypted
	out.Number = l.sent.encrypted - 1
	// Counting on from here repeats no explicit nonce, provided that crypto/tls counts them too.
	nonce := binary.BigEndian.AppendUint64(nil, out.Number)[:out.keys.NonceLen()]
	countsNonces := bytes.HasPrefix(last[recordHeaderSize:], nonce)
	_, _, inErr := in.open(finished)
	_, _, outErr := out.open(last)
	return in, out, countsNonces && inErr == nil && outErr == nil
}

// secrets returns those of the two directions, which the caller owns. They are nil if they are not known.
func (l *handshakeLog) secrets(suite *recordcipher.Suite, isClient bool) (in, out []byte) {
	switch {
	case suite.TLS13 && isClient:
		return bytes.Clone(l.serverSecret), bytes.Clone(l.clientSecret)
	case suite.TLS13:
		return bytes.Clone(l.clientSecret), bytes.Clone(l.serverSecret)
	case isClient:
		out, in, _ = recordcipher.Derive12(suite, l.master, l.sent.random(), l.received.random())
	default:
		in, out, _ = recordcipher.Derive12(suite, l.master, l.received.random(), l.sent.random())
	}
	return in, out
}

// erase empties the log, to which the session's settings go on referring.
func (l *handshakeLog) erase() {
	clear(l.clientSecret)
	clear(l.serverSecret)
	clear(l.master)
	*l = handshakeLog{}
}
