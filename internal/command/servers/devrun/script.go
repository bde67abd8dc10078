package devrun

import (
	"net/url"

	"keyward/internal/base/shellenv"
	"keyward/internal/installation"
)

// Script returns the commands that connect a shell to a server, and to its emulator if it has one.
func Script(server installation.Environment, emulator *url.URL) string {
	script := server.Script()
	if emulator == nil {
		return script
	}

	if endpoint, err := url.Parse(server.Endpoint); err != nil || endpoint.Hostname() != emulator.Hostname() {
		script = shellenv.BypassProxy(emulator.String()) + script
	}
	return script + shellenv.Export(endpointVariable+"_"+directService, emulator.String())
}

// proxyException returns the entries for no_proxy of the server and of its emulator, if it has one.
func proxyException(server installation.Environment, emulator *url.URL) string {
	endpoint, err := url.Parse(server.Endpoint)
	if err != nil {
		return "localhost"
	}

	if emulator != nil && emulator.Hostname() != endpoint.Hostname() {
		return shellenv.NoProxy(endpoint) + "," + shellenv.NoProxy(emulator)
	}
	return shellenv.NoProxy(endpoint)
}
