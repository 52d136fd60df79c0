package keyless

import (
	"bytes"
	"io"
	"net"
	"sync"
	"time"

	"sheaf/netstack"
	"sheaf/parsers/tls"
)

// maxIdleBuffer is the most that an idle connection keeps for its next records, in bytes.
const maxIdleBuffer = 1 << 10

// A transport presents a device's records to crypto/tls as a net.Conn. It ignores deadlines,
// because nothing blocks in it.
type transport struct {
	// The goroutine that passes in the device's bytes owns these fields. unread is borrowed from its caller.
	unread  []byte
	isEnded bool
	// await is called when the handshake needs more bytes. It is nil after the handshake, and Read then fails with a
	// temporary error instead.
	await func() error
	// read counts the bytes that crypto/tls has taken.
	read int

	mu sync.Mutex // mu guards the fields below.
	// records is owned. The bytes from the offset taken onwards have yet to be sent to the device.
	records []byte
	taken   int
	written int
	// held counts the bytes at the end of records that the handshake has written since it last waited for the device.
	// take does not return them.
	held int
	// expectsTicket is set if the next write ends with a session ticket of TLS 1.3. ticket is the size of that record
	// until another write follows, and take does not return the ticket before then.
	expectsTicket bool
	ticket        int
}

func (t *transport) Read(b []byte) (int, error) {
	for len(t.unread) == 0 {
		switch {
		case t.isEnded:
			return 0, io.EOF
		case t.await == nil:
			return 0, netstack.ErrWouldBlock
		}
		t.release()
		if err := t.await(); err != nil {
			return 0, err
		}
	}
	n := copy(b, t.unread)
	t.unread = t.unread[n:]
	t.read += n
	return n, nil
}

func (t *transport) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.records = append(t.records, b...)
	t.written += len(b)
	if t.await != nil {
		t.held += len(b)
	}
	t.ticket = 0
	if t.expectsTicket {
		t.expectsTicket = false
		t.ticket = sizeOfLastRecord(b)
	}
	return len(b), nil
}

// deferTicket makes the coming session ticket wait for the server's first bytes. A device that sends and closes without
// reading would otherwise have unread bytes. Its kernel would reset the connection, and discard what it has yet to send.
func (t *transport) deferTicket() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.expectsTicket = true
}

func sizeOfLastRecord(records []byte) int {
	for {
		_, n, err := tls.Parse(records)
		if err != nil || n == len(records) {
			return n
		}
		records = records[n:]
	}
}

// release permits sending what the handshake has written. The alert of a failed handshake is never released,
// because the broker might have accepted the device, and some clients never connect again after an alert.
func (t *transport) release() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.held = 0
}

// take moves records to b, and returns the number of bytes.
func (t *transport) take(b []byte) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := copy(b, t.records[t.taken:len(t.records)-max(t.held, t.ticket)])
	t.taken += n
	if t.taken < len(t.records) {
		return n
	}
	t.records = t.records[:0]
	t.taken = 0
	if cap(t.records) > maxIdleBuffer {
		t.records = nil
	}
	return n
}

// remaining returns copies of the records that the device has yet to get, and of the deferred ticket behind them.
func (t *transport) remaining() (records, ticket []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	end := len(t.records) - t.ticket
	return bytes.Clone(t.records[t.taken:end]), bytes.Clone(t.records[end:])
}

// totalWritten returns how many bytes crypto/tls has written.
func (t *transport) totalWritten() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.written
}

// backlog returns how many bytes the device has yet to get.
func (t *transport) backlog() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.records) - t.taken
}

func (t *transport) Close() error                     { return nil }
func (t *transport) LocalAddr() net.Addr              { return nil }
func (t *transport) RemoteAddr() net.Addr             { return nil }
func (t *transport) SetDeadline(time.Time) error      { return nil }
func (t *transport) SetReadDeadline(time.Time) error  { return nil }
func (t *transport) SetWriteDeadline(time.Time) error { return nil }
