package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"sheaf/engine"
)

// explain adds to a failure what each gateway knows of its cause.
func (d *demo) explain(err error) error {
	if errors.Is(err, context.Canceled) {
		return err
	}

	for i, name := range []string{"the clients' gateway", "the broker's gateway"} {
		err = fmt.Errorf("%w\n  %s reports that %s", err, name, describeTunnel(d.ends[i].Status()))
		if warning := d.logs[i].String(); warning != "" {
			err = fmt.Errorf("%w\n    its last warning: %s", err, warning)
		}
	}
	return err
}

// describeTunnel returns the state of a gateway's only peer.
func describeTunnel(s engine.Status) string {
	for _, p := range s.Peers {
		if p.Connected {
			return "the tunnel is " + p.State
		}
		if p.Error != "" {
			return "the tunnel over UDP on loopback is down: " + p.Error
		}
	}
	return "the tunnel over UDP on loopback is down"
}

// A lastLine is a log that keeps only its latest record.
type lastLine struct {
	mu   sync.Mutex
	text string
}

// Write implements io.Writer.
func (l *lastLine) Write(record []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text = strings.TrimSpace(string(record))
	return len(record), nil
}

// String returns the latest record, or "" if there is none.
func (l *lastLine) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text
}
