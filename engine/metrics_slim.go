//go:build slim

package engine

import (
	"errors"
	"net"
	"net/http"
)

func (*Gateway) listenMetrics(string) (*http.Server, net.Listener, error) {
	return nil, nil, errors.New("metrics: the slim build has none; remove the key, or install the whole program")
}

// slim is whether this is the slim build; the linker drops what it guards.
const slim = true
