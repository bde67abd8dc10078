//go:build quickpassphrases

package main

import "keyward/internal/base/rootkey"

// Only tests set this build tag. It is confined to package main, so it recompiles nothing else.
func init() { rootkey.UseQuickPassphrases() }
