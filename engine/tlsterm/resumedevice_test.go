package tlsterm

import (
	"context"
	"crypto/x509"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"log/slog"
	"net/netip"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/credentials/brokercert"
	"sheaf/engine/ways"
	"sheaf/internal/base/carryover"
	"sheaf/internal/testbed/certtest"
	"sheaf/netstack"
)

// A hubProcess is one process of a hub that stands in for a broker, with one device of one site.
type hubProcess struct {
	*StandIn
	device *Device
}

func newHubProcess(files brokercert.Files, signing error) *hubProcess {
	return &hubProcess{
		StandIn: NewStandIn(adopted, files, io.Discard, slog.New(slog.DiscardHandler)),
		device: &Device{
			Address: netip.MustParseAddr("10.1.0.7"), Site: new(Site),
			CheckSigning: func(*x509.Certificate) error { return signing },
		},
	}
}

// inherit continues a connection of another process, and returns the context that ends with its reset.
func (h *hubProcess) inherit(t *testing.T, old *deviceConn) (context.Context, *deviceConn) {
	var grant carryover.Grant
	old.device.Site.Save(&grant)
	h.device.Site.Restore(&grant)

	r := &netstack.Resumed{Saved: &carryover.Relay{Way: old.saveWay()}}
	ctx, done, err := h.Resume(t.Context(), h.device, r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(done)
	return ctx, r.Client.Stream.(savedStream).conn
}

func brokerFiles(t *testing.T) (files brokercert.Files) {
	leaf := certtest.Leaf{Hosts: []string{adoptedName}, Until: time.Now().Add(100 * time.Hour)}
	files.Certificate, files.PrivateKey = certtest.Write(t, t.TempDir(), "broker", certtest.NewCA(t, "CA").Issue(t, leaf))
	return files
}

func TestDeviceKeepsItsWayThroughRestarts(t *testing.T) {
	unknown := certtest.NewCA(t, "another").Certificate
	for _, c := range []struct {
		way ways.Way
		why error
	}{
		{ways.AtSite, nil},
		{ways.AtHub, errPacketMode},
		{ways.AtHub, signingError{ErrSigningOff}},
		{ways.AtHub, signingError{errors.New("the certificate is also valid for www.example.net")}},
		{ways.Encrypted, unknownKeyError{unknown}},
		{ways.Encrypted, errors.New("the ClientHello is malformed")},
	} {
		synctest.Test(t, func(t *testing.T) {
			files := brokerFiles(t)
			first := newHubProcess(files, ErrSigningOff)
			conn := first.newDeviceConn(t.Context(), first.device)
			conn.take(c.way, c.why)
			want := first.device.Site.Ways()

			for range 2 {
				next := newHubProcess(files, ErrSigningOff)
				var ctx context.Context
				ctx, conn = next.inherit(t, conn)
				time.Sleep(time.Hour)
				next.EndDetours()
				if got := next.device.Site.Ways(); !reflect.DeepEqual(got, want) || ctx.Err() != nil {
					t.Errorf("%v: the ways are %+v, want %+v, and no reset: %v", c.why, got, want, ctx.Err())
				}
			}
		})
	}
}

func TestDetourEndsAfterARestartThatRemovesItsReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := brokerFiles(t)
		first := newHubProcess(files, ErrSigningOff)
		conn := first.newDeviceConn(t.Context(), first.device)
		conn.take(ways.AtHub, signingError{ErrSigningOff})

		next := newHubProcess(files, nil)
		ctx, _ := next.inherit(t, conn)
		time.Sleep(ways.FirstPause)
		next.EndDetours()
		if ctx.Err() == nil {
			t.Error("the connection still ends at the hub, want it reset so that the site terminates its TLS")
		}
	})
}

func TestEarnedWayOutlastsARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := brokerFiles(t)
		first := newHubProcess(files, nil)
		time.Sleep(time.Hour)
		conn := first.newDeviceConn(t.Context(), first.device)
		first.device.Site.tracker.report(conn.attempt, ways.AtHub, ways.Unfit)
		conn = first.newDeviceConn(t.Context(), first.device)
		conn.take(ways.Encrypted, conn.obstacle())

		next := newHubProcess(files, nil)
		next.inherit(t, conn)
		if got := next.newDeviceConn(t.Context(), next.device).attempt.Way; got != ways.Encrypted {
			t.Errorf("the device's next connection takes the way %v, want it to stay encrypted", got)
		}
	})
}

// A reason without a name would lose its cure and its policy at a restart.
func TestEveryReasonHasAStoredName(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "reasons.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	declared := 0
	for node := range ast.Preorder(file) {
		if literal, ok := node.(*ast.CompositeLit); ok {
			if name, ok := literal.Type.(*ast.Ident); ok && name.Name == "reason" {
				declared++
			}
		}
	}
	if want := len(storedReasons) + 1; declared != want { // errBadHello is the reason of every other error.
		t.Errorf("reasons.go declares %d reasons, want %d: add the new one to storedReasons", declared, want)
	}
}

// A flushedStream records whether it has been flushed.
type flushedStream struct {
	netstack.Stream
	isFlushed bool
}

func (s *flushedStream) Flush() { s.isFlushed = true }

// Without the flush, a broker's reset would overtake its last messages.
func TestResumedDeviceIsFlushed(t *testing.T) {
	h := newHubProcess(brokerFiles(t), nil)
	base := new(flushedStream)
	r := &netstack.Resumed{Saved: &carryover.Relay{Way: &carryover.HubWay{Way: uint8(ways.AtSite)}}}
	r.Client.Stream = base
	_, done, err := h.Resume(t.Context(), h.device, r)
	if err != nil {
		t.Fatal(err)
	}
	defer done()

	if f, ok := r.Client.Stream.(interface{ Flush() }); ok {
		f.Flush()
	}
	if !base.isFlushed {
		t.Error("a flush of the relay's end has not reached the device's connection")
	}
}
