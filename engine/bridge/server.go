package bridge

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"reflect"
	"sync"
	"time"

	"sheaf/engine/host/localnet"
	"sheaf/engine/status"
	"sheaf/internal/base/mqttpacket"
)

const (
	// maxGreeting limits the connections that have not sent their CONNECT yet. Further ones are closed.
	maxGreeting     = 8
	greetingTimeout = 10 * time.Second
	dialTimeout     = 30 * time.Second
	// loginTimeout limits the wait for the central broker's CONNACK. mosquitto gives up at about the same time.
	loginTimeout = time.Minute
	// acceptPause is the wait after a failure to accept, such as a lack of descriptors.
	acceptPause = time.Second
	// ownTopics matches what mosquitto publishes about its bridges, which is no device's message.
	ownTopics    = "sheaf/state/+"
	systemTopics = "$SYS/#"
)

// A Server follows the stored record, and serves the bridge that it describes. Its methods are safe for
// concurrent use, and do nothing if it is nil.
type Server struct {
	path     string
	network  localnet.Network
	log      *slog.Logger
	retained *retainedLog
	witness  witness
	workers  sync.WaitGroup

	mu       sync.Mutex
	isClosed bool
	record   *Record // record is nil unless the server listens.
	fault    error
	reserved reservation
	stop     context.CancelFunc // stop ends the listener and its connections.
	// A new connection replaces the previous one of the same kind, which mosquitto has abandoned.
	// These functions close the current ones.
	stopRelay, stopWatch context.CancelFunc
	// upstream is the relay's connection to the central broker. relay is set once that broker has accepted the bridge.
	upstream net.Conn
	relay    *relay
	memory   *memory
	// saveErr is the error of the last attempt to save the log of retained messages.
	saveErr error
	judge   judge
	// judged is the judge's last result.
	judged   status.Bridge
	refusals refusals
}

// Open starts to serve the bridge that the record at path describes. That file need not exist yet. Open returns nil if
// path is empty. The gateway must be able to write retainedPath, which is "" if the gateway has no state directory.
func Open(path, retainedPath string, network localnet.Network, log *slog.Logger) *Server {
	if path == "" {
		return nil
	}
	s := &Server{path: path, network: network, log: log, retained: openRetainedLog(retainedPath)}
	s.reserved.log = log
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refresh()
	return s
}

// Close ends all connections.
func (s *Server) Close() error {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	s.isClosed = true
	s.reserved.renew()
	s.stopServing()
	s.mu.Unlock()
	s.workers.Wait()
	s.retained.close()
	return nil
}

// refresh applies the stored record. It keeps serving the previous one if the file is unusable. The caller holds mu.
func (s *Server) refresh() {
	record, err := ReadRecord(s.path)
	if err == nil && !s.isClosed && s.network.IsHost() {
		s.reserved.move(record.ReservedPort())
	}
	if err == nil && !s.isClosed && !reflect.DeepEqual(record, s.record) {
		s.stopServing()
		err = s.listen(record)
		if record == nil {
			_ = s.retained.remove() // A file that stays does no harm.
		}
	}
	if err != nil && s.fault == nil {
		s.log.Warn("cannot serve the bridge of sheaf bridge", "err", err)
	}
	s.fault = err
}

func (s *Server) stopServing() {
	if s.stop != nil {
		s.stop()
	}
	s.record = nil
	s.stop = nil
	s.upstream = nil
	s.relay = nil
	s.judged = status.Bridge{}
	s.refusals = refusals{dropped: s.refusals.dropped}
}

// save writes the log of retained messages. The caller holds mu.
func (s *Server) save() {
	if s.record == nil || s.record.Relay == nil {
		return
	}
	err := s.retained.save()
	if err != nil && s.saveErr == nil {
		s.log.Warn("cannot store which retained commands the bridge has received", "err", err)
	}
	s.saveErr = err
}

func (s *Server) listen(record *Record) error {
	if record == nil {
		return nil
	}
	listener, err := s.network.ListenTCP(record.Address().String())
	if err != nil {
		return err
	}
	s.reserved.verify()
	ctx, cancel := context.WithCancel(context.Background())
	s.record = record
	s.judge = newJudge(time.Now())
	s.memory = &memory{retained: s.retained, witness: &s.witness}
	s.save()
	s.stop = func() {
		cancel()
		listener.Close()
	}
	s.workers.Go(func() { s.accept(ctx, listener, record) })
	return nil
}

func (s *Server) accept(ctx context.Context, listener net.Listener, record *Record) {
	greeting := make(chan struct{}, maxGreeting)
	for ctx.Err() == nil {
		conn, err := listener.Accept()
		if err != nil {
			select {
			case <-ctx.Done():
			case <-time.After(acceptPause):
			}
			continue
		}
		select {
		case greeting <- struct{}{}:
			s.workers.Go(func() { s.serve(ctx, conn, record, greeting) })
		default:
			conn.Close()
		}
	}
}

// serve handles a connection of mosquitto. It takes an item from greeting once it has read the CONNECT.
func (s *Server) serve(ctx context.Context, conn net.Conn, record *Record, greeting <-chan struct{}) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { conn.Close() })
	site := newSide(conn)
	conn.SetDeadline(time.Now().Add(greetingTimeout))
	connect, err := readConnect(site)
	conn.SetDeadline(time.Time{})
	<-greeting
	switch {
	case err != nil:
	case connect.ClientID == WatchID:
		s.replace(&s.stopWatch, cancel)
		s.watch(ctx, site, record)
	case record.Relay != nil:
		s.replace(&s.stopRelay, cancel)
		for err = errWill; errors.Is(err, errWill); {
			err = s.carry(ctx, cancel, site, &connect, record)
		}
		if err != nil {
			s.log.Debug("the bridge cannot connect", "broker", record.Broker, "err", err)
		}
	}
}

func readConnect(site *side) (mqttpacket.Connect, error) {
	body, err := mqttpacket.Read(site.r, mqttpacket.CONNECT)
	if err != nil {
		return mqttpacket.Connect{}, err
	}
	return mqttpacket.ParseConnect(body)
}

// replace closes the previous connection by calling the function in field, and stores the function that closes the new
// connection.
func (s *Server) replace(field *context.CancelFunc, stop context.CancelFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if *field != nil {
		(*field)()
	}
	*field = stop
	s.judged = status.Bridge{} // The result described the previous connection.
}

// watch serves the watch connection, until it or ctx ends.
func (s *Server) watch(ctx context.Context, site *side, record *Record) {
	setSince := func(since time.Time) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if ctx.Err() == nil {
			s.judge.watchedSince = since
		}
	}
	setSince(time.Now())
	defer setSince(time.Time{})
	// The judge notices a lasting failure.
	_ = watch(site, append([]string{ownTopics, systemTopics}, record.In...), &s.witness, s.noteWatchPacket)
}

func (s *Server) noteWatchPacket(due fingerprint) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.judge.lastSeenAt = time.Now()
	if due == 0 {
		return
	}
	s.judge.accept(s.judge.lastSeenAt, due)
	if s.relay != nil { // The message may expire while it waits for its turn.
		s.relay.prompter.owe(1)
	}
}

func (s *Server) settled(message fingerprint) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.judge.settle(time.Now(), message)
}

func (s *Server) refused(refusal status.BridgeRefusal, isDropped bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refusals.add(time.Now(), refusal, isDropped)
}

func (s *Server) mistook(topic string) {
	s.log.Warn("the bridge has dropped a retained message that equals an earlier command", "topic", topic)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refusals.dropped++
}

// carry relays a connection of the bridge, until it or ctx ends. The function stop ends ctx.
func (s *Server) carry(
	ctx context.Context, stop func(), site *side, connect *mqttpacket.Connect, record *Record,
) error {
	dialling, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := s.network.DialTCP(dialling, record.Broker)
	if err != nil {
		return err
	}
	defer conn.Close()
	context.AfterFunc(ctx, func() { conn.Close() })
	// The bridge has pings, and in packet mode each probe would be billed.
	_ = conn.SetKeepAliveConfig(net.KeepAliveConfig{Enable: false})
	s.mu.Lock()
	if ctx.Err() == nil {
		s.upstream = conn
		s.relay = nil
	}
	r := newRelay(record, s.memory, s, site, conn)
	s.mu.Unlock()
	defer s.update(conn, nil, nil)
	conn.SetDeadline(time.Now().Add(loginTimeout))
	if isAccepted, err := r.login(connect); err != nil || !isAccepted {
		return err
	}
	conn.SetDeadline(time.Time{})
	s.update(conn, conn, r)
	r.run(stop)
	return nil
}

// update sets s.upstream and s.relay, unless a newer connection has replaced the connection own.
func (s *Server) update(own, upstream net.Conn, r *relay) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.upstream != own {
		return
	}
	s.upstream = upstream
	s.relay = r
	s.refusals.standing = status.BridgeRefusal{}
	if r != nil {
		s.judge.connect(time.Now())
	}
}

// Poll applies the stored record, and judges the bridge. It must be called every few seconds. gather returns what the
// rest of the gateway knows about an MQTT client. If clientID is empty, gather need only describe the tunnel.
func (s *Server) Poll(gather func(clientID string) Evidence) status.Bridge {
	if s == nil {
		return status.Bridge{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refresh()
	s.reserved.renew()
	s.save()
	switch now := time.Now(); {
	case s.record == nil && s.fault != nil:
		s.judged = status.Bridge{Condition: status.BridgeSilent}
	case s.record == nil:
		s.judged = status.Bridge{}
	case s.record.Relay == nil:
		s.judged = s.judge.sample(now, gather(s.record.ClientID))
	default:
		e := gather("")
		e.Connection = Down
		if s.relay != nil {
			e.Connection, e.load = s.relay.evidence(now)
			e.inflight = s.relay.inflight
		}
		s.judged = s.judge.sample(now, e)
	}
	return s.status()
}

// Status returns the bridge's status, or nil if there is no bridge. It first applies the stored record, so that the
// command which has written the record need not wait for the next poll.
func (s *Server) Status() *status.Bridge {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refresh()
	if s.record == nil && s.fault == nil {
		return nil
	}
	return new(s.status())
}

// status completes the judge's last result. The caller holds mu.
func (s *Server) status() status.Bridge {
	b := s.judged
	b.Relaying = s.upstream != nil
	b.Dropped = s.refusals.dropped
	if b.Condition == "" {
		b.Condition, b.Refusal = s.refusals.condition(time.Now())
	}
	if b.AcceptedIn != 0 {
		b.Accepted = len(s.judge.waiting)
	}
	if s.relay != nil {
		b.Inflight.Limit = s.relay.inflight.Limit
		b.Inflight.IsCentral = s.relay.inflight.IsCentral
	} else {
		b.Inflight = status.BridgeInflight{}
	}
	if s.record != nil {
		b.Port = s.record.Port
		b.GuardsCommands = s.record.Relay != nil && s.saveErr == nil
	}
	if s.fault != nil {
		b.Fault = s.fault.Error()
	}
	return b
}
