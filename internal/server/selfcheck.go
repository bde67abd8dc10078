package server

import (
	"context"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"keyward/internal/diagnosis"
	"keyward/internal/installation/selfcheck"
)

func (i *core) openSelfCheck(ctx context.Context) (err error) {
	config := selfcheck.Config{
		Data: i.data, Records: i.badRecords, Traffic: &i.traffic,
		Describe: i.describe, Stopping: i.stopping.Load, Log: i.common.Log,
	}
	if i.selfCheck, err = selfcheck.Open(ctx, config); err != nil {
		return err
	}
	i.metrics.AddSealChecks(func() diagnosis.SealCheck { return i.selfCheck.Own().SealCheck }, i.currentFacts)
	i.metrics.AddAuditExport(i.selfCheck.ExportPaused, i.selfCheck.ExportHadGap)
	if i.data.TryLogin != nil {
		i.metrics.AddDatabaseLogin(func() bool { return i.selfCheck.Own().LoginError != "" })
	}
	return nil
}

// startSelfCheck makes further checks until the process ends. The endpoint's port must be open, because it is part of a node's name.
func (i *core) startSelfCheck(ctx context.Context) error {
	if err := i.selfCheck.Refresh(ctx); err != nil {
		return err
	}
	i.every(time.Second, i.logLowSpace)
	i.background(i.selfCheck.Run)
	return nil
}

// describe implements selfcheck.Config.Describe.
func (i *core) describe(ctx context.Context, p *diagnosis.Process) {
	if i.data.Node != nil {
		p.Node, p.AcceptsOlderData = i.nodeName(), i.data.Root.Adopted() && !i.common.RequireProofs
	}
	p.LowSpace, p.Callers = i.lowSpace(ctx)
	if endpoint := i.endpointEndings(); len(endpoint) > 0 {
		p.CertificateEnd, p.CertificateDue = endpoint[0].End, endpoint[0].WarnFrom
	}
	p.Endings = i.ownEndings()
	p.Setup = diagnosis.Setup{Dev: i.common.Dev, Temporary: i.common.isDevCommand(), Proxied: len(i.common.TrustedProxies) > 0}
	p.ForTests = i.forTests
}

func (i *core) nodeName() string {
	address := i.common.Listen
	if i.address.IsValid() { // the port is open
		host, _, _ := net.SplitHostPort(address) // the listener has accepted it
		address = net.JoinHostPort(host, strconv.Itoa(int(i.address.Port())))
	}
	machine, _ := os.Hostname() // without it, the address remains
	return strings.TrimSpace(machine + " (" + address + ")")
}

// settingsInterval is the time between two checks of the database's settings.
const settingsInterval = 5 * time.Second

// checkSettings checks the database's settings now, and from then on regularly. SQLite has none.
func (i *core) checkSettings(ctx context.Context) error {
	if i.data.Advice != nil {
		check := i.data.SettingsCheck(i.metrics.AddDatabaseSettings())
		check(ctx)
		i.every(settingsInterval, check)
	}
	return nil
}
