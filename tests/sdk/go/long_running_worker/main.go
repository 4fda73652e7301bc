// The worker in Go of tests/long-running. team.py there describes its orchestrations, variables and files.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/microsoft/durabletask-go/api"
	"github.com/microsoft/durabletask-go/backend"
	"github.com/microsoft/durabletask-go/client"
	"github.com/microsoft/durabletask-go/task"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

var running atomic.Int32

func drain(ctx context.Context, connection *grpc.ClientConn, running *atomic.Int32) {
	const method = "/durabletask.protos.backend.v1.BackendService/BeginWorkerDrain"
	for idle := 0; idle < 2; time.Sleep(time.Second) {
		_ = connection.Invoke(ctx, method, &emptypb.Empty{}, &emptypb.Empty{})
		if idle++; running.Load() > 0 {
			idle = 0
		}
	}
}

func sleepUnlessCanceled(ctx *task.OrchestrationContext, delay time.Duration) error {
	// The SDK reports the timeout of a wait as ErrTaskCanceled.
	if errors.Is(ctx.WaitForSingleEvent("longhaul.cancel", delay).Await(nil), task.ErrTaskCanceled) {
		return nil
	}
	return errors.New("canceled")
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func file(name string) string { return filepath.Join(os.Getenv("FILES"), name) }

func exists(name string) bool {
	_, err := os.Stat(file(name))
	return err == nil
}

func note(word, key string) {
	journal := must(os.OpenFile(file("journal"), os.O_APPEND|os.O_WRONLY, 0))
	must(fmt.Fprintln(journal, word, key))
	check(journal.Close())
}

func work(ctx task.ActivityContext, hub *client.TaskHubGrpcClient) error {
	running.Add(1)
	defer running.Add(-1)
	var key string
	check(ctx.GetInput(&key))
	note("start", key)
	defer note("end", key)
	instance, _, _ := strings.Cut(key, ".")
	for end := time.Now().Add(must(time.ParseDuration(os.Getenv("GATE_SECONDS") + "s"))); ; time.Sleep(100 * time.Millisecond) {
		if strings.HasSuffix(key, "import") {
			err := hub.RaiseEvent(ctx.Context(), api.InstanceID(instance), "longhaul.heartbeat", api.WithEventPayload("row 7"))
			if status.Code(err) == codes.FailedPrecondition {
				return err
			}
		}
		if !exists(key+".gate") || time.Now().After(end) {
			break
		}
	}
	if exists(key + ".fault") {
		return errors.New("unavailable")
	}
	return nil
}

// run is an execution of an orchestration.
type run struct {
	*task.OrchestrationContext
	id    string
	steps []string
}

func (r run) call(name string) task.Task {
	return r.CallActivity("work", task.WithActivityInput(r.id+"."+name))
}

func (r run) perform(step string, listens bool) error {
	retry := &task.RetryPolicy{MaxAttempts: 3, InitialRetryInterval: time.Hour}
	switch kind, name, _ := strings.Cut(step, ":"); kind {
	case "retry":
		return r.CallActivity("work", task.WithActivityInput(r.id+"."+name), task.WithActivityRetryPolicy(retry)).Await(nil)
	case "fan":
		first, second := r.call(name+"-1"), r.call(name+"-2")
		return errors.Join(first.Await(nil), second.Await(nil))
	case "child":
		plan := task.WithSubOrchestratorInput(r.id + " act:train act:taxi")
		return r.CallSubOrchestrator("saga", plan, task.WithSubOrchestrationRetryPolicy(retry)).Await(nil)
	case "timer":
		if listens {
			return sleepUnlessCanceled(r.OrchestrationContext, time.Hour)
		}
		return r.CreateTimer(time.Hour).Await(nil)
	case "event":
		return r.WaitForSingleEvent(name, -1).Await(nil)
	default:
		return r.call(name).Await(nil)
	}
}

func (r run) saga(listens bool) error {
	for index, step := range r.steps {
		if err := r.perform(step, listens); err != nil {
			for _, attempted := range slices.Backward(r.steps[:index+1]) {
				_, name, _ := strings.Cut(attempted, ":")
				if failure := r.call("undo-" + name).Await(nil); failure != nil {
					return failure
				}
			}
			return err
		}
	}
	return nil
}

// The SDK ends each turn with a panic, so a deferred call would run too early.
func (r run) tidy() (err error) {
	for _, step := range r.steps {
		if err = r.perform(step, false); err != nil {
			break
		}
	}
	return errors.Join(err, r.call("release").Await(nil))
}

func (r run) careless() error {
	for _, step := range r.steps {
		_ = r.perform(step, false)
	}
	return nil
}

func main() {
	ctx := metadata.AppendToOutgoingContext(context.Background(), "taskhub", os.Getenv("TASKHUB"))
	if id := os.Getenv("WORKER_ID"); id != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "workerid", id)
	}
	address := strings.TrimPrefix(os.Getenv("ENDPOINT"), "http://")
	connection := must(grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials())))
	hub := client.NewTaskHubGrpcClient(connection, backend.DefaultLogger())
	if len(os.Args) > 1 {
		instance := api.InstanceID(os.Args[1])
		check(hub.RaiseEvent(ctx, instance, "longhaul.cancel", api.WithEventPayload("customer withdrew")))
		must(hub.WaitForOrchestrationCompletion(ctx, instance))
		state := must(hub.FetchOrchestrationMetadata(ctx, instance, api.WithFetchPayloads(true)))
		fmt.Println("got", strings.TrimPrefix(state.RuntimeStatus.String(), "ORCHESTRATION_STATUS_"), state.SerializedOutput)
		return
	}

	tasks := task.NewTaskRegistry()
	for name, code := range map[string]func(run) error{
		"saga":     func(r run) error { return r.saga(os.Getenv("LISTENS") != "") },
		"listener": func(r run) error { return r.saga(true) },
		"tidy":     run.tidy,
		"careless": run.careless,
	} {
		check(tasks.AddOrchestratorN(name, func(ctx *task.OrchestrationContext) (any, error) {
			var plan string
			check(ctx.GetInput(&plan))
			words := strings.Fields(plan)
			return nil, code(run{ctx, words[0], words[1:]})
		}))
	}
	check(tasks.AddActivityN("work", func(ctx task.ActivityContext) (any, error) { return nil, work(ctx, hub) }))

	stopping, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	check(hub.StartWorkItemListener(ctx, tasks))
	<-stopping.Done()
	if os.Getenv("SKIPS_DRAIN") == "" {
		drain(ctx, connection, &running)
	}
}
