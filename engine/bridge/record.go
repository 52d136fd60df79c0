package bridge

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"

	"sheaf/internal/base/durable"
	"sheaf/internal/base/versioned"
)

const (
	// WatchID is the client identifier of the connection on which mosquitto copies what its bridge must forward.
	WatchID = "$watch"
	// FirstPort and LastPort bound the ports that sheaf bridge chooses from.
	FirstPort = 18830
	LastPort  = 18929
	// maxRecordSize limits the record's file.
	maxRecordSize = 1 << 20
	// recordVersion is that of the file's format. A release that adds a field keeps it.
	recordVersion = 1
)

var recordFormat = versioned.Format{
	Version: recordVersion, Layout: versioned.Indented, MaxSize: maxRecordSize, Permit: durable.Public,
}

// A Record describes a bridge.
type Record struct {
	// Port is the port on the loopback address at which mosquitto connects to the gateway.
	Port uint16 `json:"port"`
	// Broker is the HOST:PORT of the central broker, and ClientID is the bridge's identifier there.
	Broker   string `json:"broker"`
	ClientID string `json:"client_id"`
	// In holds the filters of the topics that come in. The bridge does not forward what arrives on them.
	In []string `json:"in"`
	// Out holds the filters of the topics that go out, if the site's broker sends a message once for each that matches.
	Out []string `json:"out,omitempty"`
	// Relay is nil if mosquitto dials the central broker itself.
	Relay *RelayLimits `json:"relay,omitempty"`
}

// RelayLimits holds the limits of a bridge whose connection passes through the gateway. Zero means no limit.
type RelayLimits struct {
	// MaxInflight limits the messages that await the central broker's acknowledgement.
	MaxInflight uint16 `json:"max_inflight"`
	// MaxCommand is the size of the largest packet that the site's broker accepts.
	MaxCommand int `json:"max_command"`
}

type recordFile struct {
	versioned.Version `json:"version"`
	*Record
}

// Address returns where mosquitto connects to the gateway.
func (r *Record) Address() netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), r.Port)
}

// ReservedPort returns the port that only the gateway's user may serve, or 0 for none. r may be nil. A port that was
// chosen by hand is not reserved, because other programs may get it as the source port of their own connections.
func (r *Record) ReservedPort() uint16 {
	if r == nil || r.Port < FirstPort || r.Port > LastPort {
		return 0
	}
	return r.Port
}

// ReadRecord returns the record in a file, or nil if there is no such file.
func ReadRecord(path string) (*Record, error) {
	r, err := recordFormat.Read(path, parseRecord)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return r, err
}

func parseRecord(text []byte) (*Record, error) {
	s := recordFile{Record: new(Record)}
	switch err := recordFormat.Unmarshal(text, &s); {
	case errors.Is(err, versioned.ErrNewer):
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("the file is damaged: %w", err)
	}
	if _, _, err := net.SplitHostPort(s.Broker); err != nil || s.Port == 0 {
		return nil, errors.New("the file lacks a valid broker or port")
	}
	return s.Record, nil
}

// WriteRecord replaces the file with a record, or removes it if that is nil.
func WriteRecord(path string, r *Record) error {
	if r == nil {
		if err := durable.Remove(path); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	return recordFormat.Write(path, &recordFile{Record: r})
}
