package enrol

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/internal/base/system"
	"sheaf/tunnel"
)

func TestInvitationsDoNotOutlastTheKey(t *testing.T) {
	for _, lacksKey := range []bool{false, true} {
		h := newHub(t)
		token, store := h.invite(terms("plant", 1, "10.1.0.0/16", "")), Store(h.cfg.Enrol.Directory)
		if lacksKey { // A stored invitation may lack the record of its key.
			must(t, os.Remove(store.path(token.ID(), hubFile)))
		}
		old := readText(t, h.cfg.Key)
		next, err := tunnel.GenerateKey()
		must(t, errors.Join(err, os.Remove(h.cfg.Key), next.Save(h.cfg.Key)))
		must(t, os.WriteFile(h.cfg.Key, []byte(readText(t, h.cfg.Key)+old), 0o600))
		h.restart()
		all, err := store.List()
		must(t, err)
		if before, after := all[0].StateFor(time.Now(), token.Hub), all[0].StateFor(time.Now(), next.Fingerprint()); before != stateOpen || after != stateOldKey {
			t.Errorf("without a recorded key %v: it is %s with the old key, and %s with the new one", lacksKey, before, after)
		}
		h.invite(terms("plant", 1, "10.1.0.0/16", "")) // The dead token holds neither its name nor its subnet.
	}
}

func TestInviteChecksTerms(t *testing.T) {
	h := newHub(t)
	h.wantJoin(h.invite(terms("peer", 1, "10.5.0.0/16", "")), 1, "{peer [10.99.0.2] []}")
	h.invite(terms("open", 1, "10.6.0.0/24", ""))
	h.invite(terms("batch", 256, "192.168.1.0/24", "10.128.0.0/16"))
	h.invite(terms("most", maxUses, "", ""))
	for want, inv := range map[string]Invitation{
		`name "../a"`:             terms("../a", 1, "", ""),
		"--uses 0":                terms("a", 0, "", ""),
		"--uses 100001":           terms("a", maxUses+1, "", ""),
		"add --map":               terms("a", 2, "10.1.0.0/24", ""),
		"own prefix; DDS and OPC": terms("a", 2, "10.1.0.0/24", ""),
		"free range; DDS and OPC": terms("a", 1, "10.5.1.0/24", ""),
		"needs a /15":             terms("a", 257, "10.1.0.0/24", "10.128.0.0/16"),
		"one --map for each":      terms("a", 1, "", "10.128.0.0/16"),
		"IP version":              terms("a", 1, "10.1.0.0/24", "fd00::/16"),
		"another --map":           terms("a", 1, "10.1.0.0/24 10.1.1.0/24", "10.7.0.0/16 10.7.0.0/17"),
		"did you mean":            terms("a", 1, "10.1.0.1/24", ""),
		"unicast prefix":          terms("a", 1, "0.0.0.0/0", ""),
		"tunnel addresses":        terms("a", 1, "10.99.4.0/24", ""),
		"must route to the hub":   terms("a", 1, "10.2.0.0/24", "10.7.0.0/24"),
		"of this host":            terms("a", 1, "172.17.1.0/24", ""),
		"of the peer peer":        terms("a", 1, "10.5.1.0/24", ""),
		"of the invitation open":  terms("a", 2, "10.1.0.0/24", "10.6.0.0/16"),
		"of the invitation batch": terms("a", 1, "10.128.9.0/24", ""),
		"sheaf peer remove peer":  terms("peer", 1, "", ""),
		"sheaf invite --revoke":   terms("open", 1, "", ""),
	} {
		_, err := Invite(h.cfg, h.peers, prefixes("172.17.0.1/16"), inv)
		wantError(t, err, want)
	}
}

func TestStoreHoldsOnlyTheHash(t *testing.T) {
	h := newHub(t)
	token := h.invite(terms("plant", 1, "", ""))
	path := h.server.store().path(token.ID(), invitationFile)
	text := readText(t, path)
	for _, s := range []string{token.Text(), hex.EncodeToString(token.secret[:]), base64.RawStdEncoding.EncodeToString(token.secret[:])} {
		if strings.Contains(text, s) {
			t.Errorf("the secret is in %s", text)
		}
	}
	// The ID alone must not be enough.
	must(t, os.WriteFile(path, []byte(strings.Replace(text, token.secret.hash()[idLength:], strings.Repeat("0", 64-idLength), 1)), 0o600))
	h.wantRefusal(token, 1, "unknown")
}

func TestStoreVersion1(t *testing.T) {
	h := newHub(t)
	dir := h.server.store().path(sampleToken.ID(), "")
	must(t, os.CopyFS(dir, os.DirFS("testdata/version1")))
	h.wantRefusal(sampleToken, 1, "was removed")
	h.wantJoin(sampleToken, 2, "{pump-2 [10.99.0.3] [10.128.1.0/24]}")
	h.wantRefusal(sampleToken, 3, "has been used")
}

func TestBadInvitationAffectsNoOther(t *testing.T) {
	h := newHub(t)
	store, good, bad := h.server.store(), h.invite(terms("good", 1, "", "")), h.invite(terms("bad", 1, "", ""))
	for want, text := range map[string]string{
		"unexpected end": strings.Repeat(" ", maxRecordSize), "limit": strings.Repeat(" ", maxRecordSize+1),
		"version 3": `{"version":3,"data":[]}`, "content of version 1": `{"version":2,"data":{"name":"a","uses":1}}`, "--uses 0": `{"version":1,"data":{"name":"a"}}`,
	} {
		must(t, os.WriteFile(store.path(bad.ID(), invitationFile), []byte(text), 0o600))
		all, err := store.List()
		wantError(t, err, want)
		if len(all) != 1 {
			t.Errorf("got %v", all)
		}
		h.wantRefusal(bad, 2, "see its log")
		h.wantJoin(good, 1, "{good [10.99.0.2] []}")
	}
	for name, token := range map[string]Token{bad.ID(): bad, "good": good} {
		if ids, err := store.Revoke(name); err != nil || !slices.Equal(ids, []string{token.ID()}) {
			t.Errorf("revoking %s: %v, %v", name, ids, err)
		}
		h.wantRefusal(token, 1, "revoked")
	}
	_, err := store.Revoke("..")
	wantError(t, err, "no invitation")
}

func TestInvitationsBelongToTheService(t *testing.T) {
	const service = 54321
	o := hubOptions(t)
	o.StateDir = t.TempDir()
	if os.Chown(o.StateDir, service, service) != nil {
		t.Skip("only root can give files to another user")
	}
	newHubWith(t, o).invite(terms("plant", 1, "", ""))
	must(t, filepath.Walk(o.StateDir, func(path string, info os.FileInfo, err error) error {
		if uid, _, _ := system.Owner(info); uid != service {
			t.Errorf("%s belongs to user %d", path, uid)
		}
		return err
	}))
}
