package ip

import (
	"errors"
	"fmt"
)

// Every parse error wraps one of these. All errors are preallocated, so that bad packets cause no allocation.
var (
	ErrVersion = errors.New("not an IPv4 or IPv6 packet")
	ErrShort   = errors.New("packet ends inside a header")
	ErrHeader  = errors.New("malformed header")
)

var (
	errIPv4Short  = fmt.Errorf("IPv4 header: %w", ErrShort)
	errIPv4Length = fmt.Errorf("IPv4 header length: %w", ErrHeader)
	errIPv6Short  = fmt.Errorf("IPv6 header: %w", ErrShort)
	errExtension  = fmt.Errorf("IPv6 extension header: %w", ErrShort)
	errMany       = fmt.Errorf("too many IPv6 extension headers: %w", ErrHeader)
	errHopByHop   = fmt.Errorf("IPv6 hop-by-hop header is not first: %w", ErrHeader)
	errFragment   = fmt.Errorf("duplicate IPv6 fragment header: %w", ErrHeader)
	errAH         = fmt.Errorf("authentication header length: %w", ErrHeader)
)
