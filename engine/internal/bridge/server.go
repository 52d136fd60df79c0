package bridge

import (
	"context"
	"log/slog"
	"net"
	"reflect"
	"sync"
	"time"

	"sheaf/engine/status"
	"sheaf/internal/base/dial"
	"sheaf/internal/base/mqttpacket"
	"sheaf/internal/store/bridgerecord"
)

const (
	// maxGreeting limits the connections that have not sent their CONNECT yet. Further ones are closed.
	maxGreeting     = 8
	greetingTimeout = 10 * time.Second
	dialTimeout     = 30 * time.Second
	// acceptPause is the wait after a failure to accept, such as a lack of descriptors.
	acceptPause = time.Second
	// ownTopics matches what mosquitto publishes about its bridges, which is no device's message.
	ownTopics, systemTopics = "sheaf/state/+", "$SYS/#"
)

// A Server follows the stored record, and serves the bridge that it describes. Its methods are safe for
// concurrent use, and do nothing if it is nil.
type Server struct {
	path     string
	log      *slog.Logger
	counters counters
	workers  sync.WaitGroup

	mu       sync.Mutex
	isClosed bool
	record   *bridgerecord.Record // record is nil unless the server listens.
	fault    error
	stop     context.CancelFunc // stop ends the listener and its connections.
	// A new connection replaces the previous one of its kind, which mosquitto has given up.
	stopRelay, stopWatch context.CancelFunc
	// upstream is the relay's connection to the central broker, and relay is set once that has accepted the bridge.
	upstream  net.Conn
	relay     *relay
	judge     judge
	condition status.BridgeCondition
}

// Open begins to serve the bridge in a file, which need not exist. It returns nil if the path is empty.
func Open(path string, log *slog.Logger) *Server {
	if path == "" {
		return nil
	}
	s := &Server{path: path, log: log}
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
	s.stopServing()
	s.mu.Unlock()
	s.workers.Wait()
	return nil
}

// refresh applies the stored record. It keeps serving the previous one if the file is unusable. The caller holds mu.
func (s *Server) refresh() {
	record, err := bridgerecord.Read(s.path)
	if err == nil && !s.isClosed && !reflect.DeepEqual(record, s.record) {
		s.stopServing()
		err = s.listen(record)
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
	s.record, s.stop, s.upstream, s.relay, s.condition = nil, nil, nil, nil, ""
}

func (s *Server) listen(record *bridgerecord.Record) error {
	if record == nil {
		return nil
	}
	listener, err := net.Listen("tcp", record.Address().String())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	s.record, s.judge = record, newJudge(time.Now())
	s.judge.dropped = s.counters.dropped.Load()
	s.stop = func() {
		cancel()
		listener.Close()
	}
	s.workers.Go(func() { s.accept(ctx, listener, record) })
	return nil
}

func (s *Server) accept(ctx context.Context, listener net.Listener, record *bridgerecord.Record) {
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
func (s *Server) serve(ctx context.Context, conn net.Conn, record *bridgerecord.Record, greeting <-chan struct{}) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { conn.Close() })
	site := newSide(conn)
	connect, err := readConnect(site)
	<-greeting
	switch {
	case err != nil:
	case connect.ClientID == bridgerecord.WatchID:
		s.replace(&s.stopWatch, cancel)
		_ = watch(site, append([]string{ownTopics, systemTopics}, record.In...), s.hear) // The judge notices a lasting failure.
	case record.Relay != nil:
		s.replace(&s.stopRelay, cancel)
		if err := s.carry(ctx, site, connect, record); err != nil {
			s.log.Debug("the bridge cannot connect", "broker", record.Broker, "err", err)
		}
	}
}

func readConnect(site *side) (mqttpacket.Connect, error) {
	site.conn.SetDeadline(time.Now().Add(greetingTimeout))
	defer site.conn.SetDeadline(time.Time{})
	body, err := mqttpacket.Read(site.r, mqttpacket.CONNECT)
	if err != nil {
		return mqttpacket.Connect{}, err
	}
	return mqttpacket.ParseConnect(body)
}

// replace ends the connection that a field stands for, and stores the function that ends its successor.
func (s *Server) replace(field *context.CancelFunc, stop context.CancelFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if *field != nil {
		(*field)()
	}
	*field = stop
	if s.condition != status.BridgeDropping { // It describes the previous connection.
		s.condition = ""
	}
}

func (s *Server) hear(isDue bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.judge.hear(time.Now(), isDue)
	if isDue && s.relay != nil { // The message may expire while it waits for its turn.
		s.relay.prompter.owe(1)
	}
}

// carry relays a connection of the bridge, until it or ctx ends.
func (s *Server) carry(ctx context.Context, site *side, connect mqttpacket.Connect, record *bridgerecord.Record) error {
	dialling, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := dial.TCP(dialling, record.Broker)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	_ = conn.(*net.TCPConn).SetKeepAlive(false) // The bridge has pings, and in packet mode each probe would be billed.
	s.mu.Lock()
	if ctx.Err() == nil {
		s.upstream, s.relay = conn, nil
	}
	s.mu.Unlock()
	defer s.update(conn, nil, nil)
	r := &relay{limits: *record.Relay, counters: &s.counters, site: site, centre: newSide(conn)}
	if isAccepted, err := r.login(connect); err != nil || !isAccepted {
		return err
	}
	s.update(conn, conn, r)
	r.run(ctx)
	return nil
}

// update sets the relay's state, unless another connection has replaced own.
func (s *Server) update(own, upstream net.Conn, r *relay) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.upstream == own {
		s.upstream, s.relay = upstream, r
	}
}

// Poll applies the stored record, and returns the bridge's condition. It must be called every few seconds.
// gather returns what the rest of the gateway knows of a client. It need not look for one whose identifier is empty.
func (s *Server) Poll(gather func(clientID string) Evidence) status.BridgeCondition {
	if s == nil {
		return ""
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refresh()
	switch {
	case s.record == nil && s.fault != nil:
		s.condition = status.BridgeSilent
	case s.record == nil:
		s.condition = ""
	case s.record.Relay == nil:
		s.condition = s.judge.sample(time.Now(), gather(s.record.ClientID), s.counters.dropped.Load())
	default:
		e := gather("")
		e.Connection, e.Answers = s.connection(), s.counters.answers.Load()
		s.condition = s.judge.sample(time.Now(), e, s.counters.dropped.Load())
	}
	return s.condition
}

func (s *Server) connection() Connection {
	switch {
	case s.relay == nil:
		return Down
	case !s.relay.isIdle():
		return Busy
	}
	return Idle
}

// Status applies the stored record, so that the command which has written it need not wait. It returns nil if there is none.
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
	b := &status.Bridge{Relaying: s.upstream != nil, Condition: s.condition, Dropped: s.counters.dropped.Load()}
	if s.record != nil {
		b.Port = s.record.Port
	}
	if s.fault != nil {
		b.Fault = s.fault.Error()
	}
	return b
}
