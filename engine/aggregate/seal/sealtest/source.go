package sealtest

import (
	"bytes"

	"sheaf/engine/aggregate/seal"
)

// A Log is an in-memory key log that implements seal.Source. The zero value is empty.
type Log struct {
	Asked   int
	entries map[[seal.RandomLen]byte]entry
}

type entry struct {
	secrets seal.Secrets
	from    int
}

// Add adds a connection's secrets. They stay hidden until the log has been queried from times.
func (l *Log) Add(random [seal.RandomLen]byte, s seal.Secrets, from int) {
	if l.entries == nil {
		l.entries = map[[seal.RandomLen]byte]entry{}
	}
	l.entries[random] = entry{s, from}
}

// Secrets implements seal.Source.
func (l *Log) Secrets(random *[seal.RandomLen]byte) seal.Secrets {
	l.Asked++
	e, ok := l.entries[*random]
	if !ok || l.Asked <= e.from {
		return seal.Secrets{}
	}
	s := e.secrets
	for _, b := range []*[]byte{&s.Master, &s.ClientHandshake, &s.ServerHandshake, &s.ClientTraffic, &s.ServerTraffic} {
		*b = bytes.Clone(*b) // The caller erases the result.
	}
	return s
}

// Spoil returns the connection's secrets with some of them missing, wrong or of the wrong length.
func (c *Conn) Spoil() seal.Secrets {
	s := c.Secrets
	all := []*[]byte{&s.Master, &s.ClientHandshake, &s.ServerHandshake, &s.ClientTraffic, &s.ServerTraffic}
	for _, secret := range all {
		n := len(*secret)
		if n == 0 {
			continue
		}
		switch c.choose(5) {
		case 1:
			*secret = nil
		case 2:
			*secret = c.bytes(n)
		case 3:
			*secret = (*secret)[:n-1]
		case 4:
			*secret = append((*secret)[:n:n], 0)
		}
	}
	return s
}
