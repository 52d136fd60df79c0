package codec

import (
	"errors"
	"fmt"

	"sheaf/engine/aggregate/internal/dedup"
	"sheaf/engine/aggregate/internal/mix"
	"sheaf/engine/wire"
	"sheaf/parsers"
)

// ErrFrame means that a frame cannot be decoded. Either it is malformed or the compression states of the two ends
// have diverged. None of its packets are delivered, and the epoch ends.
var ErrFrame = errors.New("aggregate: frame does not match the compression state")

// ErrLimit means that a frame exceeds the [wire.Limits] that the two ends negotiated. It matches [ErrFrame].
var ErrLimit = fmt.Errorf("%w: limit exceeded", ErrFrame)

func invalid(what string) error { return fmt.Errorf("%w: %s", ErrFrame, what) }

func pastLimit(what string) error { return fmt.Errorf("%w: %s", ErrLimit, what) }

// A state is the compression state of one direction of a lane. The Encoder and the peer's Decoder each have a
// copy. Only frames change it, and every field is equal at both ends after every frame, which TestStatesAgree
// checks. It is plain data and points to neither the Encoder nor the Decoder.
//
// Every table is bounded. These rules keep the two copies equal when entries are evicted and added again:
//
//	contexts   Only enterContext reassigns a CID. It unpairs the old flow and removes it from
//	           the expected list. Remaining references to the CID (in sets, next, lastMember
//	           and old views) then mean the new flow.
//	layouts    Both ends create an entry at the same point, and its index never changes. The
//	           entry that has been unused for the most groups is evicted.
//	templates  Only enterTemplate changes the LRU order. An evicted template is cleared, so a
//	           stale reference finds either an unused template or the new one at that index.
//	bodies     They are evicted with their template. Both ends count their bytes in the same
//	           way, and the template that is being written is not evicted to make room.
//	sets       A CID appears once. CIDs without a context are dropped at the next update. The
//	           bytes of sets count towards the limit for bodies.
//	views      When the peer reuses a CID, its view is reset and unpaired. The references
//	           unpaired, own and reverse are checked before use.
//	expected   A CID appears once, and is removed when its flow sends a segment or is evicted.
//
// A stale reference means the same at both ends and serves only as a prediction, so at worst it costs bytes.
type state struct {
	limits    wire.Limits
	contexts  []*context // the state of each flow, indexed by CID
	extras    int        // bytes of optional per-flow state, bounded by maxExtras
	templates templates
	ackSet    []setMember // the flows that recently sent segments without payload, such as pure ACKs
	layouts   layouts
	views     views   // what is known about the flows in the reverse direction
	models    *models // models is nil until the first frame, which an unused bulk lane never has.
	history   dedup.History
	afterLong bool // whether the last new body was stored in the history and had at least minStored bytes
	private   bool // whether each template has its own payload model, to isolate flows

	newestText   [parsers.NumCounters][]byte // the newest per-flow string of any flow, for each counter index
	textTopics   [parsers.NumCounters]mix.Topic
	newestOpaque []byte // the newest uninterpreted option bytes of any flow

	clock        uint32          // predicts TSvals; in milliseconds, advanced by each frame
	ahead        uint32          // how far the frame's previous TSval was ahead of clock
	acked        uint64          // how many of the peer's frames the last frame acknowledged
	spare        uint8           // the sender's last announced spareClass
	newest       parsers.FlowKey // the key of the most recently announced flow
	freshWindow  uint16          // the receive window in the first segment of the newest TCP flow
	openWindow   uint16          // the receive window in the latest segment that followed a SYN
	lastMember   [2]CID          // the last individually listed member, for groups without and with payload
	lastTemplate templateNumber  // the first template of the last group with several members
	lastKind     Kind            // the kind of the last group
	group        groupNumber     // the number of the current group

	trail, groupTrail trail  // the recent templates of all spans, and of spans without a single sender
	methods           uint32 // how the last eight bodies were coded, four bits each, the newest lowest
}

func (s *state) init(limits wire.Limits) {
	s.limits = limits
	s.history = dedup.New(int(limits.History))
	s.layouts.init(&limits)
}

// A context is the shared state of one flow, from which its next segment is predicted.
type context struct {
	key      parsers.FlowKey
	layout   *layout // the header layout of its last segment, which may have been evicted from the table
	counters [parsers.NumCounters]uint64
	texts    *[parsers.NumCounters][]byte // the last string in each of its text holes; nil if it has none
	rare     *rareFields                  // nil until the flow needs them
	next     [2]CID                       // the flow last listed after this one, in groups without and with payload
	reverse  peerCID                      // the reverse direction of the connection
	template templateNumber               // the template of its last span
	trail    trail

	end      uint32 // sequence number after its last byte
	ack      uint32 // acknowledgement number of its last segment
	offset   uint32 // its TSval minus the shared clock
	tsecr    uint32 // last TSecr (RFC 7323 section 3.2)
	clock    uint32 // the shared clock at its last segment
	label    uint32 // IPv6 flow label
	window   uint16
	step     uint16 // what the window last grew by
	id       uint16 // IPv4 identification
	idStep   uint16 // 1 where the last two differed, else 0
	least    uint16 // the smallest TSval prediction error in the current streak
	ipSum    uint16 // its last incorrect IPv4 header checksum
	streak   int8   // consecutive TSval errors of the same sign; negative if the values were too low
	sums     uint8  // both checksum modes (Fields.sums)
	uneven   bool   // whether the errors in the streak differ in size
	syn      bool   // whether its last segment had SYN set
	started  bool   // whether end and ack are known (TCP only)
	hasTSval bool   // whether offset and tsecr are known
}

// rareFields holds header state that few flows need, and is therefore allocated separately.
type rareFields struct {
	sack   sack   // the SACK blocks of the flow's last segment
	opaque []byte // the uninterpreted option bytes of its last segment that had any
}

// rareFieldsOf returns a context's rareFields, which it allocates on first use.
func (s *state) rareFieldsOf(f *context) *rareFields {
	if f.rare == nil {
		f.rare = new(rareFields)
		s.extras += rareFieldsBytes
	}
	return f.rare
}

// context returns the context of a CID, or nil if there is none.
func (s *state) context(c CID) *context {
	if c.index() >= uint32(len(s.contexts)) {
		return nil
	}
	return s.contexts[c.index()]
}

// forget removes the context of a CID that is about to be reused for another flow.
func (s *state) forget(c CID) {
	if f := s.context(c); f != nil {
		if v := s.view(f); v != nil && v.own == c {
			v.own = CID{}
		}
		s.dropExtras(f)
		f.layout = nil
	}

	s.views.expected.remove(c)
	s.contexts[c.index()] = nil
}

// set returns a pointer to the flows that are likely members of a group. These are the recent recipients of its
// first span's template, or ackSet for a group without payload.
func (s *state) set(g *Group) *[]setMember {
	if len(g.Spans) == 0 {
		return &s.ackSet
	}
	return &s.templates.at(g.Spans[0].template).set
}

// setLimit returns the most flows that a set may hold. A frame could not hold a larger group.
func (s *state) setLimit() int { return min(setLimit, int(s.limits.Packets)) }
