package set

import (
	"cmp"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"sheaf/internal/base/usertext"
)

// An acmeStore is the acme.json of Traefik 1. Later releases have one for each resolver, by its name, and spell the
// keys of a certificate in lower case.
type acmeStore struct {
	Account      json.RawMessage
	Certificates []struct {
		Domain      struct{ Main string }
		Certificate []byte
	}
}

// An acmeEntry is one certificate of an acme.json.
type acmeEntry struct {
	main string
	leaf *x509.Certificate
	// filter makes jq print the chain and the key.
	filter string
}

// readACME returns a file's certificates, and reports whether it is an acme.json.
func readACME(file []byte) (entries []acmeEntry, ok bool) {
	const pick = ` | select(%s == %s)] | last // error("no such certificate") | %s | @base64d`
	add := func(store acmeStore, list, main, fields string) {
		ok = ok || store.Account != nil || store.Certificates != nil
		for _, c := range store.Certificates {
			if leaf := firstCertificate(c.Certificate); leaf != nil {
				entries = append(entries, acmeEntry{
					c.Domain.Main,
					leaf,
					"[" + list + fmt.Sprintf(pick, main, jsonString(c.Domain.Main), fields),
				})
			}
		}
	}
	var single acmeStore
	if json.Unmarshal(file, &single) == nil {
		add(single, ".Certificates[]", ".Domain.Main", ".Certificate, .Key")
	}
	var resolvers map[string]acmeStore
	if !ok && json.Unmarshal(file, &resolvers) == nil {
		for _, name := range slices.Sorted(maps.Keys(resolvers)) {
			add(resolvers[name], fmt.Sprintf(".[%s].Certificates[]", jsonString(name)),
				".domain.main", ".certificate, .key")
		}
	}
	return entries, ok
}

func firstCertificate(text []byte) *x509.Certificate {
	block, _ := pem.Decode(text)
	if block == nil {
		return nil
	}
	leaf, _ := x509.ParseCertificate(block.Bytes) // A damaged entry is left out.
	return leaf
}

func jsonString(text string) []byte {
	quoted, _ := json.Marshal(text) // A string cannot fail.
	return quoted
}

func (r conversionRequest) fromACME(file []byte) (*keyConversion, error) {
	entries, ok := readACME(file)
	if !ok {
		return nil, nil
	}
	entry, err := chooseEntry(entries, r.Host)
	if err != nil {
		return nil, err
	}
	return &keyConversion{
		What: "is Traefik's acme.json", RenewsItself: true,
		Command: r.replacing(fmt.Sprintf("jq -r %s %s", usertext.ShellQuote(entry.filter), r.Source)),
	}, nil
}

// chooseEntry returns the certificate that Traefik is likeliest to present for a host.
func chooseEntry(entries []acmeEntry, host string) (acmeEntry, error) {
	_, notAddress := netip.ParseAddr(host)
	valid := slices.DeleteFunc(slices.Clone(entries), func(e acmeEntry) bool {
		return e.leaf.VerifyHostname(host) != nil
	})
	switch {
	case len(entries) == 0:
		return acmeEntry{}, errors.New("it is Traefik's acme.json, but holds no certificate")
	case len(entries) == 1 && notAddress == nil:
		return entries[0], nil
	case len(valid) == 0:
		return acmeEntry{}, fmt.Errorf(
			"it is Traefik's acme.json, but has no certificate for %s; adopt the name that the devices dial, such as %q",
			host, entries[0].main)
	}
	// An exact name wins against a wildcard, and a real certificate against one from Let's Encrypt's staging service.
	rank := func(e acmeEntry) (n int) {
		if !strings.Contains(e.leaf.Issuer.CommonName, "STAGING") {
			n += 2
		}
		if slices.Contains(e.leaf.DNSNames, host) {
			n++
		}
		return n
	}
	return slices.MaxFunc(valid, func(a, b acmeEntry) int {
		return cmp.Or(rank(a)-rank(b), a.leaf.NotAfter.Compare(b.leaf.NotAfter))
	}), nil
}
