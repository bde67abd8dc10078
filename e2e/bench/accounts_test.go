//go:build long

package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/google/uuid"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/arn"
	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/material"
)

// BenchmarkDoctorWithManyAccounts compares the default doctor with that of the last release, and --all
// with one run in each account. The installation has 100,000 keys in 50 accounts.
func BenchmarkDoctorWithManyAccounts(b *testing.B) {
	const accounts, keysEach, rounds = 50, 2000, 3
	released, current := keywardtest.LastReleaseBinary(b), keywardtest.Binary(b)
	data, logins := dataWithLogins(b, released, accounts, keysEach)

	var before, after []time.Duration
	for range rounds {
		before = append(before, timeDoctorRuns(b, released, data)...)
		after = append(after, timeDoctorRuns(b, current, data)...)
	}

	i := keywardtest.Start(b, keywardtest.Options{Data: data})
	separateRuns := ""
	for _, login := range logins {
		separateRuns += login + " keyward doctor --json >report\n"
	}

	// It returns the elapsed time, and the CPU time of the server and the commands.
	measure := func(script string) (elapsed, cpu time.Duration) {
		began, server := time.Now(), keywardtest.CPUTime(b, i.PID())
		var user, system float64
		out := i.Shell(b.TempDir(), "TIMEFORMAT='%U %S'; { time {\n"+script+"\n} 2>/dev/null; } 2>&1", "")
		must.Get(fmt.Sscan(out, &user, &system))

		commands := time.Duration((user + system) * float64(time.Second))
		return time.Since(began), keywardtest.CPUTime(b, i.PID()) - server + commands
	}
	separate, separateCPU := measure(separateRuns)
	all, allCPU := measure(fmt.Sprintf("keyward doctor --all --json | jq -e '.scopes | length == %d' >report", accounts))

	b.ReportMetric(0, "ns/op")
	b.ReportMetric(middleTime(after).Seconds(), "default-s")
	b.ReportMetric(middleTime(after).Seconds()/middleTime(before).Seconds(), "default/release")
	b.ReportMetric(all.Seconds(), "all-s")
	b.ReportMetric(all.Seconds()/separate.Seconds(), "all/separate")
	b.ReportMetric(allCPU.Seconds()/separateCPU.Seconds(), "cpu-all/separate")
}

// dataWithLogins returns the data directory of a stopped installation, and the variables that log in to
// each account. The first is the management account, which needs none.
func dataWithLogins(b *testing.B, binary string, accounts, keysEach int) (data string, logins []string) {
	i := keywardtest.Start(b, keywardtest.Options{Binary: binary, Args: []string{"--empty"}})
	logins = []string{""}
	templates := []*string{must.Get(i.KMS().CreateKey(b.Context(), nil)).KeyMetadata.Arn}

	for n := 1; n < accounts; n++ {
		in := operator.CreateAccountInput{AccountId: new(fmt.Sprintf("5555%08d", n))}
		var made operator.CreateAccountOutput
		must.Do(b, operatorclient.New(i.Config()).Call(b.Context(), "CreateAccount", &in, &made))

		id, secret := *made.AccessKey.AccessKeyId, *made.AccessKey.SecretAccessKey
		logins = append(logins, "AWS_ACCESS_KEY_ID="+id+" AWS_SECRET_ACCESS_KEY="+secret)

		team := i.Config()
		team.Credentials = credentials.NewStaticCredentialsProvider(id, secret, "")
		client := kms.NewFromConfig(team)
		key := must.Get(client.CreateKey(b.Context(), nil)).KeyMetadata.Arn
		must.Get(client.Encrypt(b.Context(), &kms.EncryptInput{KeyId: key, Plaintext: []byte("x")}))
		templates = append(templates, key)
	}
	i.Stop()

	must.Do(b, changeFolder(b, i.Data, func(stopped *installation.Installation) {
		for _, template := range templates {
			multiplyKey(b, stopped, must.Get(arn.Parse(*template)), keysEach-1)
		}
	}))
	return i.Data, logins
}

func multiplyKey(b *testing.B, i *installation.Installation, name arn.ARN, count int) {
	template := must.Get(i.DB.KMS().Key(b.Context(), name.Scope(), name.Resource[len(keys.KeyPrefix):]))
	generator := material.NewDefaultStore(i.Root)

	must.Do(b, i.DB.KMS().Change(b.Context(), nil, func(tx keys.Tx) error {
		for range count {
			k := *template
			k.ID = uuid.NewString()
			k.Material = must.Get(generator.Generate(b.Context(), &k))
			if err := tx.InsertKey(&k); err != nil {
				return err
			}
		}
		return nil
	}))
}
