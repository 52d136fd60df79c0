package tlsproxy

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"

	"sheaf/internal/base/carryover"
	"sheaf/internal/base/recordcipher"
)

// These are the other types of records (RFC 8446 section 5.1).
const (
	changeCipherSpecRecord = 20
	alertRecord            = 21
	dataRecord             = 23
)

// These are the levels and the kinds of alerts that do not fail a session (RFC 8446 section 6).
const (
	levelWarning = 1

	alertCloseNotify  = 0
	alertUserCanceled = 90
)

// These describe the handshake messages that may follow a handshake of TLS 1.3 (RFC 8446 section 4.6).
const (
	typeNewSessionTicket = 4
	typeKeyUpdate        = 24

	messageHeaderSize = 4
	// maxMessageBody is the limit that crypto/tls has too.
	maxMessageBody = 1 << 16
)

// keyUpdate is the message that answers a request for one.
var keyUpdate = []byte{typeKeyUpdate, 0, 0, 1, 0}

var (
	errBadRecord        = errors.New("a TLS record is malformed or fails authentication")
	errUnexpectedRecord = errors.New("a TLS record has a type or a message that may not follow the handshake")
	errNumbersUsedUp    = errors.New("the TLS session has used all of its sequence numbers")
)

// A traffic is one direction of a session after its handshake.
type traffic struct {
	carryover.Traffic
	suite *recordcipher.Suite
	keys  *recordcipher.Keys // keys is nil until prepare has been called.
}

// prepare makes the keys and the number ready for a record.
func (t *traffic) prepare() (err error) {
	if t.Number == math.MaxUint64 {
		return errNumbersUsedUp
	}
	if t.keys == nil {
		t.keys, err = recordcipher.NewKeys(t.suite, t.Secret)
	}
	return err
}

// dropKeys frees the ciphers, which take over a kilobyte.
func (t *traffic) dropKeys() {
	if t.keys != nil {
		t.keys.Clear()
		t.keys = nil
	}
}

// update moves to the secret that follows a KeyUpdate.
func (t *traffic) update() error {
	next, err := t.suite.NextSecret(t.Secret)
	if err != nil {
		return err
	}

	t.dropKeys()
	clear(t.Secret)
	t.Secret = next
	t.Number = 0
	return nil
}

func (t *traffic) save() carryover.Traffic {
	saved := t.Traffic
	saved.Secret = bytes.Clone(t.Secret)
	return saved
}

// open decrypts the next record in place, and counts it. A record that fails is not counted, but may be overwritten.
func (t *traffic) open(record []byte) (kind byte, content []byte, err error) {
	if err := t.prepare(); err != nil {
		return 0, nil, err
	}
	if len(record) < t.keys.Overhead() {
		return 0, nil, errBadRecord
	}

	kind = record[0]
	begin := recordHeaderSize + t.keys.NonceLen()
	content, ok := t.keys.Open(record[begin:begin], record, t.Number)
	if t.suite.TLS13 {
		ok = ok && kind == dataRecord && len(content) <= MaxRecordContent+1
		kind, content = recordcipher.Content(content)
	}
	if !ok || len(content) > MaxRecordContent {
		return 0, nil, errBadRecord
	}

	t.Number++
	return kind, content, nil
}

// An inbound is the direction in which the host sends. It accepts the records that crypto/tls accepts.
type inbound struct {
	traffic
	isClient bool
	// message is owned. It is the start of a handshake message that continues in the next record.
	message []byte
	// asksForUpdate is set by a KeyUpdate that requests one in return.
	asksForUpdate bool
}

// take processes the next record, and returns its application data, which may be empty and is borrowed from the record.
// The error is io.EOF for a close_notify.
func (in *inbound) take(record []byte) (data []byte, err error) {
	// This record is neither encrypted nor counted (RFC 8446 appendix D.4).
	if in.suite.TLS13 && len(in.message) == 0 && bytes.Equal(record, []byte{changeCipherSpecRecord, 3, 3, 0, 1, 1}) {
		return nil, nil
	}

	kind, content, err := in.open(record)
	switch {
	case err != nil:
		return nil, err
	case kind == HandshakeRecord && in.suite.TLS13 && len(content) > 0:
		return nil, in.takeMessages(content)
	case len(in.message) > 0: // No other record may interrupt a message.
	case kind == dataRecord:
		return content, nil
	case kind == alertRecord && len(content) == 2:
		return nil, in.alertError(content[0], content[1])
	}
	return nil, errUnexpectedRecord
}

// alertError returns nil for an alert that is ignored.
func (in *inbound) alertError(level, alert byte) error {
	switch {
	case alert == alertCloseNotify:
		return io.EOF
	case in.suite.TLS13 && alert == alertUserCanceled, !in.suite.TLS13 && level == levelWarning:
		return nil
	}
	return fmt.Errorf("the host has sent the TLS alert %d", alert)
}

// takeMessages processes the content of a handshake record.
func (in *inbound) takeMessages(content []byte) error {
	rest := append(in.message, content...)
	for len(rest) >= messageHeaderSize {
		size := int(rest[1])<<16 | int(rest[2])<<8 | int(rest[3])
		if size > maxMessageBody {
			return errUnexpectedRecord
		}
		end := messageHeaderSize + size
		if len(rest) < end {
			break
		}

		switch body := rest[messageHeaderSize:end]; {
		case rest[0] == typeNewSessionTicket && in.isClient: // The ticket is not needed.
		case rest[0] == typeKeyUpdate && size == 1 && body[0] <= 1 && len(rest) == end:
			in.asksForUpdate = in.asksForUpdate || body[0] == 1
			in.message = nil
			return in.update()
		default:
			return errUnexpectedRecord
		}
		rest = rest[end:]
	}

	in.message = nil
	if len(rest) > 0 {
		in.message = rest
	}
	return nil
}

// savedSession returns the state of a session's record layer.
func savedSession(in *inbound, out *traffic) *carryover.TLS {
	return &carryover.TLS{
		Suite:       in.suite.Number,
		IsClient:    in.isClient,
		In:          in.save(),
		Out:         out.save(),
		Message:     in.message,
		RecordLimit: MaxRecordContent,
	}
}
