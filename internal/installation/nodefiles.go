package installation

// The files in a node's --endpoint-dir. That may be a former data directory, so their names differ
// from EnvFile and ServedFile.
const (
	NodeEnvFile    = "node.env"        // an Environment without credentials
	NodeServedFile = "node-served.crt" // the certificate that the node last presented
)

// NodeHostFile has the host's ID in a node's --hsms directory.
const NodeHostFile = "host"
