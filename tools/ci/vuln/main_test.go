package main

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	_ "sheaf/internal/testbed/testenv"
)

func TestCheck(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/index/db.json.gz", func(http.ResponseWriter, *http.Request) {})
	server := httptest.NewServer(mux)
	defer server.Close()
	finding := errors.New("a finding")
	for db, want := range map[string]error{server.URL: finding, server.URL + "/none": nil, "http://127.0.0.1:1": nil} {
		var said strings.Builder
		if err := check(db, func() error { return finding }, &said); err != want || strings.Contains(said.String(), "NOT RUN") != (want == nil) {
			t.Errorf("%s: %v, and it says %q", db, err, said.String())
		}
	}
}
