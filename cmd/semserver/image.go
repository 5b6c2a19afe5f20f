package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/semserver/semserver/cluster"
)

// imageDataDir is the SEMSERVER_DATA_DIR of the container image.
const imageDataDir = "/data"

// isImageDefault reports whether a NAME=value is one that the Dockerfile sets. The user has not chosen it, so unlike other
// variables, it yields to the configuration file.
func isImageDefault(variable string, env []string) bool {
	has := func(name string) bool {
		return slices.ContainsFunc(env, func(v string) bool { return strings.HasPrefix(v, envPrefix+name+"=") })
	}

	switch strings.TrimPrefix(variable, envPrefix) {
	case "DATA_DIR=" + imageDataDir:
		return true
	case "LISTEN=0.0.0.0:7360", "HTTP=0.0.0.0:7362":
		return has("DATA_DIR") && has("LISTEN") && has("HTTP") // outside the image, these are a common choice
	default:
		return false
	}
}

// checkAbandonedData keeps a node from starting empty in the directory that its file names, while its data is in the default
// one. It would grant permits that are still held.
func (c *config) checkAbandonedData(defaultDir string) error {
	if !cluster.HasData(defaultDir) || cluster.HasData(c.cluster.DataDir) {
		return nil
	}
	return fmt.Errorf("%s names %s, which has no data, but %s has that of a node; move it there, or remove the setting",
		c.sourceOf("data-dir"), c.cluster.DataDir, defaultDir)
}
