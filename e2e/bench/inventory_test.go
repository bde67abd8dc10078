//go:build long

package bench

import (
	"bytes"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/google/uuid"

	"keyward/internal/api/audit"
	"keyward/internal/api/operatorclient"
	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/material"
)

// BenchmarkInventory lists 100,000 keys in 50 accounts and two Regions. Each key has an alias, two tags
// and a last use. The server starts with empty caches. The budget is 15 CPU seconds for the server and
// the command together, and 200 MiB for the command.
func BenchmarkInventory(b *testing.B) {
	const accounts, keysPerScope = 50, 1000
	data := dataWithTeams(b, accounts, keysPerScope)

	for _, format := range []string{"table", "csv", "json"} {
		b.Run(format, func(b *testing.B) {
			i := keywardtest.Start(b, keywardtest.Options{Data: data})
			defer i.Stop()
			awaitStartupChecks(b, i)

			list := exec.CommandContext(b.Context(), i.Binary, "admin", "key", "list", "--all")
			if format != "table" {
				list.Args = append(list.Args, "--"+format)
			}
			list.Env = i.Env()
			output := &listWatcher{b: b, command: list}
			list.Stdout = output

			before := keywardtest.CPUTime(b, i.PID())
			must.Do(b, list.Run())
			server := keywardtest.CPUTime(b, i.PID()) - before
			if output.lines < 2*accounts*keysPerScope {
				b.Fatalf("the list has only %d lines", output.lines)
			}

			state := list.ProcessState
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(server.Seconds(), "server-CPU-s")
			b.ReportMetric((state.UserTime() + state.SystemTime()).Seconds(), "command-CPU-s")
			b.ReportMetric(float64(output.peak>>20), "command-MiB")
		})
	}
}

// awaitStartupChecks waits for the work that a server does at startup, and about ten seconds later.
func awaitStartupChecks(b *testing.B, i *keywardtest.Installation) {
	const quietTime = 12 * time.Second

	i.Await("the server to become idle", func() bool {
		before := keywardtest.CPUTime(b, i.PID())
		time.Sleep(quietTime)
		return keywardtest.CPUTime(b, i.PID())-before < quietTime/50
	})
}

// listWatcher reads a command's output. It samples the command's memory, because Rusage.Maxrss would
// include that of this process.
type listWatcher struct {
	b       *testing.B
	command *exec.Cmd
	lines   int
	peak    int64
}

func (w *listWatcher) Write(text []byte) (int, error) {
	before := w.lines
	w.lines += bytes.Count(text, []byte("\n"))

	// The rest of the output does not fit into the pipe, so the command is still running.
	const sampleAt = 98_000
	if before < sampleAt && w.lines >= sampleAt {
		w.peak = keywardtest.ResidentMemory(w.b, w.command.Process.Pid).Peak
	}
	return len(text), nil
}

// dataWithTeams returns the data directory of a stopped installation.
func dataWithTeams(b *testing.B, accounts, keysPerScope int) string {
	ctx := b.Context()
	i := keywardtest.Start(b, keywardtest.Options{Args: []string{"--empty"}})
	tags := []types.Tag{{TagKey: new("team"), TagValue: new("payments")}, {TagKey: new("stage"), TagValue: new("production")}}
	key := must.Get(i.KMS().CreateKey(ctx, &kms.CreateKeyInput{Description: new("Card numbers"), Tags: tags})).KeyMetadata

	var teams []string
	for n := range accounts {
		teams = append(teams, fmt.Sprintf("5555%08d", n))
		in := operator.CreateAccountInput{AccountId: &teams[n]}
		must.Do(b, operatorclient.New(i.Config()).Call(ctx, "CreateAccount", &in, nil))
	}
	i.Stop()

	must.Do(b, changeFolder(b, i.Data, func(opened *installation.Installation) {
		template := must.Get(opened.DB.KMS().Key(ctx, home, *key.KeyId))
		for _, team := range teams {
			template.Policy = strings.ReplaceAll(template.Policy, template.Scope.Account, team)
			template.Scope.Account = team

			for _, template.Scope.Region = range []string{"us-east-1", "eu-west-1"} {
				storeUsedKeys(b, opened, template, 0, keysPerScope)
			}
		}
	}))
	return i.Data
}

// storeUsedKeys numbers the aliases from first.
func storeUsedKeys(b *testing.B, i *installation.Installation, template *keys.Key, first, count int) {
	use := i.Event("Encrypt")
	generator := material.NewDefaultStore(i.Root)

	must.Do(b, i.DB.KMS().Change(b.Context(), nil, func(tx keys.Tx) error {
		for n := range count {
			k := *template
			k.ID = uuid.NewString()
			k.Material = must.Get(generator.Generate(b.Context(), &k))
			must.Do(b, tx.InsertKey(&k))

			alias := keys.Alias{Scope: k.Scope, Name: fmt.Sprint("alias/payments/", first+n), KeyID: k.ID, Created: k.Created}
			must.Do(b, tx.InsertAlias(&alias))
			use.Used = append(use.Used, audit.Use{Scope: k.Scope, KeyID: k.ID})
		}
		return nil
	}))
	must.Do(b, i.DB.Record(b.Context(), use))
}
