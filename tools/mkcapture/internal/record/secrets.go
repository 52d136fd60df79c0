package record

import (
	"bytes"
	"fmt"
	"io"
	"sync"
	"time"

	"sheaf/pcap"
)

// A vault buffers the packets and the TLS key log until the recording ends, because the key log must
// precede the packets in the capture.
type vault struct {
	mu   sync.Mutex
	log  []byte
	kept []kept
}

// A kept is a buffered packet with its timestamp.
type kept struct {
	at     time.Time
	packet []byte // owned
}

// Write implements packetWriter.
func (v *vault) Write(at time.Time, packet []byte) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.kept = append(v.kept, kept{at, bytes.Clone(packet)})
	return nil
}

// A logWriter appends the clients' TLS key logs to a vault.
type logWriter struct{ *vault }

// Write implements io.Writer for lines of a key log.
func (w logWriter) Write(lines []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.log = append(w.log, lines...)
	return len(lines), nil
}

// finish writes the capture.
func (v *vault) finish(out io.Writer) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	w, err := pcap.NewNgWriter(out)
	if err != nil {
		return err
	}
	if err := w.KeyLog(v.log); err != nil {
		return err
	}
	for i, k := range v.kept {
		if err := w.Write(k.at, k.packet); err != nil {
			return fmt.Errorf("packet %d: %w", i+1, err)
		}
	}
	return w.Flush()
}
