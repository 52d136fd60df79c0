//go:build slim || demo

package admin

import "net/http"

// slim is true in the slim build and in that of `make demo`, which have neither metrics nor the page.
const slim = true

// metricsHandler is never called, because Listen refuses the address.
func metricsHandler(Reporter, bool) http.Handler { return http.NotFoundHandler() }
