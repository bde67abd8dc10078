// Package servers has the commands that run keyward: dev, up, serve, demo, and the process of one HSM.
package servers
