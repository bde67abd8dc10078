// Command keyward-device loads the PKCS #11 library of a hardware device for keyward, which starts it. It is a separate program because
// loading a library needs the system's C library, and keyward is static. See docs/operations/hardware-seals.md.
package main

import (
	"os"

	"keyward/internal/pkcs11/driver"
	"keyward/internal/pkcs11/library"
)

func main() { os.Exit(driver.Main(library.Load)) }
