//go:build long

package bench

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"

	awskms "github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/google/uuid"

	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/material"
)

// fill copies the only key until there are n keys, each with its own material, and returns the IDs of the copies. It bypasses
// the API to insert many keys per transaction.
func fill(b *testing.B, store keys.Store, material *material.DefaultStore, like string, n int) []string {
	b.Helper()
	template, err := store.Key(b.Context(), home, like)
	if err != nil {
		b.Fatal(err)
	}
	const atOnce = 1000 // a node limits the time of a transaction
	ids := make([]string, 0, n-1)
	for len(ids) < n-1 {
		err := store.Change(b.Context(), nil, func(tx keys.Tx) error {
			for range min(atOnce, n-1-len(ids)) {
				k := *template
				k.ID = uuid.NewString()
				if k.Material, err = material.Generate(b.Context(), &k); err != nil {
					return err
				}
				if err := tx.InsertKey(&k); err != nil {
					return err
				}
				ids = append(ids, k.ID)
			}
			return nil
		})
		if err != nil {
			b.Fatal(err)
		}
	}
	return ids
}

// BenchmarkManyKeys compares the CPU time of operations with a million keys and with a thousand, without HTTP and audit. Calls
// use the same key ("one", at most 1.2 times the CPU time) or random keys ("any"), of which the caches hold 100,000.
func BenchmarkManyKeys(b *testing.B) {
	took := map[string]float64{}
	for _, n := range []int{1000, 1_000_000} {
		s := newStack(b, false)
		ids := fill(b, s.store, s.material, s.key, n)
		one := func() *string { return &s.key }
		anyKey := func() *string { return &ids[rand.IntN(len(ids))] } // not for secrets
		for _, c := range []struct {
			name string
			run  func(*testing.B)
		}{
			{"DescribeKey/one", func(b *testing.B) {
				invoke[awskms.DescribeKeyOutput](b, s, "DescribeKey", &awskms.DescribeKeyInput{KeyId: one()})
			}},
			{"Encrypt/one", func(b *testing.B) {
				invoke[awskms.EncryptOutput](b, s, "Encrypt", &awskms.EncryptInput{KeyId: one(), Plaintext: make([]byte, 64)})
			}},
			{"DescribeKey/any", func(b *testing.B) {
				invoke[awskms.DescribeKeyOutput](b, s, "DescribeKey", &awskms.DescribeKeyInput{KeyId: anyKey()})
			}},
			{"Encrypt/any", func(b *testing.B) {
				invoke[awskms.EncryptOutput](b, s, "Encrypt", &awskms.EncryptInput{KeyId: anyKey(), Plaintext: make([]byte, 64)})
			}},
		} {
			b.Run(fmt.Sprintf("%s/keys=%d", c.name, n), func(b *testing.B) {
				b.ReportAllocs()
				calls, began := 0, ownCPUTime(b)
				for b.Loop() {
					c.run(b)
					calls++
				}
				cpu := float64((ownCPUTime(b) - began).Nanoseconds()) / 1000 / float64(calls)
				b.ReportMetric(cpu, "cpu-µs/op")
				if few, ok := took[c.name]; ok && n > 1000 {
					b.ReportMetric(cpu/few, "ratio")
				} else {
					took[c.name] = cpu
				}
			})
		}
	}
}

// BenchmarkStart measures the time until an installation with 100,000 keys is ready. The target is two seconds.
func BenchmarkStart(b *testing.B) {
	i := keywardtest.Start(b, keywardtest.Options{Args: []string{"--empty"}})
	key := createKey(b, i, false)
	i.Stop()
	if _, err := fillFolder(b, i.Data, key, 100_000); err != nil {
		b.Fatal(err)
	}
	var waited time.Duration
	starts := 0
	for b.Loop() {
		began := time.Now()
		i.Up()
		waited += time.Since(began)
		starts++
		b.StopTimer()
		i.Stop()
		b.StartTimer()
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(waited.Seconds()/float64(starts), "s/start")
	b.ReportMetric(2, "budget")
}

// fillFolder is fill for the database of a stopped installation.
func fillFolder(b *testing.B, dir, key string, n int) (ids []string, err error) {
	err = changeFolder(b, dir, func(i *installation.Installation) {
		ids = fill(b, i.DB.KMS(), material.NewDefaultStore(i.Root), key, n)
	})
	return ids, err
}

// changeFolder opens the database of a stopped installation.
func changeFolder(b *testing.B, dir string, change func(*installation.Installation)) (err error) {
	config := installation.Config{Data: dir, Log: slog.New(slog.DiscardHandler), Progress: func(string, time.Duration) {}}
	i, err := installation.Open(b.Context(), config, installation.Options{Mode: installation.Change})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, i.Close()) }()
	change(i)
	return nil
}
