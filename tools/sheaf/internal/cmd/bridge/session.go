package bridge

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"time"

	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/dial"
	"sheaf/internal/base/mqttpacket"
	"sheaf/tools/sheaf/internal/mosquitto"
)

// sessionTimeout limits a connection to the central broker. It covers a slow link and a window of 10 s.
const sessionTimeout = 20 * time.Second

// These are the packet identifiers of a session's requests.
const (
	stateID       = 1
	copyID        = 2
	subscribeID   = 3
	unsubscribeID = 4
)

// A session is a connection to the central broker in the bridge's name. It ends the bridge's own connection. It
// acknowledges no command, so the central broker sends those again.
type session struct {
	net.Conn
	r      *bufio.Reader
	recipe mosquitto.Recipe
	level  uint8
}

// openSession connects, and returns once the central broker has accepted a CONNECT with the given level and flags.
func (c *command) openSession(ctx context.Context, r mosquitto.Recipe, level, flags uint8) (*session, error) {
	ctx, cancel := context.WithTimeout(ctx, sessionTimeout)
	defer cancel()
	conn, err := dial.TCP(ctx, r.Address)
	if err != nil {
		return nil, err
	}
	deadline, _ := ctx.Deadline()
	conn.SetDeadline(deadline)
	if r.TLS {
		cfg, err := c.tlsConfig(r)
		if err != nil {
			conn.Close()
			return nil, err
		}
		conn = tls.Client(conn, cfg)
	}
	s := &session{Conn: conn, r: bufio.NewReader(conn), recipe: r, level: level}
	if err := s.login(flags); err != nil {
		conn.Close()
		return nil, err
	}
	return s, nil
}

// tlsConfig verifies the broker as mosquitto does, which also accepts a name that is only in the certificate's subject.
func (c *command) tlsConfig(r mosquitto.Recipe) (*tls.Config, error) {
	host, _, _ := net.SplitHostPort(r.Address)
	options := x509.VerifyOptions{Intermediates: x509.NewCertPool()}
	if r.CA != "" {
		text, err := boundedfile.Read(filepath.Join(c.host.Root, r.CA), mosquitto.MaxFileSize)
		if err != nil {
			return nil, err
		}
		options.Roots = x509.NewCertPool()
		options.Roots.AppendCertsFromPEM(text)
	}
	verify := func(state tls.ConnectionState) error {
		leaf := state.PeerCertificates[0]
		for _, issuer := range state.PeerCertificates[1:] {
			options.Intermediates.AddCert(issuer)
		}
		isNamedInSubject := len(leaf.DNSNames)+len(leaf.IPAddresses) == 0 &&
			strings.EqualFold(leaf.Subject.CommonName, host)
		if !r.IsLocalTLS && !isNamedInSubject {
			options.DNSName = host
		}
		_, err := leaf.Verify(options)
		return err
	}
	cfg := &tls.Config{ServerName: host, InsecureSkipVerify: true, VerifyConnection: verify}
	if r.Certificate == "" {
		return cfg, nil
	}
	chain, chainErr := boundedfile.Read(filepath.Join(c.host.Root, r.Certificate), mosquitto.MaxFileSize)
	key, keyErr := boundedfile.Read(filepath.Join(c.host.Root, r.Key), mosquitto.MaxFileSize)
	if err := cmp.Or(chainErr, keyErr); err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(chain, key)
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	return cfg, err
}

func (s *session) login(flags uint8) error {
	r := s.recipe
	keepalive := uint16(30)
	if flags&mqttpacket.FlagClean != 0 { // In MQTT 3.1.1, mosquitto refuses a keepalive above its max_keepalive.
		keepalive = 10
	}
	c := mqttpacket.Connect{
		Level:      s.level,
		Flags:      flags,
		Keepalive:  keepalive,
		ClientID:   r.Identifier(),
		Properties: mqttpacket.Properties{mqttpacket.KeepSession()},
	}
	if flags&mqttpacket.FlagWill != 0 {
		c.Rest = mqttpacket.AppendString(mqttpacket.AppendString(s.appendNoProperties(nil), r.StateTopic()), "0")
	}
	if r.User != "" {
		c.Flags = c.Flags | mqttpacket.FlagUser
		c.Rest = mqttpacket.AppendString(c.Rest, r.User)
	}
	if r.Password != "" {
		c.Flags = c.Flags | mqttpacket.FlagPassword
		c.Rest = mqttpacket.AppendString(c.Rest, r.Password)
	}
	if _, err := s.Write(mqttpacket.AppendConnect(nil, c)); err != nil {
		return err
	}
	answer, err := mqttpacket.Read(s.r, mqttpacket.CONNACK)
	switch {
	case err != nil || len(answer) < 2:
		return fmt.Errorf("the login got no valid answer: %w", cmp.Or(err, mqttpacket.ErrMalformed))
	case answer[1] != 0:
		return fmt.Errorf("the login was refused with reason code %d", answer[1])
	}
	return nil
}

func (s *session) appendNoProperties(dst []byte) []byte {
	if s.level == mqttpacket.Level5 {
		return mqttpacket.AppendProperties(dst, nil)
	}
	return dst
}

// appendRetained appends a retained message.
func (s *session) appendRetained(dst []byte, id uint8, topic, payload string) []byte {
	const retainedAtQoS1 = 3
	body := s.appendNoProperties(append(mqttpacket.AppendString(nil, topic), 0, id))
	return mqttpacket.Append(dst, mqttpacket.PUBLISH, retainedAtQoS1, append(body, payload...)...)
}

// tryState publishes the state, and waits for its acknowledgement. It also repeats one of the bridge's
// subscriptions, because the tunnel does not delay those, nor what precedes them.
func (s *session) tryState() error {
	packets := s.appendRetained(nil, stateID, s.recipe.StateTopic(), "0")
	if _, in := s.recipe.Topics(); len(in) > 0 {
		const (
			requiredFlags = 2
			qos1          = 1
		)
		body := append(mqttpacket.AppendString(s.appendNoProperties([]byte{0, subscribeID}), in[0]), qos1)
		packets = mqttpacket.Append(packets, mqttpacket.SUBSCRIBE, requiredFlags, body...)
	}
	if _, err := s.Write(packets); err != nil {
		return err
	}
	for {
		h, err := mqttpacket.ReadHeader(s.r)
		if err != nil {
			return err
		}
		if h.Type == mqttpacket.PUBACK {
			ack, err := mqttpacket.ReadBody(s.r, h)
			if len(ack) > 2 && ack[2] >= mqttpacket.FirstFailure {
				return errors.New("the state was refused")
			}
			return err
		}
		if _, err := s.r.Discard(h.Length); err != nil {
			return err
		}
	}
}

// leave sends some packets and a DISCONNECT, and waits until the broker has read them.
func (s *session) leave(packets []byte) {
	defer s.Close()
	if _, err := s.Write(mqttpacket.Append(packets, mqttpacket.DISCONNECT, 0)); err == nil {
		_, _ = io.Copy(io.Discard, s.r) // Each way in which the connection ends will do.
	}
}

// try logs in as a recipe's bridge would, and returns the central broker's objection.
func (c *command) try(ctx context.Context, r mosquitto.Recipe, setting mosquitto.Setting) error {
	var (
		level uint8 = mqttpacket.Level311
		flags uint8 = 0
	)
	if r.UsesMQTT5(setting) {
		level = mqttpacket.Level5
	}
	if r.ReportsState(setting) {
		flags = mqttpacket.FlagWill
	}
	if r.IsRelayed(setting) { // The gateway then ends the bridge's connection, so that the broker sees no takeover.
		r.Address = r.Record(setting).Address().String()
	}
	s, err := c.openSession(ctx, r, level, flags)
	if err != nil {
		return err
	}
	defer s.leave(nil)
	if r.ReportsState(setting) {
		return s.tryState()
	}
	return nil
}

// findRefusals returns the fewest refusals with which the central broker accepts a bridge. It reports false if it has
// not connected for lack of a choice, or if the broker does not even accept the plainest bridge.
func (c *command) findRefusals(
	ctx context.Context, r mosquitto.Recipe, setting mosquitto.Setting,
) (mosquitto.Refusals, bool) {
	type features struct{ mqtt5, state bool }
	var choices []mosquitto.Recipe
	seen := map[features]bool{}
	for _, r.Refused = range []mosquitto.Refusals{{}, {State: true}, {MQTT5: true}, {MQTT5: true, State: true}} {
		if f := (features{r.UsesMQTT5(setting), r.ReportsState(setting)}); !seen[f] {
			seen[f] = true
			choices = append(choices, r)
		}
	}
	plainest := choices[len(choices)-1]
	if len(choices) == 1 || c.try(ctx, plainest, setting) != nil {
		return mosquitto.Refusals{}, false
	}
	for _, choice := range choices[:len(choices)-1] {
		if c.try(ctx, choice, setting) == nil {
			return choice.Refused, true
		}
	}
	return plainest.Refused, ctx.Err() == nil
}

// endSession makes the central broker forget a bridge's subscriptions and the commands that wait for it.
func (c *command) endSession(ctx context.Context, r mosquitto.Recipe, clearsState bool) error {
	s, err := c.openSession(ctx, r, mqttpacket.Level311, mqttpacket.FlagClean)
	if err != nil {
		return fmt.Errorf("the session at %s could not be ended: %w", r.Address, err)
	}
	var packets []byte
	if clearsState {
		packets = s.appendRetained(nil, stateID, r.StateTopic(), "")
		packets = s.appendRetained(packets, copyID, mosquitto.CopyPrefix+r.StateTopic(), "")
	}
	s.leave(packets)
	return nil
}
