package clusters

import (
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
)

var override atomic.Pointer[func(*cloudhsmv2.Options)]

// Override changes all clients of the control plane in this process. It is for settings that the
// environment cannot express, such as renewable credentials.
func Override(option func(*cloudhsmv2.Options)) { override.Store(&option) }

func withOverride(o *cloudhsmv2.Options) {
	if option := override.Load(); option != nil {
		(*option)(o)
	}
}
