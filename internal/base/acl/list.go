package acl

import (
	"cmp"
	"encoding/binary"
	"errors"
	"io/fs"
	"slices"
)

// A tag says to whom an entry applies. The values are those of linux/posix_acl.h, and a list is sorted by them.
type tag uint16

const (
	tagOwner tag = 1 << iota
	tagUser
	tagOwningGroup
	tagGroup
	tagMask // The mask limits the three kinds of entry before it.
	tagOther
)

// The attribute holds a version and then the entries, in little-endian order (linux/posix_acl_xattr.h).
const (
	listVersion = 2
	headerLen   = 4
	entryLen    = 8
)

const allPermissions = 0o7

var errFormat = errors.New("the access control list has an unknown format")

type entry struct {
	tag         tag
	permissions uint16
	id          uint32 // id counts only with tagUser and tagGroup.
}

func (e entry) isMasked() bool { return e.tag > tagOwner && e.tag < tagMask }

// A list is the access control list of a file.
type list []entry

func listOfMode(mode fs.FileMode) list {
	return list{
		{tag: tagOwner, permissions: uint16(mode >> 6 & allPermissions)},
		{tag: tagOwningGroup, permissions: uint16(mode >> 3 & allPermissions)},
		{tag: tagOther, permissions: uint16(mode & allPermissions)},
	}
}

// parseList decodes the value of the extended attribute, which is borrowed for the call.
func parseList(b []byte) (l list, err error) {
	le := binary.LittleEndian
	if len(b)%entryLen != headerLen || le.Uint32(b) != listVersion {
		return nil, errFormat
	}
	for e := range slices.Chunk(b[headerLen:], entryLen) {
		l = append(l, entry{tag: tag(le.Uint16(e)), permissions: le.Uint16(e[2:]), id: le.Uint32(e[4:])})
	}
	return l, nil
}

func appendList(dst []byte, l list) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint32(dst, listVersion)
	for _, e := range l {
		dst = le.AppendUint16(dst, uint16(e.tag))
		dst = le.AppendUint16(dst, e.permissions)
		dst = le.AppendUint32(dst, e.id)
	}
	return dst
}

// effective returns the entries without the mask, each with the permissions that the mask leaves to it.
func (l list) effective() (out list) {
	mask := uint16(allPermissions)
	if i := slices.IndexFunc(l, func(e entry) bool { return e.tag == tagMask }); i >= 0 {
		mask = l[i].permissions
	}
	for _, e := range l {
		if e.isMasked() {
			e.permissions &= mask
		}
		if e.tag != tagMask {
			out = append(out, e)
		}
	}
	return out
}

// with returns the list with further permissions for a user. It starts from the effective entries, because a wider mask
// would otherwise revive those that the file has inherited from its directory.
func (l list) with(uid uint32, how uint16) list {
	l = l.effective()
	if i := slices.IndexFunc(l, func(e entry) bool { return e.tag == tagUser && e.id == uid }); i >= 0 {
		l[i].permissions |= how
	} else {
		l = append(l, entry{tag: tagUser, permissions: how, id: uid})
	}
	mask := entry{tag: tagMask}
	for _, e := range l {
		if e.isMasked() {
			mask.permissions |= e.permissions
		}
	}
	l = append(l, mask)
	slices.SortFunc(l, func(a, b entry) int { return cmp.Or(cmp.Compare(a.tag, b.tag), cmp.Compare(a.id, b.id)) })
	return l
}

// permissionsOf follows the access check algorithm of acl(5), for a file with the given owner and group.
func (l list) permissionsOf(u User, owner, group int) (permissions uint16) {
	isInGroup := false
	for _, e := range l.effective() {
		isOwn := (e.tag == tagOwner && u.UID == owner) || (e.tag == tagUser && u.UID == int(e.id))
		isGroups := (e.tag == tagOwningGroup && slices.Contains(u.Groups, group)) ||
			(e.tag == tagGroup && slices.Contains(u.Groups, int(e.id)))
		switch {
		case isOwn, e.tag == tagOther && !isInGroup:
			return e.permissions
		case isGroups:
			isInGroup = true
			permissions |= e.permissions
		}
	}
	return permissions
}
