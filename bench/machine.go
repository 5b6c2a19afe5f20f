package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"

	"github.com/semserver/semserver/bench/report"
)

// describeRun returns the fields that all measurements of this run share.
func describeRun(args []string) report.Measurement {
	command := "make bench"
	if len(args) > 0 {
		command += " ARGS='" + strings.Join(args, " ") + "'"
	}
	return report.Measurement{Commit: describeCommit(), Command: command, Machine: describeMachine()}
}

// describeCommit returns the current commit. It adds a plus sign if files other than results and documents differ.
func describeCommit() string {
	commit, err := exec.Command("git", "rev-parse", "--short=8", "HEAD").Output()
	if err != nil {
		return "unknown"
	}
	diff := exec.Command("git", "diff", "--quiet", "HEAD", "--", ".", ":!docs", ":!"+publishedReadme, ":!"+publishedResults)
	if diff.Run() != nil {
		return strings.TrimSpace(string(commit)) + "+"
	}
	return strings.TrimSpace(string(commit))
}

func describeMachine() string {
	text := fmt.Sprintf("%s/%s, %d cores", runtime.GOOS, runtime.GOARCH, runtime.NumCPU())
	if model := findInFile("/proc/cpuinfo", `model name\s*: (.*)`); model != "" {
		text += " (" + model + ")"
	}
	if findInFile("/proc/cpuinfo", `\b(hypervisor)\b`) != "" {
		text += " in a virtual machine"
	}
	if kib, err := strconv.Atoi(findInFile("/proc/meminfo", `MemTotal:\s*(\d+)`)); err == nil {
		text += fmt.Sprintf(", %d GiB of memory", kib>>20)
	}
	return text
}

// findInFile returns the first group of the first match, or "" if there is none or the file cannot be read.
func findInFile(path, pattern string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	match := regexp.MustCompile(pattern).FindSubmatch(text)
	if match == nil {
		return ""
	}
	return string(match[1])
}

// warnIfBusy prints a warning if the load average is high.
func (b *bench) warnIfBusy() {
	load, err := strconv.ParseFloat(findInFile("/proc/loadavg", `^(\S+)`), 64)
	if err == nil && load > 0.5 {
		b.progress("the machine is busy (load %.1f); results will be unreliable", load)
	}
}

// usePinnedRedis puts the Redis from tools/install-pinned first on the PATH, if it is installed.
func usePinnedRedis() error {
	program, err := os.Readlink(".cache/bin/redis8")
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return os.Setenv("PATH", filepath.Dir(program)+string(filepath.ListSeparator)+os.Getenv("PATH"))
}
