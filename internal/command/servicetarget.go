package command

import "keyward/internal/systemd"

// serviceTarget is the installed service as the target of one command.
type serviceTarget struct {
	*systemd.Service
}

// installed returns the installed service if the command runs against it, and otherwise nil.
func (e Env) installed() *systemd.Service {
	if e.service == nil {
		return nil
	}
	return e.service.Service
}
