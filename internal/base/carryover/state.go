package carryover

import (
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"time"

	"sheaf/internal/base/versioned"
)

const (
	// Version is that of the format.
	Version = 1
	// MaxAge bounds the time between the two processes. The hosts and the peers may have given up by then.
	MaxAge = time.Minute
)

// A State is all that a gateway leaves to its next process.
type State struct {
	Version versioned.Version
	SavedAt time.Time
	// Site is nil unless the gateway can steer adopted servers.
	Site *Site
	// Hubs names the hub in use for each group of hubs.
	Hubs []string
	// TUN keeps the interface and its routes, so that the hosts' packets wait for the next process. It may be nil.
	TUN *Descriptor
	// Instance is that of the gateway's Hello, or zero. A peer resets the connections that end in a userspace gateway if
	// that changes.
	Instance [8]byte

	Peers  []Peer
	Relays []Relay
	// Tables has a digest of the [[tls]] and [[upstream]] tables that serve each address.
	Tables map[netip.AddrPort]string
	// Grants has what a hub has learnt about the devices of its sites.
	Grants []Grant
	// Logins has the connected clients, by the name of their peer.
	Logins map[string][]Login
}

// A Descriptor is an open file that passes to the next process beside the state.
type Descriptor struct {
	File  *os.File `json:"-"`
	Index int      // Index is the file's position in [Handover.Files].
}

// A Handover is an encoded state, with the files that it refers to.
type Handover struct {
	State []byte
	Files []*os.File
}

// A Restart, as the cause of the end of a gateway's context, says that the gateway's next process follows at once.
type Restart struct {
	// Leave passes the handover on. It owns the files, even if it fails.
	Leave func(*Handover) error
}

func (*Restart) Error() string { return "the gateway is restarting" }

// options makes the encoding short, and takes the hosts' names as they are.
var options = json.JoinOptions(
	json.OmitZeroStructFields(true), jsonv1.FormatDurationAsNano(true), jsontext.AllowInvalidUTF8(true),
)

// Pack encodes a state. The result owns the state's files, and Pack closes them if it fails.
func Pack(s *State, now time.Time) (_ *Handover, err error) {
	s.Version = Version
	s.SavedAt = now

	h := new(Handover)
	for _, d := range s.descriptors() {
		d.Index = len(h.Files)
		h.Files = append(h.Files, d.File)
	}

	if h.State, err = json.Marshal(s, options); err != nil {
		h.Close()
		return nil, err
	}
	return h, nil
}

// Unpack decodes a handover, from which the result borrows its files. It fails unless the state can be used.
func Unpack(h *Handover, now time.Time) (*State, error) {
	s := new(State)
	err := json.Unmarshal(h.State, s, options)
	switch versionErr := s.Version.Check(Version); {
	case errors.Is(versionErr, versioned.ErrNewer):
		return nil, fmt.Errorf("the state's %w", versionErr)
	case err != nil || versionErr != nil:
		return nil, errDamaged // The decoder's error could quote a secret.
	case now.Sub(s.SavedAt).Abs() > MaxAge:
		return nil, fmt.Errorf("the state is %v old, and the limit is %v", now.Sub(s.SavedAt).Round(time.Second), MaxAge)
	}

	for _, d := range s.descriptors() {
		if d.Index < 0 || d.Index >= len(h.Files) {
			return nil, errDamaged
		}
		d.File = h.Files[d.Index]
	}
	return s, nil
}

var errDamaged = errors.New("the state is damaged")

func (s *State) descriptors() (all []*Descriptor) {
	if s.TUN != nil {
		all = append(all, s.TUN)
	}
	for i := range s.Relays {
		all = append(all, s.Relays[i].Descriptors()...)
	}
	return all
}

// Close closes the files, and overwrites and frees the encoded state. The handover may be nil.
func (h *Handover) Close() {
	if h == nil {
		return
	}
	for _, f := range h.Files {
		_ = f.Close() // Whoever has taken a file over may have closed it.
	}
	clear(h.State)
	*h = Handover{}
}
