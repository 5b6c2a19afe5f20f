package main

import (
	"io"
	"log/slog"

	"github.com/semserver/semserver/cmd/semserver/internal/eventlog"
)

// parseLevel returns the level for a valid value of --log-level.
func parseLevel(name string) slog.Level {
	levels := map[string]slog.Level{
		"debug": slog.LevelDebug,
		"grant": eventlog.LevelGrant,
		"info":  slog.LevelInfo,
		"warn":  slog.LevelWarn,
		"error": slog.LevelError,
	}
	return levels[name]
}

func (c *config) newLogger(w io.Writer) *slog.Logger {
	c.level.Set(parseLevel(c.logLevel))
	options := &slog.HandlerOptions{Level: c.level, ReplaceAttr: nameGrantLevel}

	if c.logFormat == "json" {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}

// nameGrantLevel prints eventlog.LevelGrant by its name. slog would print it as an offset from DEBUG.
func nameGrantLevel(_ []string, a slog.Attr) slog.Attr {
	if a.Key == slog.LevelKey && a.Value.Any() == eventlog.LevelGrant {
		return slog.String(a.Key, "GRANT")
	}
	return a
}
