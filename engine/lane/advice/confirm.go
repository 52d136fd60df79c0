package advice

import (
	"fmt"
	"slices"
	"time"

	"sheaf/engine/split/stream"
	"sheaf/tunnel"
)

const (
	// ConfirmSetting names the advice on split.confirm_window, which suits only some devices.
	ConfirmSetting = "confirm_window"
	// ConfirmWindow is the value that is advised. The model uses a little less, as for [Window].
	ConfirmWindow      = 4 * time.Second
	modelConfirmWindow = ConfirmWindow * 95 / 100
	// minPause is by how much a batch must outlast a round trip. A shorter batch is part of a dialogue.
	minPause = 500 * time.Millisecond
	// maxBatchClients bounds the connections that a batch remembers. Further ones are taken to be different.
	maxBatchClients = 32
)

// confirmCondition says what the user must check before following the advice, and how to go back.
func confirmCondition() string {
	return fmt.Sprintf("Do so only if every device can wait %v longer for each PUBACK. "+
		"A device that blocks until its PUBACK sends less often, and some time out after 1s. %s "+
		`To go back, replace the setting in this command with "--unset split.confirm_window". `+
		"See docs/lower-the-bill.md.", ConfirmWindow, windowCaution(ConfirmWindow))
}

// A confirmModel adds up what ConfirmWindow at the peer would save on MQTT messages of QoS 1 and their PUBACKs.
//
// A batch has only one frame of each connection. The link does not show whether a client waits for each PUBACK,
// and the window would slow such a client down, instead of making its messages cheaper.
type confirmModel struct {
	saved int64 // saved covers the batches that have ended.
	batch confirmBatch
}

// A confirmBatch describes frames of the peer that could have left together.
type confirmBatch struct {
	began   time.Duration
	frames  int
	clients [maxBatchClients]uint32 // clients has the senders of the first frames.
	saved   int64
}

// add counts a frame, which would cost overhead bytes less as a part of another.
func (m *confirmModel) add(now time.Duration, d tunnel.Direction, f *Frame, overhead int64, rtt time.Duration) {
	b := &m.batch
	if d == tunnel.Sent && f.kind == stream.Reply { // The PUBACKs of a batch share a frame too.
		if b.frames > 1 && now-b.began < ConfirmWindow {
			b.saved += overhead
		}
		return
	}

	mayWait := d == tunnel.Received && f.client != 0 && !f.hasOthers && !f.hostTCP
	if mayWait && b.admits(now, f.client) {
		b.saved += overhead
	} else {
		m.endBatch(now, rtt)
	}
	if mayWait {
		b.add(f.client)
	}
}

func (m *confirmModel) endBatch(now, rtt time.Duration) {
	if now-m.batch.began >= rtt+minPause {
		m.saved += m.batch.saved
	}
	m.batch = confirmBatch{began: now}
}

func (b *confirmBatch) admits(now time.Duration, client uint32) bool {
	isOpen := b.frames > 0 && now-b.began < modelConfirmWindow
	return isOpen && !slices.Contains(b.clients[:], client)
}

func (b *confirmBatch) add(client uint32) {
	if b.frames < maxBatchClients {
		b.clients[b.frames] = client
	}
	b.frames++
}
