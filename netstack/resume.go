package netstack

import (
	"sheaf/internal/base/carryover"
	"sheaf/netstack/internal/relay"
	"sheaf/netstack/tlsproxy"
)

// A Relay is two connections between which the gateway copies bytes. Addrs names its hosts, and the methods Bases,
// Freeze, IsAtRest, Save and Release leave it to the gateway's next process.
//
// Only sheaf itself needs this.
type Relay = relay.Relay

// A Frozen is the state of a connection whose relay has been frozen. Its methods are Park, Keep and Unsent.
//
// Only sheaf itself needs this.
type Frozen = relay.Frozen

// NewFrozen returns that state for a connection that is being frozen.
//
// Only sheaf itself needs this.
func NewFrozen(parked func()) *Frozen { return relay.NewFrozen(parked) }

// Flush waits until a reset would discard none of a stream's bytes. A stream that wraps another must have a method of
// this name that calls it.
//
// Only sheaf itself needs this.
func Flush(s Stream) { relay.Flush(s) }

// A Resumed is a relay of the gateway's previous process whose ends have been rebuilt. Its owner must either splice
// the streams of the two ends, or call Decline.
//
// Only sheaf itself needs this.
type Resumed struct {
	// Saved is the state from which the ends have been rebuilt. It is nil once the relay runs.
	//
	// Only sheaf itself needs this.
	Saved *carryover.Relay

	Client, Server ResumedEnd
}

// Reset resets both ends. It may be called at any time.
func (r *Resumed) Reset() {
	r.Client.Stream.Reset()
	r.Server.Stream.Reset()
}

// Decline resets and closes both ends.
func (r *Resumed) Decline() {
	r.Reset()
	r.Client.Stream.Close()
	r.Server.Stream.Close()
}

// A ResumedEnd is one end of a [Resumed].
//
// Only sheaf itself needs this.
type ResumedEnd struct {
	// Stream has the end's bytes without their TLS.
	Stream Stream
	// Base is the connection below it, which may only be asked for its state. It is nil if that has ended.
	Base    Stream
	resumed *relay.Resumed
}

// ResumeEnd takes ownership of a base, which may be nil, and adds the saved bytes and TLS to it. After an error, the
// result can still be reset and closed.
//
// Only sheaf itself needs this.
func ResumeEnd(base Stream, saved *carryover.End) (ResumedEnd, error) {
	end := ResumedEnd{Base: base, resumed: relay.Resume(base, saved)}
	end.Stream = end.resumed
	if saved.TLS != nil {
		decrypted, err := tlsproxy.Resume(end.Stream, saved.TLS)
		if err != nil {
			return end, err
		}
		end.Stream = decrypted
	}
	if saved.Info != nil {
		end.Stream = tlsproxy.ResumeInfo(end.Stream, saved.Info)
	}
	return end, nil
}

// Owed returns how many saved bytes the base has yet to be given.
func (e ResumedEnd) Owed() int { return e.resumed.Owed() }

func (e ResumedEnd) end() relay.End { return e.resumed.End(e.Stream) }
