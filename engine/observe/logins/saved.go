package logins

import (
	"time"

	"sheaf/engine/packet/layer4"
	"sheaf/internal/base/carryover"
	"sheaf/parsers"
	"sheaf/tunnel"
)

// This file carries the connected clients over a restart. They log in only once, so the next process could not see them.
// Failures are left out, because a client that still has one tries again.

// Save returns the open connections whose clients have been let in, or whose login is hidden.
func (t *Table) Save(now time.Duration) (all []carryover.Login) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.conns {
		t.checkAnswer(now, c)
		hasLoggedIn := c.login == loginAccepted || c.login == loginHidden
		if !hasLoggedIn || !c.closing.isOpen() || c.client == nil {
			continue
		}

		local, remote := c.addresses()
		all = append(all, carryover.Login{
			Local: local, Remote: remote, IsLocalClient: c.direction == tunnel.Sent, IsSplit: c.isSplit,
			IsAccepted: c.login == loginAccepted, ID: c.client.ID, HasID: c.client.hasID,
			Transport: uint8(c.transport), Level: c.level, IsWebSocket: c.isWebSocket,
			Acknowledged: c.client.Acknowledged, Silence: now - c.heardAt,
		})
	}
	return all
}

// Restore undoes Save, after split mode has restored its streams.
func (t *Table) Restore(now time.Duration, all []carryover.Login) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, saved := range all {
		key := layer4.TCPFlow(saved.Local, saved.Remote)
		isValid := saved.Local.IsValid() && saved.Remote.IsValid() && saved.Transport <= uint8(Terminated)
		hasEnded := saved.IsSplit && !t.cfg.HasStream(saved.Local, saved.Remote)
		if isValid && !hasEnded && t.conns[key] == nil {
			t.makeRoom(now)
			t.conns[key] = t.restore(now, key, &saved)
		}
	}
}

func (t *Table) restore(now time.Duration, key parsers.FlowKey, saved *carryover.Login) *conn {
	c := &conn{
		key:         key,
		direction:   tunnel.Received,
		isSplit:     saved.IsSplit,
		transport:   Transport(saved.Transport),
		level:       saved.Level,
		isWebSocket: saved.IsWebSocket,
		reading:     readingDone,
		askedAt:     now,
		heardAt:     now - saved.Silence,
	}
	if saved.IsLocalClient {
		c.direction = tunnel.Sent
	}
	if c.level != 0 {
		c.connect = connectRead
	}
	c.fromClient.hasBytes = true
	c.fromServer.hasBytes = true
	c.establish()

	t.attach(now, c, CutID(saved.ID), saved.HasID)
	result := Unseen
	if saved.IsAccepted {
		result = Accepted
	}
	t.settle(now, c, result)
	c.client.Acknowledged = saved.Acknowledged
	return c
}
