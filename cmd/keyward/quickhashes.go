//go:build quickhashes

package main

import "keyward/internal/hsm/hsmnode"

// Only tests set this build tag. It is confined to package main, so it recompiles nothing else.
func init() { hsmnode.UseQuickHashes() }
