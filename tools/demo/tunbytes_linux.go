package main

import (
	"fmt"
	"io"
	"time"
)

const (
	// quietTime is well above the time for which the metered profile holds a message.
	quietTime = 250 * time.Millisecond
	// maxSettling ends the wait for a client that the user has left running.
	maxSettling = 2 * time.Second
	// minRatioBytes is the least traffic that says anything about the saving.
	minRatioBytes = 10_000
)

// tunBytes counts the IP bytes of both directions. The tunnel's set-up is not part of with.
type tunBytes struct {
	without, with, setUp uint64
}

// settledBytes reads the counters until they stand still, because a publisher can exit
// before its messages have crossed.
func settledBytes(read func() (tunBytes, error)) (tunBytes, error) {
	deadline := time.Now().Add(maxSettling)
	var previous tunBytes
	for {
		b, err := read()
		if err != nil || b == previous || !time.Now().Before(deadline) {
			return b, err
		}
		previous = b
		time.Sleep(quietTime)
	}
}

func (b tunBytes) print(w io.Writer) {
	fmt.Fprintf(w, "\nwithout sheaf: %s (estimated)\n", size(float64(b.without)))
	fmt.Fprintf(w, "with sheaf:    %s, %s\n", size(float64(b.with)), b.comparison())
	fmt.Fprintf(w, "tunnel set-up: %s (not included above)\n", size(float64(b.setUp)))
}

func (b tunBytes) comparison() string {
	switch {
	case b.without < minRatioBytes:
		return "too little traffic to compare (the saving grows with similar messages)"
	case quotient(max(b.with, b.without), min(b.with, b.without)) < 1.05: // The factor would be rounded to 1.0.
		return "the same"
	case b.with > b.without:
		return fmt.Sprintf("%.1fx more", quotient(b.with, b.without))
	}
	return fmt.Sprintf("%.1fx less", quotient(b.without, b.with))
}
