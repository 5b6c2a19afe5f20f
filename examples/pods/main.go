package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
)

const semaphore = "cache-loader"

func main() {
	addr := flag.String("addr", "127.0.0.1:7360", "comma-separated server addresses")
	semctl := flag.String("semctl", "semctl", "path of semctl")
	pods := flag.Int("pods", 121, "number of pods")
	database := flag.String("database", "", "internal: run as a pod that loads from this address")
	pod := flag.String("pod", "", "internal: name of the pod")
	flag.Parse()

	ctx := context.Background()
	var err error
	if *database != "" {
		err = runPod(ctx, *database, *pod)
	} else {
		err = demo(ctx, *semctl, *addr, *pods, os.Stdout)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "pods:", err)
		os.Exit(1)
	}
}

// demo runs the three scenarios.
func demo(ctx context.Context, semctl, addr string, pods int, out io.Writer) error {
	guard := []string{
		semctl, "run", "--addr", addr, "--sem", semaphore, "--capacity", fmt.Sprint(maxLoads),
		"--wait", "5m", "--lease", "3s", "--quiet", "--",
	}
	fmt.Fprintf(out, "%d pods start at once; the database can handle %d concurrent loads\n", pods, maxLoads)
	bare, err := report(ctx, out, "without semctl", &scenario{}, pods)
	if err != nil {
		return err
	}
	guarded, err := report(ctx, out, "with semctl run", &scenario{guard: guard}, pods)
	if err != nil {
		return err
	}
	killed, err := report(ctx, out, "with semctl run, killing a third of the pods while they load", &scenario{guard: guard, crash: true}, pods)
	if err != nil {
		return err
	}
	if bare.failed == 0 || guarded.failed > 0 || killed.failed > 0 || max(guarded.peak, killed.peak) > maxLoads || killed.killed == 0 {
		return errors.New("unexpected result")
	}
	return nil
}

func report(ctx context.Context, out io.Writer, title string, a *scenario, pods int) (outcome, error) {
	fmt.Fprintf(out, "\n%s\n", title)
	o, err := a.run(ctx, pods)
	if err != nil {
		return o, err
	}
	verdict := "the database stayed up"
	if o.peak > maxLoads {
		verdict = "the database crashed"
	}
	fmt.Fprintf(out, "  at most %d loaded at a time: %s\n", o.peak, verdict)
	if o.killed > 0 {
		fmt.Fprintf(out, "  %d were killed and restarted\n", o.killed)
	}
	fmt.Fprintf(out, "  %d pods have their cache, %d failed\n", o.loaded, o.failed)
	return o, nil
}
