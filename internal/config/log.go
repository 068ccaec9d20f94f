package config

import (
	"io"

	"github.com/hashicorp/go-hclog"
)

// Logger returns a logger that writes to w with the configured level and format. It first logs the configuration's warnings.
func (l Log) Logger(name string, w io.Writer) hclog.Logger {
	log := hclog.New(&hclog.LoggerOptions{
		Name: name, Level: hclog.LevelFromString(l.Level), JSONFormat: l.Format == "json", Output: w,
		TimeFormat: "2006-01-02T15:04:05.000Z07:00",
	})
	for _, warning := range l.Warnings {
		log.Warn("a configuration value is probably a mistake; correct it", "problem", warning)
	}
	return log
}
