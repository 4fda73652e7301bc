package scenarios

import (
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/microsoft/durabletask-go/api"
	"github.com/microsoft/durabletask-go/task"

	"longhaul.dev/tests/sdk/go/support"
)

func TestTaskQueueLimitsTheConcurrencyOfAllWorkers(t *testing.T) {
	const limit, calls = 3, 12
	hub := support.NewHub(t)
	hub.Server.Run(t, "queue", "set", "payments", "--activities", "charge", "--concurrency", strconv.Itoa(limit))
	var running atomic.Int32
	counts := make(chan int32, 2*calls)
	full := make(chan struct{})
	reportFull := sync.OnceFunc(func() { close(full) })
	defer reportFull()
	tasks := support.Tasks{
		Orchestrators: orchestrators{"order": func(ctx *task.OrchestrationContext) (any, error) {
			var pending [calls]task.Task
			for i := range pending {
				pending[i] = ctx.CallActivity("charge")
			}
			for _, call := range pending {
				if err := call.Await(nil); err != nil {
					return nil, err
				}
			}
			return nil, nil
		}},
		Activities: activities{"charge": func(task.ActivityContext) (any, error) {
			atOnce := running.Add(1)
			defer running.Add(-1)
			counts <- atOnce
			if atOnce == limit {
				reportFull()
			}
			<-full
			// Leaves time for an activity beyond the limit to begin.
			time.Sleep(50 * time.Millisecond)
			return nil, nil
		}},
	}
	hub.Worker(tasks)
	hub.Worker(tasks)

	for _, id := range []api.InstanceID{hub.Start("order"), hub.Start("order")} {
		hub.Completed(id)
	}
	var most int32
	for range 2 * calls {
		most = max(most, support.Received(hub, "an activity", counts))
	}
	hub.Equal("most activities at once", most, int32(limit))
}

// The SDK gives an orchestration only the message of a failure, so the type is read from the history.
func TestTaskQueueTimesOutAnActivityThatIsThenCaughtOrRetried(t *testing.T) {
	hub := support.NewHub(t)
	hub.Server.Run(t, "queue", "set", "payments", "--activities", "charge*", "--timeout", "2s")
	release := make(chan struct{})
	defer close(release)
	hangingOnce := func() task.Activity {
		var attempts atomic.Int32
		return func(task.ActivityContext) (any, error) {
			attempt := attempts.Add(1)
			if attempt == 1 {
				<-release
			}
			return attempt, nil
		}
	}
	hub.Worker(support.Tasks{
		Orchestrators: orchestrators{
			"careful": func(ctx *task.OrchestrationContext) (any, error) {
				if err := ctx.CallActivity("chargeCard").Await(nil); err != nil {
					return err.Error(), nil
				}
				return "no failure", nil
			},
			"persistent": func(ctx *task.OrchestrationContext) (any, error) {
				var attempt int
				err := ctx.CallActivity("chargeAccount", task.WithActivityRetryPolicy(&task.RetryPolicy{
					MaxAttempts: 2, InitialRetryInterval: 10 * time.Millisecond,
				})).Await(&attempt)
				return attempt, err
			},
		},
		Activities: activities{"chargeCard": hangingOnce(), "chargeAccount": hangingOnce()},
	})

	careful, persistent := hub.Start("careful"), hub.Start("persistent")
	hub.JSON("the failure that was caught", hub.Completed(careful),
		"task failed with an error: activity chargeCard has not returned within 2s, the timeout of task queue payments")
	hub.JSON("the attempt that succeeded", hub.Completed(persistent), 2)
	history := hub.Server.Run(t, "instance", "history", string(careful), "--output", "json")
	if !strings.Contains(history, `"Longhaul.ActivityTimeout"`) {
		t.Fatalf("the history lacks the type of the failure: %s", history)
	}
}
