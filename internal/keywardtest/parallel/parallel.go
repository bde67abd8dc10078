// Package parallel lets tests that mostly wait, for example for elections and timeouts, overlap on a machine with few CPUs.
package parallel

import (
	"flag"
	"runtime"
	"strconv"
)

// AtLeastEight raises the default of -test.parallel, which is the number of CPUs, to eight. Call it from TestMain before the flags are
// parsed, so that an explicit -parallel overrides it.
func AtLeastEight() {
	if err := flag.Set("test.parallel", strconv.Itoa(max(8, runtime.GOMAXPROCS(0)))); err != nil {
		panic(err)
	}
}
