//go:build !slim

package netstack

import (
	"reflect"

	"gvisor.dev/gvisor/pkg/atomicbitops"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// queues tell what a connection holds. gVisor has no bound on its connections together, and
// no call that tells these numbers but a probe that copies all state at each segment. So they
// are read where they are; with a version that has them elsewhere every test of a
// connection panics.
type queues struct {
	received *atomicbitops.Int32 // bytes of segments not yet read, and of what gVisor has for each
	unacked  *int                // bytes written and not acknowledged; under the endpoint's lock
	window   *seqnum.Size        // of the other side, in bytes; under the endpoint's lock
}

// queuesOf returns those of an endpoint that is or was connected.
func queuesOf(ep *tcp.Endpoint) queues {
	return queues{
		received: field[atomicbitops.Int32](ep, "rcvMemUsed"),
		unacked:  field[int](ep, "sndQueueInfo", "SndBufUsed"),
		window:   field[seqnum.Size](ep, "snd", "SndWnd"),
	}
}

// field returns a field of an endpoint, and panics unless it is there and a T. Of a part that
// the endpoint never got, since it ended in its handshake, it returns a zero.
func field[T any](ep *tcp.Endpoint, path ...string) *T {
	v := reflect.ValueOf(ep)
	for _, name := range path {
		if v = reflect.Indirect(v); !v.IsValid() {
			return new(T)
		}
		v = v.FieldByName(name)
	}
	return reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Interface().(*T)
}
