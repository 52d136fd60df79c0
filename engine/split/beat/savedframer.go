package beat

import (
	"bytes"
	"slices"

	"sheaf/internal/base/carryover"
	"sheaf/internal/base/wsframe"
)

// This file saves and restores the position in one direction. Both gateways must go on cutting at the same bytes.

// dialectNames has the names under which the dialects are saved.
var dialectNames = map[*dialect]string{
	webSocket: "websocket", amqp: "amqp", amqp10: "amqp10", stomp: "stomp", mqtt: "mqtt", nats: "nats",
}

func (f *framer) save() carryover.BeatFramer {
	saved := carryover.BeatFramer{
		IsCompressed: f.isCompressed, Seen: f.seen,
		Left: f.frame.length, Key: f.frame.key, First: f.frame.first, Phase: f.phase,
		IsWhole: f.isWhole, IsFragment: f.isFragment, Short: f.short.save(),
	}
	for l := range Layers {
		saved.Cutters[l] = f.cutters[l].save()
	}
	return saved
}

func (f *framer) restore(saved *carryover.BeatFramer) bool {
	f.isCompressed = saved.IsCompressed
	f.seen = saved.Seen
	f.frame = frameHeader{length: saved.Left, key: saved.Key, first: saved.First}
	f.phase = saved.Phase
	f.isWhole = saved.IsWhole
	f.isFragment = saved.IsFragment
	f.short = restoreShort(saved.Short)

	isInRange := carryover.AreCounts(f.seen) && f.frame.length >= 0 && f.phase < wsframe.KeySize
	return isInRange && f.cutters[outer].restore(&saved.Cutters[outer]) && f.cutters[inner].restore(&saved.Cutters[inner])
}

func (c *cutter) save() carryover.BeatCutter {
	saved := carryover.BeatCutter{
		Dialect: dialectNames[c.dialect], IsLost: c.isLost(), IsInside: c.isInside, IsMidMessage: c.isMidMessage,
		AnnouncesBeats: c.announcesBeats, IgnoresPongs: c.ignoresPongs,
		Skip: c.part.skip, EndsUnit: c.part.kind == message, EndsMidMessage: c.part.isMidMessage,
	}
	switch {
	case c.isLost():
	case c.dialect == nil:
		saved.Opening = []byte(c.opening)
	default:
		saved.Scanner = c.scanner.save()
	}
	return saved
}

func (c *cutter) restore(saved *carryover.BeatCutter) bool {
	c.isInside = saved.IsInside
	c.isMidMessage = saved.IsMidMessage
	c.announcesBeats = saved.AnnouncesBeats
	c.ignoresPongs = saved.IgnoresPongs
	if saved.Dialect != "" {
		i := slices.IndexFunc(dialects, func(d *dialect) bool { return dialectNames[d] == saved.Dialect && d.layers[c.layer] })
		if i < 0 {
			return false
		}
		c.dialect = dialects[i]
	}

	switch {
	case saved.IsLost:
		c.lose()
		return true
	case c.dialect == nil:
		c.opening = string(saved.Opening)
		found, mayFollow := detect(c.opening, c.isClient, c.layer)
		return found == nil && mayFollow
	}

	c.part = part{skip: saved.Skip, isMidMessage: saved.EndsMidMessage}
	if saved.EndsUnit {
		c.part.kind = message
	}
	c.scanner = c.dialect.newScanner()
	return carryover.AreCounts(saved.Skip) && c.scanner.restore(&saved.Scanner) && rescan(c.scanner, saved.Scanner.Head)
}

// rescan gives a scanner the start of a part, and reports whether that leaves the part unfinished.
func rescan(s scanner, head []byte) bool {
	for len(head) > 0 {
		n, p := s.scan(head)
		if p != (part{}) {
			return false
		}
		head = head[n:]
	}
	return true
}

// save copies the start of a line. What follows its first word may be a password, and is left out unless isRead accepts
// that word.
func (r *lineReader) save(isRead func(word []byte) bool) []byte {
	line := []byte(r.kept)
	if end := bytes.IndexAny(line, " \t:"); end >= 0 && !isRead(line[:end]) {
		line = line[:end+1]
	}
	return slices.Clone(line)
}

func (p *partials) save(to *carryover.BeatScanner) {
	to.IsUnsure = p.isUnsure
	for _, m := range p.list {
		to.Partials = append(to.Partials, carryover.PartialMessage{Channel: m.channel, Handle: m.handle, Missing: m.missing})
	}
}

func (p *partials) restore(saved *carryover.BeatScanner) {
	p.isUnsure = saved.IsUnsure
	for _, m := range saved.Partials {
		p.add(partial{channel: m.Channel, handle: m.Handle, missing: m.Missing})
	}
}

func (s *amqpScanner) save() carryover.BeatScanner {
	saved := carryover.BeatScanner{Stage: uint8(s.closing), Head: slices.Clone(s.head)}
	s.partials.save(&saved)
	return saved
}

func (s *amqpScanner) restore(saved *carryover.BeatScanner) bool {
	s.closing = kind(saved.Stage)
	s.partials.restore(saved)
	return s.closing <= beat
}

func (s *amqp10Scanner) save() carryover.BeatScanner {
	saved := carryover.BeatScanner{Head: slices.Clone(s.head)}
	s.partials.save(&saved)

	// A transfer's message follows its list of fields. The scanner does not read it, and it may be a token.
	const listAt = 11
	if n, isComplete := amqp10ValueLen(saved.Head[min(listAt, len(saved.Head)):]); isComplete {
		clear(saved.Head[listAt+n:])
	}
	return saved
}

func (s *amqp10Scanner) restore(saved *carryover.BeatScanner) bool {
	s.partials.restore(saved)
	return true
}

func (s *mqttScanner) save() carryover.BeatScanner {
	return carryover.BeatScanner{Head: slices.Clone(s.head)}
}

func (s *mqttScanner) restore(*carryover.BeatScanner) bool { return true }

// stageClosing is the saved stage of a natsScanner whose isClosing is set.
const stageClosing = 1

func (s *natsScanner) save() carryover.BeatScanner {
	if s.isClosing {
		return carryover.BeatScanner{Stage: stageClosing}
	}
	return carryover.BeatScanner{Head: s.lines.save(func(verb []byte) bool { return !isOneOf(verb, "CONNECT") })}
}

func (s *natsScanner) restore(saved *carryover.BeatScanner) bool {
	s.isClosing = saved.Stage == stageClosing
	return saved.Stage <= stageClosing
}

func (s *stompScanner) save() carryover.BeatScanner {
	isRead := func(name []byte) bool { return isOneOf(name, "content-length", "heart-beat") }
	return carryover.BeatScanner{Stage: uint8(s.state), Head: s.lines.save(isRead), Length: s.length}
}

func (s *stompScanner) restore(saved *carryover.BeatScanner) bool {
	s.state = stompState(saved.Stage)
	s.length = saved.Length
	return s.state <= stompEnd && carryover.AreCounts(s.length)
}

// stageUpgraded is the saved stage of a webSocketScanner that reads frames.
const stageUpgraded = 1

func (s *webSocketScanner) save() carryover.BeatScanner {
	if s.isUpgraded {
		return carryover.BeatScanner{Stage: stageUpgraded, Head: slices.Clone(s.head)}
	}
	isRead := func(name []byte) bool { return isOneOf(name, "Sec-WebSocket-Protocol") }
	line := s.lines.save(isRead)
	if _, subprotocols, ok := bytes.Cut(line, []byte(":")); ok {
		keepWords(subprotocols, slices.Concat(beatingSubprotocols, steadySubprotocols))
	}
	return carryover.BeatScanner{Head: line, HasExtension: s.hasExtension}
}

// keepWords overwrites all of an unfinished list of subprotocols that can be no part of the words. Browsers send tokens there.
func keepWords(list []byte, words []string) {
	keptUntil := 0
	for i := range list {
		for _, word := range words {
			if n := min(len(word), len(list)-i); isOneOf(list[i:i+n], word[:n]) {
				keptUntil = max(keptUntil, i+n)
			}
		}
		if i >= keptUntil {
			list[i] = '.'
		}
	}
}

func (s *webSocketScanner) restore(saved *carryover.BeatScanner) bool {
	s.isUpgraded = saved.Stage == stageUpgraded
	s.hasExtension = saved.HasExtension
	return saved.Stage <= stageUpgraded
}
