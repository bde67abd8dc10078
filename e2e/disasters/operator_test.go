//go:build long

package disasters

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/base/delay"
	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest/sitetest"
)

// until repeats try until it succeeds. Unlike Await, it reports the last error.
func (r *run) until(what string, try func() error) {
	r.Helper()
	deadline := time.Now().Add(*patience)
	for err := try(); err != nil; err = try() {
		if time.Now().After(deadline) || !delay.Sleep(r.Context(), 500*time.Millisecond) {
			report, _ := r.paste("keyward doctor") // its status is that of the key store
			r.Fatalf("waited in vain for %s: %v\n%s", what, err, report)
		}
	}
}

// withinAMinute waits for a claim of keyward. The day goes on without it, to show what happens to the keys.
func (r *run) withinAMinute(claimed func() bool) bool {
	for deadline := time.Now().Add(time.Minute); !claimed(); {
		if time.Now().After(deadline) || !delay.Sleep(r.Context(), 200*time.Millisecond) {
			return false
		}
	}
	return true
}

// paste runs commands in the operator's shell, which has no login to the HSMs.
func (r *run) paste(commands ...string) (string, error) {
	password, err := os.ReadFile(filepath.Join(r.Dir, "payments", "admin-password"))
	r.Must(err)
	return r.Nodes[0].Paste(r.Dir, strings.TrimSpace(string(password)), append([]string{"export HOME=$PWD"}, commands...)...)
}

// follow runs commands that keyward has printed, and keeps their output.
func (r *run) follow(commands ...string) (string, error) {
	out, err := r.paste(commands...)
	r.Logf("$ %s\n%s", strings.Join(commands, "\n$ "), out)
	r.printed.WriteString(out)
	if err == nil {
		r.excuse()
		r.proveRestored(strings.Join(commands, "\n"), out)
	}
	return out, err
}

// examine returns the doctor's diagnosis. No day may bring kmsuser near a lock-out.
func (r *run) examine() (diagnosis.KeyStore, error) {
	out, _ := r.paste("keyward doctor --json --key-store " + r.Store) // its status is that of the key store
	var report diagnosis.Report
	if json.Unmarshal([]byte(out), &report) != nil || len(report.KeyStores) != 1 {
		return diagnosis.KeyStore{}, fmt.Errorf("the doctor printed %q", out)
	}
	for _, f := range report.KeyStores[0].Findings {
		if strings.Contains(f.Id, "lock") {
			r.Fatal(f.Sentence)
		}
	}
	return report.KeyStores[0], nil
}

// repair brings the installation back to three active HSMs with all keys of the model.
func (r *run) repair() {
	r.restoreKeys()
	r.addHsms()
}

// turnGreen follows the doctor until nothing is red. As the doctor advises, it schedules the deletion of KMS keys that are lost.
func (r *run) turnGreen() {
	for _, id := range r.givenUp {
		if _, back := r.keys[id]; !back {
			_, _ = r.Nodes[0].KMS().ScheduleKeyDeletion(r.Context(), &kms.ScheduleKeyDeletionInput{KeyId: &id}) // it may be scheduled or unknown
		}
	}
	r.until("all to be green", func() error {
		trouble := r.red()
		if trouble == nil {
			return nil
		}
		r.awaitHsms() // the doctor would replace one that is about to return
		if strings.Contains(trouble.Error(), `"KeyMaterialLost"`) {
			r.backUp() // by its runbook, the alert resolves with the next backup after the repair
		}

		k, err := r.examine()
		_, undeleted := r.deleteSurplusHsm(k)
		return errors.Join(trouble, err, undeleted, r.followSteps(k.Repair), r.forgetReplaced(trouble.Error()))
	})
}

var machineAway = regexp.MustCompile(`"MachineAway".*? id="(\w+)"`)

// forgetReplaced follows the runbook of the alert MachineAway for machines that do not run.
func (r *run) forgetReplaced(alerts string) (err error) {
	for _, m := range machineAway.FindAllStringSubmatch(alerts, -1) {
		if err == nil && !slices.ContainsFunc(r.Nodes, func(n *sitetest.Node) bool { return r.machineID(n) == m[1] }) {
			_, err = r.follow("keyward admin remove-hsm-host " + m[1])
		}
	}
	return err
}

func (r *run) machineID(n *sitetest.Node) string {
	id, err := os.ReadFile(filepath.Join(n.Directory, "host"))
	r.Must(err)
	return strings.TrimSpace(string(id))
}

// restoreKeys follows the doctor until all keys of the model work.
func (r *run) restoreKeys() {
	r.until("the keys to work", func() error {
		r.awaitHsms()
		r.excuse()
		failed := r.check()
		if failed != nil {
			return errors.Join(failed, r.followDoctor())
		}
		return nil
	})
	r.keys.change(func(_ string, k *key) { k.onDisks = true })
}

// followDoctor pastes the steps that bring keys back.
func (r *run) followDoctor() error {
	k, err := r.examine()
	if !slices.ContainsFunc(k.Findings, func(f diagnosis.Finding) bool { return f.Severity == diagnosis.SeverityBroken }) {
		return err
	}
	return r.followSteps(k.Repair)
}

// followSteps pastes the commands of steps that delete nothing.
func (r *run) followSteps(steps []diagnosis.Step) (err error) {
	var commands []string
	for _, s := range steps {
		if s.Command != "" && !s.Deletes {
			commands = append(commands, s.Command)
		}
	}
	if len(commands) > 0 {
		_, err = r.follow(commands...)
	}
	return err
}

// awaitHsms waits until all HSMs are active. They return by themselves, unless the doctor says to forget machines.
func (r *run) awaitHsms() {
	r.until("the HSMs", func() error {
		if listed, _ := r.paste("keyward admin hsm-hosts"); strings.Count(listed, " ready ") != len(r.Nodes) {
			return fmt.Errorf("the machines are\n%s", listed)
		}
		if c := r.Cluster(); c.State == hsmtypes.ClusterStateActive && r.Active() == len(c.Hsms) {
			if len(c.Hsms) == 0 {
				return nil
			}
			_, err := r.paste("keyward cloudhsm-cli user list") // the API needs some seconds to notice a loss
			return err
		}
		return errors.Join(errors.New("not all are active"), r.forgetMachines())
	})
}

// forgetMachines runs the doctor's commands that forget machines. It accepts a loss when a refusal says how.
func (r *run) forgetMachines() error {
	k, err := r.examine()
	for _, s := range k.Repair {
		for command := range strings.Lines(s.Command) {
			if err != nil || !strings.HasPrefix(command, "keyward admin remove-hsm-host ") {
				break
			}
			var out string
			if out, err = r.follow(command); err != nil && strings.Contains(out, "--accept-loss") {
				_, err = r.follow(strings.TrimSpace(command) + " --accept-loss")
			}
		}
	}
	return err
}

// addHsms gives each machine an HSM. After a restore, the doctor creates only the two that a key store needs.
func (r *run) addHsms() {
	r.until("three active HSMs", func() error {
		c := r.Cluster()
		for _, n := range r.Nodes {
			zone := "us-east-1" + r.zones[n]
			if !slices.ContainsFunc(c.Hsms, func(h hsmtypes.Hsm) bool { return aws.ToString(h.AvailabilityZone) == zone }) {
				_, err := n.CloudHSM().CreateHsm(r.Context(), &cloudhsmv2.CreateHsmInput{ClusterId: c.ClusterId, AvailabilityZone: &zone})
				return errors.Join(errors.New("no HSM is in "+zone), err)
			}
		}
		if active := r.Active(); active != len(r.Nodes) {
			return fmt.Errorf("%d are active", active)
		}
		return nil
	})
}
