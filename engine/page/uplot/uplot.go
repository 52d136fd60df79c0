// Package uplot holds uPlot, a chart library for browsers, for pages that load nothing from
// elsewhere. The files are those of the npm package uplot@1.6.32, unchanged.
package uplot

import _ "embed"

// JS defines the global uPlot. It may stand inside a script element.
//
//go:embed uPlot.iife.min.js
var JS string

// CSS is its style sheet.
//
//go:embed uPlot.min.css
var CSS string

// License is to go with every copy.
//
//go:embed LICENSE
var License string
