//go:build long

package scale

const divisor = 1
