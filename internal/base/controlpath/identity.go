package controlpath

import (
	"bufio"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"time"
)

// IdentityRequest is the request to which a gateway's control socket responds with its [Identity].
const IdentityRequest = "GET /identity"

const (
	// answerTimeout allows for a gateway that has opened its socket, but is still starting.
	answerTimeout = 5 * time.Second
	// maxAnswer has room for the longest path. A longer answer counts as none.
	maxAnswer = 32 << 10
)

// An Identity tells the gateways of a host apart. An empty field is unknown.
type Identity struct {
	File        string `json:"file"`
	Fingerprint string `json:"fingerprint"`
}

// IsDisplacedAt reports whether another gateway is known to listen at a socket. Both its file and its key must differ,
// because a gateway's key can be replaced, and a copy of its file can be checked before it is installed.
// A gateway that does not answer keeps its socket for every configuration.
func (id Identity) IsDisplacedAt(socket string) bool {
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	other, err := Ask(socket)
	return err == nil && differ(id.File, other.File) && differ(id.Fingerprint, other.Fingerprint)
}

// Ask returns the identity of the gateway that listens at a socket.
func Ask(socket string) (id Identity, err error) {
	c, err := net.Dial("unix", socket)
	if err != nil {
		return id, err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(answerTimeout)) // This fails only after Close.
	if _, err := io.WriteString(c, IdentityRequest+" HTTP/1.0\r\n\r\n"); err != nil {
		return id, err
	}
	response, err := http.ReadResponse(bufio.NewReader(io.LimitReader(c, maxAnswer)), nil)
	if err != nil {
		return id, err
	}
	defer response.Body.Close()
	err = json.NewDecoder(response.Body).Decode(&id)
	return id, err
}
