//go:build !linux

package main

import (
	"errors"
	"time"
)

func cpuTime(int) (time.Duration, error) { return 0, errors.New("reading CPU time requires Linux") }

func usePreciseSleep() {}

func preciseSleep(d time.Duration) { time.Sleep(d) }
