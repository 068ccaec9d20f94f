// Package internal has the drivers' files that the control plane needs too. It embeds them, so that replicore imports no driver.
package internal

import "embed"

// Products has the file products.yaml of each driver. Package release reads them, and describes their keys.
//
//go:embed agent/driver/*/products.yaml
var Products embed.FS
