//go:build !slim

package tlsproxy

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"pgregory.net/rapid"

	"sheaf/internal/base/carryover"
	"sheaf/internal/base/recordcipher"
	"sheaf/internal/testbed/certtest"
	_ "sheaf/internal/testbed/rapidseed"
	"sheaf/netstack/internal/relay"
)

// forEachSession runs a test for both versions and both roles.
func forEachSession(t *testing.T, test func(t *testing.T, isClient bool, server, client *tls.Config)) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for _, isClient := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, client %v", tls.VersionName(version), isClient), func(t *testing.T) {
				server, client := settings(t, version)
				test(t, isClient, server, client)
			})
		}
	}
}

func TestEveryHandshakeCanBeSaved(t *testing.T) {
	device := certtest.NewCA(t, "test").Issue(t, certtest.Leaf{Name: "device"})
	suite := func(id uint16) func(_, _ *tls.Config) {
		return func(_, client *tls.Config) { client.CipherSuites = []uint16{id} }
	}
	for name, change := range map[string]func(server, client *tls.Config){
		"AES-128":    suite(tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256),
		"AES-256":    suite(tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384),
		"ChaCha20":   suite(tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256),
		"no tickets": func(server, _ *tls.Config) { server.SessionTicketsDisabled = true },
		"retry":      func(server, _ *tls.Config) { server.CurvePreferences = []tls.CurveID{tls.CurveP256} },
		"client certificate": func(server, client *tls.Config) {
			server.ClientAuth = tls.RequireAnyClientCert
			client.Certificates = []tls.Certificate{device}
		},
		"settings for the client": func(server, _ *tls.Config) {
			chosen := server.Clone()
			server.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return chosen, nil }
		},
	} {
		t.Run(name, func(t *testing.T) {
			forEachSession(t, func(t *testing.T, isClient bool, server, client *tls.Config) {
				change(server, client)
				if isClient && client.MaxVersion == tls.VersionTLS12 {
					client.ClientSessionCache = nil // A gateway never resumes a session as a client.
				}

				// The third handshake resumes a session that was itself resumed.
				for i := range 3 {
					p := newPair(t, isClient, server, client)
					state := p.host.ConnectionState()
					resumes := i > 0 && client.ClientSessionCache != nil && !server.SessionTicketsDisabled
					retries := name == "retry" && client.MaxVersion == tls.VersionTLS13
					if state.DidResume != resumes || state.HelloRetryRequest != retries {
						t.Fatalf("handshake %d resumes: %v, and retries: %v; want %v and %v",
							i, state.DidResume, state.HelloRetryRequest, resumes, retries)
					}

					if i < 2 {
						p.exchange("before a restart")
					}
					p.restart()
					p.exchange("after a restart")
					p.restart()
					p.exchange("after two restarts")
				}
			})
		})
	}
}

func TestSessionsWithUnknownKeysHaveNoParts(t *testing.T) {
	server, client := settings(t, tls.VersionTLS12)
	server.WrapSession, server.UnwrapSession = nil, nil
	check := func(name string, isClient, canSave bool) *pair {
		p := newPair(t, isClient, server, client)
		if got := carryover.PartsOf(p.gateway) != nil; got != canSave {
			t.Errorf("%s can be saved: %v, want %v", name, got, canSave)
		}
		p.exchange("in " + name)
		return p
	}

	check("a full handshake", false, true)
	if !check("a resumption with a ticket of crypto/tls", false, false).host.ConnectionState().DidResume {
		t.Error("the session has not been resumed, want the copies of the settings to share their ticket keys")
	}
	client.ClientSessionCache = nil
	client.CipherSuites = []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA}
	check("a session with CBC", true, false)
}

func TestKeyLogIsStillWritten(t *testing.T) {
	forEachSession(t, func(t *testing.T, isClient bool, server, client *tls.Config) {
		var serverLog, clientLog bytes.Buffer
		server.KeyLogWriter, client.KeyLogWriter = &serverLog, &clientLog
		newPair(t, isClient, server, client).restart()
		if serverLog.Len() == 0 || serverLog.String() != clientLog.String() {
			t.Errorf("the key logs have %d and %d bytes, want the same lines", serverLog.Len(), clientLog.Len())
		}
	})
}

// A forger sends a host's records of TLS 1.3, including those that crypto/tls would not send.
type forger struct {
	pair   *pair
	suite  *recordcipher.Suite
	secret []byte
	number uint64
}

// newForger takes over the host's writing in a new session without tickets.
func newForger(t fatal, isClient bool, server, client *tls.Config) *forger {
	server, client = server.Clone(), client.Clone()
	server.SessionTicketsDisabled = true
	var log handshakeLog
	client.KeyLogWriter = &log

	f := &forger{pair: newPair(t, isClient, server, client)}
	f.suite = recordcipher.Find(f.pair.host.ConnectionState().CipherSuite)
	f.secret, _ = log.secrets(f.suite, isClient)
	return f
}

func (f *forger) send(kind byte, content []byte, padding int) {
	keys, _ := recordcipher.NewKeys(f.suite, f.secret)
	inner := slices.Concat(content, []byte{kind}, make([]byte, padding))
	f.pair.raw.inFlight = keys.Seal(f.pair.raw.inFlight, [3]byte{dataRecord, 3, 3}, nil, inner, f.number)
	f.number++
}

// sendMessages sends handshake messages in two records, or in one if cut is not inside them.
func (f *forger) sendMessages(messages []byte, cut, padding int) {
	if 0 < cut && cut < len(messages) {
		f.send(HandshakeRecord, messages[:cut], padding)
		messages = messages[cut:]
	}
	f.send(HandshakeRecord, messages, padding)
}

func (f *forger) update(before []byte, request byte, cut, padding int) {
	f.sendMessages(slices.Concat(before, []byte{typeKeyUpdate, 0, 0, 1, request}), cut, padding)
	f.secret, _ = f.suite.NextSecret(f.secret)
	f.number = 0
}

// ticketMessage has a lifetime, an age, no nonce, a ticket of one byte, and no extensions.
var ticketMessage = []byte{typeNewSessionTicket, 0, 0, 14, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 1, 7, 0, 0}

// A session carries the same bytes however often it is saved, and at whichever byte of whichever record.
func TestSaveAtAnyByte(t *testing.T) {
	forEachSession(t, func(t *testing.T, isClient bool, server, client *tls.Config) {
		client.ClientSessionCache = nil
		rapid.Check(t, func(t *rapid.T) { checkSaves(t, isClient, server, client) })
	})
}

func checkSaves(t *rapid.T, isClient bool, server, client *tls.Config) {
	var (
		p        *pair
		f        *forger
		up, down []byte // The host and the gateway have sent these bytes.
		arrived  []byte
		empty    int // empty counts the host's records since its last content.
	)
	if client.MaxVersion == tls.VersionTLS13 {
		f = newForger(t, isClient, server, client)
		p = f.pair
	} else {
		p = newPair(t, isClient, server, client)
	}

	// A content of five bytes has the size of a KeyUpdate.
	content := func(t *rapid.T) []byte {
		size := rapid.SampledFrom([]int{1, 2, 5, 5, 40, readAhead, smallBuffer, MaxRecordContent}).Draw(t, "size")
		return bytes.Repeat([]byte{rapid.Byte().Draw(t, "byte")}, size)
	}
	padding := rapid.SampledFrom([]int{0, 0, 1, 300})
	hostReads := func() {
		contents, err := p.hostReads()
		arrived = append(arrived, slices.Concat(contents...)...)
		if err != nil {
			t.Fatalf("the host fails after %d bytes: %v", len(arrived), err)
		}
	}

	for range rapid.IntRange(5, 40).Draw(t, "steps") {
		switch step := rapid.SampledFrom([]string{"up", "down", "control", "deliver", "restart"}).Draw(t, "step"); {
		case step == "up":
			b := content(t)
			up = append(up, b...)
			empty = 0
			if f != nil {
				f.send(dataRecord, b, min(padding.Draw(t, "padding"), MaxRecordContent-len(b)))
			} else {
				_, _ = p.host.Write(b)
			}
		case step == "down":
			b := content(t)
			down = append(down, b...)
			if err := p.gateway.Send(b); err != nil {
				t.Fatalf("Send returns %v", err)
			}
			hostReads()
		case step == "control" && f != nil && empty+3 <= maxEmptyRecords:
			empty += 3
			sendControl(t, f, isClient, padding.Draw(t, "padding"))
		case step == "deliver":
			n := rapid.OneOf(rapid.IntRange(1, 60), rapid.IntRange(1, 2*largeBuffer)).Draw(t, "bytes")
			p.deliver(n, rapid.SampledFrom([]int{3, 700, MaxRecordContent}).Draw(t, "buffer"))
		case step == "restart":
			p.restart()
		}
	}

	p.deliverAll()
	p.restart()
	down = append(down, 1)
	_ = p.gateway.Send([]byte{1})
	hostReads()
	if got := slices.Concat(p.received...); !bytes.Equal(got, up) || p.err != nil || !bytes.Equal(arrived, down) {
		t.Fatalf("the gateway reads %d of %d bytes and %v, and the host %d of %d; want the same bytes",
			len(got), len(up), p.err, len(arrived), len(down))
	}
}

// sendControl sends up to two records without content.
func sendControl(t *rapid.T, f *forger, isClient bool, padding int) {
	var tickets []byte
	if isClient {
		tickets = bytes.Repeat(ticketMessage, rapid.IntRange(0, 2).Draw(t, "tickets"))
	}
	cut := rapid.IntRange(0, len(tickets)+len(keyUpdate)).Draw(t, "cut")

	switch kind := rapid.IntRange(0, 5).Draw(t, "control"); {
	case kind < 3:
		f.update(tickets, byte(min(kind, 1)), cut, padding)
	case kind == 3 && len(tickets) > 0:
		f.sendMessages(tickets, cut, padding)
	case kind == 4:
		f.send(alertRecord, []byte{levelWarning, alertUserCanceled}, padding)
	default:
		f.send(dataRecord, nil, padding)
	}
}

// However many updates the host has asked for, the gateway's next content has new keys.
func TestRequestedUpdateIsAnsweredAcrossARestart(t *testing.T) {
	server, client := settings(t, tls.VersionTLS13)
	f := newForger(t, false, server, client)
	p := f.pair
	p.restart()
	f.update(nil, 1, 0, 0)
	f.update(nil, 1, 0, 0)
	p.deliverAll()
	p.restart()

	_ = p.gateway.Send([]byte("a"))
	_ = p.gateway.Send([]byte("b"))
	const dataSize = keyUpdateSize - 4
	if got, want := len(p.wire.toHost.bytes), keyUpdateSize+2*dataSize; got != want {
		t.Errorf("the gateway sends %d bytes, want %d for one KeyUpdate and the data", got, want)
	}
	if contents, err := p.hostReads(); len(contents) != 2 || err != nil {
		t.Errorf("the host reads %q and %v, want a and b", contents, err)
	}
}

// Each end of the host's bytes means the same whether the restart precedes it, follows it, or never comes.
func TestEndsOfFileMeanTheSame(t *testing.T) {
	for name, test := range map[string]struct {
		end     func(p *pair)
		isClean bool
	}{
		"close_notify":    {func(p *pair) { _ = p.host.CloseWrite() }, true},
		"FIN":             {func(*pair) {}, true},
		"FIN in a header": {func(p *pair) { p.raw.inFlight = append(p.raw.inFlight, dataRecord) }, false},
		"FIN in a record": {func(p *pair) { p.raw.inFlight = append(p.raw.inFlight, dataRecord, 3, 3, 0, 40, 1) }, false},
		"forged record":   {func(p *pair) { p.raw.inFlight = append(p.raw.inFlight, recordsOf(40)...) }, false},
		"long record":     {func(p *pair) { p.raw.inFlight = append(p.raw.inFlight, recordsOf(math.MaxUint16)...) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			forEachSession(t, func(t *testing.T, isClient bool, server, client *tls.Config) {
				client.ClientSessionCache = nil
				for _, when := range []string{"never", "before", "after", "before and after"} {
					p := newPair(t, isClient, server, client)
					if strings.Contains(when, "before") {
						p.restart()
					}
					_, _ = p.host.Write([]byte("last"))
					test.end(p)
					p.deliverAll()
					if name != "close_notify" {
						_ = p.wire.toGateway.end()
					}
					if strings.Contains(when, "after") {
						p.restart()
					}

					p.deliverAll()
					if got := slices.Concat(p.received...); string(got) != "last" || p.err == nil || (p.err == io.EOF) != test.isClean {
						t.Errorf("with a restart %s, the gateway reads %q and %v; want a clean end: %v", when, got, p.err, test.isClean)
					}
				}
			})
		})
	}
}

func TestCloseNotifyIsSentOnce(t *testing.T) {
	forEachSession(t, func(t *testing.T, isClient bool, server, client *tls.Config) {
		client.ClientSessionCache = nil
		for restartsBefore := range 2 {
			p := newPair(t, isClient, server, client)
			for range restartsBefore {
				p.restart()
			}
			_ = p.gateway.CloseWrite()
			p.wire.toHost.isEnded = false // A frozen base leaves its FIN to the next process.
			if _, err := p.hostReads(); err != io.EOF {
				t.Fatalf("the host reads %v, want a close_notify", err)
			}

			p.restart()
			err := p.gateway.CloseWrite()
			if toHost := &p.wire.toHost; err != nil || len(toHost.bytes) > 0 || !toHost.isEnded {
				t.Errorf("the second CloseWrite returns %v, and sends %d bytes and a FIN: %v; want only the FIN",
					err, len(toHost.bytes), toHost.isEnded)
			}
			if p.gateway.Send([]byte("late")) == nil {
				t.Error("Send succeeds after the close_notify, want an error")
			}
		}
	})
}

// The server has answered a client that has half-closed, and sends nothing more.
func TestUnsentRecordsFollowAHalfClose(t *testing.T) {
	server, client := settings(t, tls.VersionTLS13)
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, false, server, client)
		_ = p.host.CloseWrite()
		p.deliverAll()
		_ = p.gateway.Send([]byte("answer"))

		saved := save(t, carryover.PartsOf(p.gateway))
		saved.Unsent = p.wire.toHost.bytes
		p.wire.toHost.bytes = nil
		p.gateway = resume(t, &p.wire, saved)
		p.deliverAll()
		synctest.Wait()

		if got, _ := p.hostReads(); string(slices.Concat(got...)) != "answer" || p.err != io.EOF {
			t.Errorf("the host reads %q and the gateway %v, want the answer and an end of file", got, p.err)
		}
	})
}

func TestRecordsKeepTheirBoundaries(t *testing.T) {
	server, client := settings(t, tls.VersionTLS13)
	p := newPair(t, false, server, client)
	session := p.gateway.(*Session)
	session.recordLimit = 100
	session.cutter = new(RecordCutter)

	// The restarts fall into the length and into the body of a PUBLISH.
	packets := slices.Concat([]byte{0x20, 2, 0, 0, 0x30, 0x80 | 2, 1}, make([]byte, 130), []byte{0xd0, 0, 0xd0, 0})
	_ = p.gateway.Send(packets[:6])
	p.restart()
	_ = p.gateway.Send(packets[6:10])
	p.restart()
	_ = p.gateway.Send(packets[10:])
	var sizes []int
	contents, _ := p.hostReads()
	for _, content := range contents {
		sizes = append(sizes, len(content))
	}
	if want := []int{4, 2, 4, 100, 27, 2, 2}; !slices.Equal(sizes, want) {
		t.Errorf("the records have the sizes %v, want %v", sizes, want)
	}

	_, _ = p.host.Write([]byte("a"))
	_, _ = p.host.Write([]byte("b"))
	p.deliverAll()
	if len(p.received) != 2 {
		t.Errorf("the gateway's reads are %q, want one for each record", p.received)
	}
}

func TestIdleSessionHoldsNoBuffer(t *testing.T) {
	server, client := settings(t, tls.VersionTLS13)
	p := newPair(t, false, server, client)
	p.exchange("at first")
	if c := p.gateway.(*Session).conn; c.unread.pooled != nil || c.in.keys != nil || c.out.keys != nil {
		t.Error("an idle session holds a buffer or a second set of ciphers")
	}
	p.restart()
	p.exchange("after a restart")
	if s := p.gateway.(*resumedSession); s.unread.pooled != nil || s.content != nil {
		t.Error("an idle resumed session holds a buffer")
	}
}

// A record that followed the save would share its nonce with one of the next process.
func TestSavedSessionSendsNothing(t *testing.T) {
	server, client := settings(t, tls.VersionTLS13)
	p := newPair(t, false, server, client)
	for _, name := range []string{"the first", "a resumed"} {
		p.exchange("before the save")
		old := p.gateway
		p.restart()
		if err := errors.Join(old.Send([]byte("late")), old.CloseWrite()); err == nil || len(p.wire.toHost.bytes) > 0 {
			t.Fatalf("%s session sends %d bytes after its save, with the error %v", name, len(p.wire.toHost.bytes), err)
		}
	}
}

func TestUnreadContentPreventsTheSave(t *testing.T) {
	server, client := settings(t, tls.VersionTLS13)
	for restarts := range 2 {
		p := newPair(t, false, server, client)
		for range restarts {
			p.restart()
		}
		_, _ = p.host.Write([]byte("ab"))
		_ = p.wire.toGateway.put(p.raw.inFlight)
		_, _ = p.gateway.TryRead(make([]byte, 1))

		parts := carryover.PartsOf(p.gateway)
		if err := parts[len(parts)-1].Save(carryover.Slot{Own: new(carryover.End)}); err != errNotAtRest {
			t.Errorf("after %d restarts, Save returns %v, want %v", restarts, err, errNotAtRest)
		}
	}
}

// A resumed session accepts what crypto/tls accepts, and no more.
func TestResumedSessionRefusesLikeGo(t *testing.T) {
	server, client := settings(t, tls.VersionTLS13)
	empty := func(n int) func(*forger) {
		return func(f *forger) {
			for range n {
				f.send(dataRecord, nil, 0)
			}
		}
	}
	record := func(kind byte, content ...byte) func(*forger) { return func(f *forger) { f.send(kind, content, 0) } }
	for name, test := range map[string]struct {
		send       func(*forger)
		isAccepted bool
	}{
		"empty records at the bound":   {empty(maxEmptyRecords), true},
		"empty records past the bound": {empty(maxEmptyRecords + 1), false},
		"content at the bound":         {record(dataRecord, make([]byte, MaxRecordContent)...), true},
		"content past the bound":       {record(dataRecord, make([]byte, MaxRecordContent+1)...), false},
		"padding past the bound":       {func(f *forger) { f.send(dataRecord, []byte{1}, MaxRecordContent) }, false},
		"only padding":                 {record(0), false},
		"a fatal alert":                {record(alertRecord, 2, 40), false},
		"a long alert":                 {record(alertRecord, 1, 0, 0), false},
		"a ticket for a server":        {record(HandshakeRecord, ticketMessage...), false},
		"an empty handshake record":    {record(HandshakeRecord), false},
		"an interrupted message":       {record(HandshakeRecord, typeKeyUpdate), false},
		"a message past the bound":     {record(HandshakeRecord, typeKeyUpdate, 1, 0, 1), false},
		"an unknown request":           {func(f *forger) { f.update(nil, 2, 0, 0) }, false},
		"a message behind an update":   {func(f *forger) { f.update(keyUpdate, 0, 0, 0) }, false},
		"a ChangeCipherSpec":           {func(f *forger) { f.pair.raw.inFlight = []byte{changeCipherSpecRecord, 3, 3, 0, 1, 1} }, true},
	} {
		for restarts := range 2 {
			f := newForger(t, false, server, client)
			p := f.pair
			for range restarts {
				p.restart()
			}
			test.send(f)
			f.send(dataRecord, []byte("end"), 0)
			p.deliverAll()
			if got := bytes.HasSuffix(slices.Concat(p.received...), []byte("end")); got != test.isAccepted || got != (p.err == nil) {
				t.Errorf("after %d restarts, %s is accepted: %v, with %v; want %v", restarts, name, got, p.err, test.isAccepted)
			}
		}
	}
}

func validState(suite uint16) *carryover.TLS {
	secret := func() []byte { return make([]byte, recordcipher.Find(suite).SecretLen()) }
	return &carryover.TLS{
		Suite: suite, In: carryover.Traffic{Secret: secret()}, Out: carryover.Traffic{Secret: secret()},
		RecordLimit: MaxRecordContent,
	}
}

func TestDamagedStateIsRefused(t *testing.T) {
	for name, damage := range map[string]func(*carryover.TLS){
		"an unknown suite":     func(s *carryover.TLS) { s.Suite = tls.TLS_RSA_WITH_AES_128_CBC_SHA },
		"a short secret":       func(s *carryover.TLS) { s.In.Secret = s.In.Secret[1:] },
		"no secret":            func(s *carryover.TLS) { s.Out.Secret = nil },
		"the last number":      func(s *carryover.TLS) { s.Out.Number = math.MaxUint64 },
		"a small limit":        func(s *carryover.TLS) { s.RecordLimit = minRecordSizeLimit - 2 },
		"a large limit":        func(s *carryover.TLS) { s.RecordLimit++ },
		"an update in TLS 1.2": func(s *carryover.TLS) { s.OwesUpdate = true },
		"an unknown field":     func(s *carryover.TLS) { s.Cutter = &carryover.Cutter{Next: uint8(notMQTT) + 1} },
		"a negative body":      func(s *carryover.TLS) { s.Cutter = &carryover.Cutter{Next: uint8(fieldBody), Remaining: -1} },
	} {
		saved := validState(tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256)
		damage(saved)
		if _, err := Resume(new(wire), saved); err != errDamagedSession {
			t.Errorf("a state with %s gives %v, want %v", name, err, errDamagedSession)
		}
	}
}

func TestNumbersDoNotWrap(t *testing.T) {
	saved := validState(tls.TLS_AES_128_GCM_SHA256)
	saved.Out.Number = math.MaxUint64 - 1
	saved.RecordLimit = minRecordSizeLimit - 1
	s, err := Resume(new(wire), saved)
	if err != nil {
		t.Fatal(err)
	}
	if first, second := s.Send([]byte{1}), s.Send([]byte{1}); first != nil || second != errNumbersUsedUp {
		t.Errorf("the last two numbers give %v and %v, want nil and %v", first, second, errNumbersUsedUp)
	}
}

// readUntilBlocked returns what a stream has, and the error that follows.
func readUntilBlocked(s relay.Stream) (all []byte, err error) {
	for b := make([]byte, 100); err == nil; {
		var n int
		n, err = s.TryRead(b)
		all = append(all, b[:n]...)
	}
	return all, err
}

// Any records, authentic or not, give the same result with a restart at any byte as without one. The input is a list of
// inner plaintexts, each behind its length, and raw follows their records.
func FuzzResumedReader(f *testing.F) {
	f.Add([]byte("\x03ab\x17\x06\x18\x00\x00\x01\x01\x16\x02c\x17\x03\x01\x00\x15"), []byte{}, uint16(40), true)
	f.Add([]byte("\x03\x04\x00\x16\x04\x00\x01\x07\x16\x03d\x17\x00"), recordsOf(20), uint16(30), true)
	f.Add([]byte("\x02ab\x00"), []byte{alertRecord, 3, 3, 0}, uint16(7), false)
	f.Fuzz(func(t *testing.T, inners, raw []byte, at uint16, isTLS13 bool) {
		state := func() *carryover.TLS {
			saved := validState(tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256)
			if isTLS13 {
				saved = validState(tls.TLS_AES_128_GCM_SHA256)
			}
			saved.IsClient = true
			return saved
		}

		host := traffic{Traffic: state().In, suite: recordcipher.Find(state().Suite)}
		var records []byte
		// A restart resets the count of empty records, so the input stays below that bound.
		for i := 0; len(inners) > 0 && i < maxEmptyRecords; i++ {
			end := min(1+int(inners[0]), len(inners))
			inner := inners[1:end]
			inners = inners[end:]
			_ = host.prepare()
			records = host.keys.Seal(records, [3]byte{dataRecord, 3, 3}, new([8]byte), inner, host.Number)
			host.Number++
			if len(inner) > 0 && inner[0] == typeKeyUpdate {
				_ = host.update()
			}
		}
		records = append(records, raw...)

		read := func(cut int) (all []byte, isClean bool) {
			w := new(wire)
			s := resume(t, w, &carryover.End{TLS: state()})
			_ = w.toGateway.put(records[:cut])
			first, _ := readUntilBlocked(s)
			s = resume(t, w, save(t, carryover.PartsOf(s)))
			_ = w.toGateway.put(records[cut:])
			_ = w.toGateway.end()
			second, err := readUntilBlocked(s)
			return append(first, second...), err == io.EOF
		}
		want, wantClean := read(0)
		got, isClean := read(min(int(at), len(records)))
		hasUncounted := bytes.Contains(raw, []byte{changeCipherSpecRecord, 3, 3})
		if !bytes.Equal(got, want) || (isClean != wantClean && !hasUncounted) {
			t.Errorf("a restart at byte %d gives %q and a clean end: %v, want %q and %v", at, got, isClean, want, wantClean)
		}
	})
}

// A state is either refused, or gives a session whose records have the saved limit and that can be saved again.
func FuzzResume(f *testing.F) {
	saved := validState(tls.TLS_CHACHA20_POLY1305_SHA256)
	saved.OwesUpdate = true
	saved.Message = []byte{typeKeyUpdate}
	saved.Cutter = &carryover.Cutter{Next: uint8(fieldLength), Remaining: 3, LengthBytes: 1}
	for _, s := range []*carryover.TLS{saved, validState(tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384), {}} {
		text, _ := json.Marshal(s)
		f.Add(text, recordsOf(30, 600))
	}

	f.Fuzz(func(t *testing.T, text, input []byte) {
		saved := new(carryover.TLS)
		if json.Unmarshal(text, saved) != nil {
			return
		}
		saved.Withheld = nil
		w := new(wire)
		s, err := Resume(w, saved)
		if err != nil {
			return
		}

		_ = w.toGateway.put(input)
		_, _ = readUntilBlocked(s)
		_ = s.Send(input)
		const maxOverhead = recordHeaderSize + recordcipher.ExplicitLen + recordcipher.TagLen
		for sent := w.toHost.bytes; len(sent) > 0; sent = sent[recordSize(sent):] {
			if recordSize(sent) > saved.RecordLimit+maxOverhead {
				t.Fatalf("a record has %d bytes, and the limit is %d", recordSize(sent), saved.RecordLimit)
			}
		}
		save(t, carryover.PartsOf(s))
	})
}

// echo returns a function in which the host sends a record, and the gateway sends its content back.
func (p *pair) echo(size int) func() {
	content := make([]byte, size)
	buffer := make([]byte, MaxRecordContent)
	toHost := make([]byte, 0, largeBuffer)
	return func() {
		p.raw.inFlight = p.raw.inFlight[:0]
		_, _ = p.host.Write(content)
		p.wire.toGateway.bytes = p.raw.inFlight
		p.wire.toHost.bytes = toHost
		n, _ := p.gateway.TryRead(buffer)
		if err := p.gateway.Send(buffer[:n]); err != nil || n != size {
			p.t.Fatalf("the gateway relays %d of %d bytes: %v", n, size, err)
		}
	}
}

func TestRecordsDoNotAllocate(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector empties the pools")
	}
	server, client := settings(t, tls.VersionTLS13)
	p := newPair(t, false, server, client)
	for restarts := range 2 {
		for _, size := range []int{len(keyUpdate), MaxRecordContent} {
			if got := testing.AllocsPerRun(50, p.echo(size)); got > 0 {
				t.Errorf("after %d restarts, %d bytes cause %v allocations, want 0", restarts, size, got)
			}
		}
		p.restart()
	}
}

func BenchmarkSession(b *testing.B) {
	server, client := settings(b, tls.VersionTLS13)
	for _, size := range []int{100, MaxRecordContent} {
		for restarts := range 2 {
			b.Run(fmt.Sprintf("%d bytes, %d restarts", size, restarts), func(b *testing.B) {
				p := newPair(b, false, server, client)
				for range restarts {
					p.restart()
				}

				echo := p.echo(size)
				for b.Loop() {
					echo()
				}
			})
		}
	}
}
