// A worker that carries out programs: lists of steps that ../python/suite/scenarios/programs.py hands to workflows.
// ../java has the same steps.
//
//	worker ADDRESS
package main

import (
	"log/slog"
	"os"
	"time"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/log"
	"go.temporal.io/sdk/worker"
)

const (
	taskQueue = "go"
	// Activities hear of their cancellation with a heartbeat.
	heartbeatInterval = 50 * time.Millisecond
)

func main() {
	logger := log.NewStructuredLogger(slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})))
	if err := serve(os.Args[1], logger); err != nil {
		logger.Error("the worker ends", "error", err)
		os.Exit(1)
	}
}

func serve(address string, logger log.Logger) error {
	server, err := client.Dial(client.Options{HostPort: address, Identity: "sdk-suite", Logger: logger})
	if err != nil {
		return err
	}
	defer server.Close()
	programs := worker.New(server, taskQueue, worker.Options{
		MaxHeartbeatThrottleInterval:     heartbeatInterval,
		DefaultHeartbeatThrottleInterval: heartbeatInterval,
		// A busy machine can stall a workflow task for the default of one second.
		DeadlockDetectionTimeout: time.Minute,
	})
	own := &activities{server: server, logger: logger}
	programs.RegisterWorkflow(workflows{own}.Program)
	programs.RegisterActivity(own)
	return programs.Run(worker.InterruptCh())
}
