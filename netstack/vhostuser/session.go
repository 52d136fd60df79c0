//go:build linux

package vhostuser

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"sync"

	"sheaf/netstack/virtio"
)

// featureProtocol is VHOST_USER_F_PROTOCOL_FEATURES. It lets the front end negotiate protocol features, and makes
// rings start out disabled. Without it, a NIC in QEMU 7.2 passes no traffic.
const featureProtocol = 1 << 30

// These are the protocol features that a Backend can offer ("Protocol features" in the protocol).
const (
	protocolReplyAck = 1 << 3 // messages are acknowledged on request
	protocolMTU      = 1 << 4 // NET_SET_MTU
	protocolConfig   = 1 << 9 // GET_CONFIG
)

// A vring holds the front end's settings for one queue.
type vring struct {
	size            int
	address         ringAddress
	addressed       bool
	kick, call, err *event // nil if not set
	enabled         bool
	base            uint16
	broken          bool  // set after a guest error, until the front end stops the ring
	ring            *Ring // nil unless the device is running
}

// A session is the state of one connection to a front end. Messages from the front end and errors in the guest's
// rings change it, both under mu.
type session struct {
	offer  Offer
	device Device
	events sessionEvents
	faults chan ringFault // guest errors that the rings' methods have detected

	mu       sync.Mutex
	features uint64 // the virtio features that the driver accepted
	protocol uint64 // the protocol features that the front end accepted
	memory   *memory
	rings    []vring
	running  bool     // true while the device has rings that are not stopped
	pausedAt []uint16 // the rings' positions while Device.Stop is deferred, and otherwise nil
}

// sessionEvents receives a session's state changes. Its methods are called with session.mu held.
type sessionEvents interface {
	up(bool)     // reports whether the device is running with all rings enabled
	fault(error) // reports that the device is down, and the error that stopped it
}

func newSession(d Device, events sessionEvents) *session {
	offer := d.Offer()
	return &session{
		offer: offer, device: d, events: events,
		faults: make(chan ringFault, 1),
		rings:  make([]vring, len(offer.Queues)),
	}
}

// serve handles messages until the connection ends or the front end violates the protocol. It returns a *violation
// in the latter case, and otherwise io.EOF or the socket's error. It passes refused requests to refused.
func (f *session) serve(s *socket, refused func(error)) error {
	watching := make(chan struct{})
	go func() {
		defer close(watching)
		f.watch()
	}()
	defer func() {
		f.close()
		<-watching
	}()
	for {
		m, err := s.receive()
		if err != nil {
			return err
		}
		reply, err := f.handle(&m)
		m.close()
		if reply == nil && m.flags&flagNeedReply != 0 && f.acknowledges() {
			reply = appendU64(0)
			if err != nil {
				reply = appendU64(1) // Any non-zero value means failure.
			}
		}
		if r := (*refusal)(nil); errors.As(err, &r) {
			refused(err)
			err = nil
		}
		if reply != nil {
			err = errors.Join(err, s.reply(m.request, reply))
		}
		if err != nil {
			return err
		}
	}
}

// acknowledges reports whether the front end negotiated REPLY_ACK.
func (f *session) acknowledges() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.protocol&protocolReplyAck != 0
}

// virtioFeatures returns the reply to GET_FEATURES.
func (f *session) virtioFeatures() uint64 {
	return f.offer.Features | virtio.FeaturesOfRings | featureProtocol
}

// protocolFeatures returns the reply to GET_PROTOCOL_FEATURES.
func (f *session) protocolFeatures() uint64 {
	p := uint64(protocolReplyAck)
	if f.offer.MTU > 0 {
		p |= protocolMTU
	}
	if f.offer.Config != nil {
		p |= protocolConfig
	}
	return p
}

// handle executes a request and returns the payload of its reply, or nil if the request defines none. It removes
// the file descriptors that it keeps from m. Its error is a *refusal or a *violation.
func (f *session) handle(m *message) (reply []byte, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	reply, err = f.dispatch(m)
	if err == nil && len(m.fds) > 0 {
		err = fmt.Errorf("%d file descriptors are too many for this request", len(m.fds))
	}
	if err == nil {
		f.startIfReady()
		return reply, nil
	}
	err = fmt.Errorf("%v: %w", m.request, err)
	if r := (*refusal)(nil); errors.As(err, &r) {
		return nil, &refusal{err}
	}
	return nil, &violation{err}
}

func (f *session) dispatch(m *message) (reply []byte, err error) {
	switch m.request {
	case getFeatures:
		return appendU64(f.virtioFeatures()), exactly(m.payload, 0)
	case getProtocolFeatures:
		return appendU64(f.protocolFeatures()), exactly(m.payload, 0)
	case setFeatures:
		return nil, f.setFeatures(m.payload)
	case setProtocolFeatures:
		return nil, f.setProtocolFeatures(m.payload)
	case setOwner:
		return nil, exactly(m.payload, 0)
	case resetOwner:
		f.stopAll()
		return nil, exactly(m.payload, 0)
	case setMemTable:
		return nil, f.setMemory(m)
	case setVringNum, setVringBase, setVringEnable:
		return nil, f.setState(m)
	case setVringAddr:
		return nil, f.setAddress(m.payload)
	case getVringBase:
		return f.getBase(m.payload)
	case setVringKick, setVringCall, setVringErr:
		return nil, f.setEvent(m)
	case netSetMTU:
		return nil, f.setMTU(m.payload)
	case getConfig:
		return f.getConfig(m.payload)
	case setConfig:
		return nil, &refusal{errors.New("the configuration space is read-only")}
	}
	return nil, errors.New("the request needs a feature that is not offered")
}

func appendU64(v uint64) []byte { return binary.LittleEndian.AppendUint64(nil, v) }

// setFeatures handles SET_FEATURES, which lists the features that the driver and the front end accepted.
func (f *session) setFeatures(payload []byte) error {
	v, err := parseU64(payload)
	if err != nil {
		return err
	}
	if extra := v &^ f.virtioFeatures(); extra != 0 {
		return fmt.Errorf("feature %d%s is not offered", bits.TrailingZeros64(extra), featureName(extra))
	}
	if f.running && v != f.features {
		return fmt.Errorf("cannot set features %#x while rings run with %#x", v, f.features)
	}
	f.features = v
	return nil
}

// featureName describes the lowest bit of features for an error message, if it is a commonly requested feature.
func featureName(features uint64) string {
	switch first := features & -features; {
	case first == virtio.FeaturePacked:
		return " (packed rings)"
	case first == virtio.FeatureAccess:
		return " (addresses behind an IOMMU)"
	case first == 1<<22:
		return " (several queues)"
	case first == 1<<26:
		return " (logging, for migration)"
	case first <= 1<<14:
		return " (an offload)"
	}
	return ""
}

func (f *session) setProtocolFeatures(payload []byte) error {
	v, err := parseU64(payload)
	if err != nil {
		return err
	}
	if extra := v &^ f.protocolFeatures(); extra != 0 {
		return fmt.Errorf("protocol feature %d is not offered", bits.TrailingZeros64(extra))
	}
	f.protocol = v
	return nil
}

func (f *session) setMTU(payload []byte) error {
	v, err := parseU64(payload)
	switch {
	case err != nil:
		return err
	case f.protocol&protocolMTU == 0:
		return errors.New("the request needs a feature that was not negotiated")
	case v > uint64(f.offer.MTU):
		return &refusal{fmt.Errorf("MTU %d exceeds %d", v, f.offer.MTU)}
	}
	return nil
}

// getConfig handles GET_CONFIG. The reply is the request's header followed by the requested part of the
// configuration space. Bytes beyond the end read as zero, because the front end may know a newer, longer layout.
func (f *session) getConfig(payload []byte) ([]byte, error) {
	offset, size, err := parseConfig(payload)
	if err == nil && f.protocol&protocolConfig == 0 {
		err = errors.New("the request needs a feature that was not negotiated")
	}
	if err != nil {
		return nil, err
	}
	var space [maxConfig]byte
	copy(space[:], f.offer.Config)
	reply := append([]byte(nil), payload[:configHeaderLen]...)
	return append(reply, space[offset:offset+size]...), nil
}
