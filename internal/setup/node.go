package setup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"keyward/internal/base/servicedir"
	"keyward/internal/base/settings"
	"keyward/internal/installation"
	"keyward/internal/storage/postgres"
	"keyward/internal/systemd"
)

const nodeGuide = "docs/high-availability/scale-out.md"

// nodeSetup is one run of "keyward setup --node". It moves this host's installation to PostgreSQL,
// or joins the installation that another host has moved there.
type nodeSetup struct {
	*host
	single *systemd.Service

	moving   bool // the installation is not in PostgreSQL yet
	retiring bool // the single host's files are still in place
}

func (h *host) runNode(ctx context.Context) error {
	n := &nodeSetup{host: h}
	for _, stage := range []func(context.Context) error{
		n.findServices, n.planNodeSettings, n.checkDropIns, n.checkNodeSettings, n.checkNodeDatabase,
		n.planDestination, n.checkNodeBackups, n.checkNodePort, n.rehearse, n.confirmNode,
	} {
		if err := stage(ctx); err != nil {
			return n.rejectPlan(ctx, err, "The service and its configuration were not changed")
		}
	}
	if n.Check {
		n.printf("All checks passed. The service and its configuration were not changed.\n")
		return nil
	}

	steps := []step{{"settings", n.writeNodeSettings}}
	if n.retiring {
		steps = append(steps, step{"move", n.move}, step{"single host", n.retireSingleHost})
	}
	steps = append(steps,
		step{"service", n.startNode},
		step{"HSMs", n.awaitHSMs},
		step{"backup", n.backUp},
		step{"backup timer", n.startTimer},
		step{"continuous", n.startContinuous},
	)

	for _, step := range steps {
		if err := n.apply(ctx, step); err != nil {
			return err
		}
	}

	if n.brief {
		n.printNewAdvice()
		return nil
	}
	n.printBucketNote()
	n.printf("\nThis host is a node. Continue with %s, and then run: keyward doctor --production\n", nodeGuide)
	return nil
}

func (n *nodeSetup) findServices(ctx context.Context) (err error) {
	if n.Terminal == nil && !n.Yes && !n.Check {
		return &Error{errors.New("setup has no terminal for its confirmation"), "add --yes"}
	}
	if n.single, err = systemd.Find(ctx, n.Schema, systemd.SingleHost); err != nil {
		return err
	}
	if err := n.reload(ctx); err != nil {
		return err
	}

	n.data = installation.Dir(filepath.Clean(n.single.Data()))
	n.existing = hasInstallation(string(n.data))
	n.retiring = n.existing || exists(n.data.Path(movedFile))
	n.repeated = n.service.Enabled
	n.brief = n.repeated && !n.retiring && !n.Check && reachedLastStep(n.service)

	switch {
	case n.existing && (n.service.Enabled || n.service.Running):
		return &Error{
			fmt.Errorf("this host is already a node, but %s contains a single-host installation", n.data),
			"change the node's settings in " + nodeOptionsFile,
		}
	case n.existing && !isMarked(string(n.data)):
		return &Error{errors.New("this host's installation is not set up for production"), "keyward setup"}
	case !n.existing && !exists(nodeConfigFile):
		return &Error{
			errors.New("this host has neither an installation to move nor " + nodeConfigFile),
			"copy " + configDir + " from the first node; see " + nodeGuide,
		}
	}
	return nil
}

// checkDropIns finds permissions that only the old units have, such as access to a TPM.
func (n *nodeSetup) checkDropIns(context.Context) error {
	if !n.existing {
		return nil
	}

	for old, unit := range map[*systemd.Unit]*systemd.Unit{
		n.single.Unit:   n.service.Unit,
		n.single.Backup: n.service.Backup,
		n.single.Events: n.service.Events,
		n.single.Timer:  n.service.Timer,
	} {
		for _, path := range old.DropIns {
			if hasDropIn(unit, path) || filepath.Base(path) == lowPortDropIn {
				continue
			}
			return &Error{
				fmt.Errorf("%s has the drop-in %s, which %s lacks", old.Name, path, unit.Name),
				fmt.Sprintf("copy it to /etc/systemd/system/%s.d/, and run systemctl daemon-reload", unit.Name),
			}
		}
	}
	return nil
}

// nodes returns the planned database and seal. Use it inside planned().Run.
func (n *nodeSetup) nodes() installation.Config {
	config := n.withSeal(n.seal.target)
	config.Database = n.settings.environment[databaseVariable]
	return config
}

func (n *nodeSetup) checkNodeDatabase(ctx context.Context) error {
	var server postgres.Inspection
	var empty bool
	err := n.planned().Run(func() (err error) {
		if server, err = postgres.Inspect(ctx, n.nodes().Database); err != nil {
			return err
		}
		if empty, err = installation.NeedsNewSeal(ctx, n.nodes().Database); empty || err != nil {
			return err
		}
		_, err = installation.ReadSeals(ctx, n.nodes())
		return err
	})
	if err != nil {
		return &Error{
			fmt.Errorf("checking the nodes' database as user %s: %w", n.service.Account.Name, err),
			"correct the database setting; the first node needs an empty database, and the others need its seal",
		}
	}
	n.warnings = append(n.warnings, server.Warnings...)

	if server.Loopback && n.setting("hsm-address") == "" {
		return &Error{
			errors.New("the database connection is local, so this host's address for other nodes is unknown"),
			"add hsm-address: IP to the --config file",
		}
	}
	if n.existing {
		return n.planMove(ctx, empty)
	}
	if empty { // a node would create a new installation
		return &Error{
			errors.New("the database contains no installation to join"),
			"first run keyward setup --node on the host that has the keys",
		}
	}
	return n.checkMoveCompleted(ctx)
}

func (n *nodeSetup) checkNodeBackups(ctx context.Context) (err error) {
	if err := n.service.Backup.Err; err != nil {
		return err
	}

	if n.passphrase.file = n.service.Backup.Flag("passphrase-file"); n.passphrase.file != "" {
		if n.passphrase.text, err = n.readSecret(n.passphrase.file); err != nil {
			return fmt.Errorf("reading the backup passphrase: %w", err)
		}
	}
	return n.checkBackupDirectory(ctx)
}

func (n *nodeSetup) checkNodePort(ctx context.Context) error {
	holder := n.service
	if n.single.Running {
		holder = n.single
	}
	return n.checkPortOf(ctx, holder)
}

func (n *nodeSetup) confirmNode(ctx context.Context) error {
	n.Progress("", 0)
	if n.brief {
		n.printChanges()
	} else {
		n.printNodePlan()
	}
	n.printWarnings()

	if n.Check {
		return nil
	}
	return n.askToContinue(ctx)
}

func (n *nodeSetup) printNodePlan() {
	if n.moving {
		n.printf("Moving the installation in %s to PostgreSQL. Requests fail until the node has started.\n", n.data)
	} else {
		n.printf("Running a node of the installation in PostgreSQL. Changed settings restart the node.\n")
	}

	for key := range n.settings.config.All() {
		if s := n.effective()[key.Value]; !s.Is(settings.Unsaved) {
			n.row(s.Name, strings.Join(n.Redact(s), " "))
		}
	}
	n.row("backups", n.backupDirectory())
}

func (n *nodeSetup) startNode(ctx context.Context) (string, error) {
	if !n.service.Enabled {
		// The marker keeps keyward.service from creating a second installation on this host.
		if err := n.mark(); err != nil {
			return "", err
		}
		if err := n.disableSingleHost(ctx); err != nil {
			return "", err
		}
	}

	change, err := n.startService(ctx)
	if _, hinted := errors.AsType[*Error](err); err != nil && !hinted {
		return "", &Error{err, "fix the cause and repeat the command, or see \"Go back\" in " + nodeGuide}
	}
	return change, err
}

func (n *nodeSetup) disableSingleHost(ctx context.Context) error {
	s := n.single
	if _, err := systemd.Systemctl(ctx, "disable", s.Timer.Name, s.Continuous.Name, s.Events.Name, s.Name); err != nil {
		return err
	}
	_, err := systemd.Systemctl(ctx, "stop", s.Timer.Name, s.Continuous.Name, s.Backup.Name, s.Events.Name, s.Name)
	return err
}

// readOptional returns "" for a missing file.
func readOptional(path string) (string, error) {
	text, err := servicedir.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	return string(text), err
}
