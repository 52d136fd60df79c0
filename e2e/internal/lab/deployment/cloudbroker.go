//go:build linux

package deployment

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/netip"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
	"sheaf/internal/testbed/certtest"
)

const (
	cloudName = "broker.example.com"
	cloudALPN = "x-amzn-mqtt-ca"

	// CloudSharedKey signs the tokens of all devices. It is in Base64.
	CloudSharedKey = "dGhlIGxhYidzIGtleQ=="
)

// A CloudBroker is a mock of a managed broker. It checks each client strictly, and passes it on to a
// mosquitto. It requires SNI, ALPN on port 443, and a password or a registered certificate. It hangs
// up on a bridge's protocol extension, on a topic that starts with "$", and on UNSUBSCRIBE.
type CloudBroker struct {
	host    *userhost.Host
	CA      *certtest.CA
	backend *lab.Process
	// wantsCertificate means that clients log in with a certificate instead of a password.
	wantsCertificate bool
	// KnowsBridges makes it accept a bridge's protocol extension.
	KnowsBridges atomic.Bool

	mu sync.Mutex
	// policies maps each registered certificate to the prefix of the client IDs that it may use.
	policies map[string]string
}

// StartCloudBroker starts the mock on a host. Clients log in with either a certificate or a password.
func StartCloudBroker(h *userhost.Host, port string, wantsCertificate bool) *CloudBroker {
	if wantsCertificate {
		return startCloudBroker(h, tls.RequireAnyClientCert, port)
	}
	return startCloudBroker(h, tls.NoClientCert, port)
}

// StartProvider starts a mock for the providers' SDKs. It has AWS's ports. Like Azure IoT Hub, it asks every client
// for a certificate, and accepts a token that is signed with [CloudSharedKey] from one that presents none.
func StartProvider(h *userhost.Host) *CloudBroker {
	return startCloudBroker(h, tls.RequestClientCert, "8883", "443")
}

func startCloudBroker(h *userhost.Host, auth tls.ClientAuthType, ports ...string) *CloudBroker {
	t := h.Lab.T
	b := &CloudBroker{
		host:             h,
		CA:               certtest.NewCA(t, "public CA"),
		wantsCertificate: auth != tls.NoClientCert,
		policies:         map[string]string{},
	}
	b.backend = h.Start(`printf 'user root\nallow_anonymous true\nset_tcp_nodelay true\nlistener 1883\n' >/run/broker.conf && exec mosquitto -c /run/broker.conf`)
	b.backend.AwaitOutput("running")
	cfg := &tls.Config{
		Certificates: []tls.Certificate{b.CA.Issue(t, certtest.Leaf{Hosts: []string{cloudName}})},
		NextProtos:   []string{cloudALPN},
		ClientAuth:   auth,
	}
	for _, port := range ports {
		var listener net.Listener
		h.Lab.OrFatal(h.Inside(func() (err error) {
			listener, err = (&net.ListenConfig{KeepAlive: -1}).Listen(t.Context(), "tcp", ":"+port)
			return err
		}))
		t.Cleanup(func() { listener.Close() })
		go func() {
			for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
				go b.serve(tls.Server(c, cfg), port)
			}
		}()
	}
	return b
}

// Application returns how a program in the cloud reaches the broker, without the checks.
func (b *CloudBroker) Application() userhost.BrokerAccess {
	return userhost.BrokerAccess{Host: b.host, From: "127.0.0.1", Broker: "127.0.0.1:1883"}
}

// PublishTo makes a host resolve the broker's name to an address, and trust its CA as a public one.
func (b *CloudBroker) PublishTo(h *userhost.Host, address string) {
	h.Sh(fmt.Sprintf("echo %s %s >>/etc/hosts && install -D %s /etc/ssl/certs/cloud.pem",
		address, cloudName, b.WriteCA()))
}

// WriteCA writes the certificate of the broker's CA to a file that all hosts can read.
func (b *CloudBroker) WriteCA() (path string) {
	path = filepath.Join(b.host.Lab.Dir, "cloud-ca.crt")
	certtest.WriteFile(b.host.Lab.T, path, certtest.PEM("CERTIFICATE", b.CA.Certificate.Raw))
	return path
}

// A CloudIdentity is a device's certificate, and the paths of its files.
type CloudIdentity struct {
	pair             tls.Certificate
	Certificate, Key string
}

func (id CloudIdentity) inviteFlags() string {
	return " --certificate " + id.Certificate + " --key " + id.Key
}

// Register issues a certificate for the client IDs with a prefix. As at AWS, all have the same common name.
func (b *CloudBroker) Register(prefix string) (id CloudIdentity) {
	l := b.host.Lab
	id.pair = b.CA.Issue(l.T, certtest.Leaf{Name: "AWS IoT Certificate", Until: time.Now().AddDate(1, 0, 0)})
	id.Certificate, id.Key = certtest.Write(l.T, l.Dir, prefix, id.pair)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.policies[string(id.pair.Certificate[0])] = prefix
	return id
}

func (b *CloudBroker) serve(client *tls.Conn, port string) {
	defer client.Close()
	backend, err := b.host.Dial(netip.MustParseAddr("127.0.0.1"))(b.host.Lab.T.Context(), "tcp", "127.0.0.1:1883")
	if err != nil {
		return
	}
	defer backend.Close()
	go func() {
		defer client.Close()
		_, _ = io.Copy(client, backend)
	}()
	for {
		p, err := packets.ReadPacket(client)
		if err != nil || !b.permits(client.ConnectionState(), port, p) || p.Write(backend) != nil {
			return
		}
	}
}

func (b *CloudBroker) permits(state tls.ConnectionState, port string, p packets.ControlPacket) bool {
	switch p := p.(type) {
	case *packets.ConnectPacket:
		addressed := state.ServerName == cloudName && (port != "443" || state.NegotiatedProtocol == cloudALPN)
		standard := (p.ProtocolVersion == 4 || (p.ProtocolVersion == 0x84 && b.KnowsBridges.Load())) &&
			!strings.HasPrefix(p.WillTopic, "$")
		return addressed && standard && b.authenticates(state.PeerCertificates, p)
	case *packets.PublishPacket:
		return !strings.HasPrefix(p.TopicName, "$")
	case *packets.UnsubscribePacket:
		return false
	}
	return true
}

func (b *CloudBroker) authenticates(chain []*x509.Certificate, p *packets.ConnectPacket) bool {
	if !b.wantsCertificate {
		return string(p.Password) == userhost.BrokerPassword
	}
	if len(chain) == 0 {
		return isValidToken(string(p.Password), p.ClientIdentifier)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	prefix, ok := b.policies[string(chain[0].Raw)]
	return ok && strings.HasPrefix(p.ClientIdentifier, prefix)
}

// isValidToken checks the signature of a device's shared access signature, as Azure IoT Hub does.
func isValidToken(password, device string) bool {
	query, isToken := strings.CutPrefix(password, "SharedAccessSignature ")
	fields, _ := url.ParseQuery(query) // An invalid token lacks its signature.
	key, _ := base64.StdEncoding.DecodeString(CloudSharedKey)
	mac := hmac.New(sha256.New, key)
	fmt.Fprint(mac, url.QueryEscape(cloudName+"/devices/"+device), "\n", fields.Get("se"))
	return isToken && fields.Get("sig") == base64.StdEncoding.EncodeToString(mac.Sum(nil))
}
