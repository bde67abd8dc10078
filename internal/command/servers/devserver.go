package servers

import (
	"context"
	"errors"
	"sync"

	"keyward/internal/command/cli"
	"keyward/internal/installation"
	"keyward/internal/seed"
	"keyward/internal/server"
)

// devServer is the server of `keyward dev`.
type devServer struct {
	config server.Config
	key    seed.AccessKey // for clients
}

// serve runs the server in dir until ctx ends. It calls ready once the seed file is applied.
func (d *devServer) serve(
	ctx context.Context, dir string, ready func(server.Endpoint, installation.Environment),
) error {
	config := d.config
	config.Data = dir

	err := server.Run(ctx, config, func(at server.Endpoint) {
		ready(at, installation.Environment{
			Endpoint:      at.URL,
			CABundle:      at.CABundle,
			AccessKeyID:   d.key.ID,
			SecretKey:     d.key.Secret,
			Region:        config.Region,
			Data:          dir, // or commands might select another installation
			WithoutPKCS11: config.Empty && len(config.ParsedSeed.KeyStores) == 0,
		})
	})
	return cli.AddHint(err, listenHint(err, config.Listen))
}

// serveDuring runs the server until work returns. ctx can only interrupt the startup, because work
// may need the server to clean up after a signal. The context of work ends if the server fails.
func (d *devServer) serveDuring(
	ctx context.Context, dir string, work func(context.Context, installation.Environment),
) error {
	serving, stop := context.WithCancel(context.WithoutCancel(ctx))
	detach := context.AfterFunc(ctx, stop)

	var worker sync.WaitGroup
	started := false
	err := d.serve(serving, dir, func(_ server.Endpoint, client installation.Environment) {
		if started = detach(); started {
			worker.Go(func() {
				defer stop()
				work(serving, client)
			})
		}
	})
	stop()
	worker.Wait()

	if !started && ctx.Err() != nil {
		return errors.New("interrupted before the command was started")
	}
	return err
}
