package scenarios

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/microsoft/durabletask-go/task"

	"longhaul.dev/tests/sdk/go/support"
)

// timed returns an orchestrator that appends the whole hours that `body` took by the orchestration's clock to its result.
func timed(body func(ctx *task.OrchestrationContext) (string, error)) task.Orchestrator {
	return func(ctx *task.OrchestrationContext) (any, error) {
		began := ctx.CurrentTimeUtc
		result, err := body(ctx)
		return fmt.Sprintf("%s after %d h", result, int(ctx.CurrentTimeUtc.Sub(began).Hours())), err
	}
}

// skips runs an orchestration on a server that skips time, and logs how long that really took.
func skips(t *testing.T, name, event, expected string) {
	t.Helper()
	hub := support.NewSkippingHub(t)
	var attempts atomic.Int32
	hub.Worker(support.Tasks{
		Orchestrators: orchestrators{
			"sleeper": timed(func(ctx *task.OrchestrationContext) (string, error) {
				return "awake", ctx.CreateTimer(30 * 24 * time.Hour).Await(nil)
			}),
			"approval": timed(func(ctx *task.OrchestrationContext) (string, error) {
				err := ctx.WaitForSingleEvent("approve", 48*time.Hour).Await(nil)
				if errors.Is(err, task.ErrTaskCanceled) {
					return "escalated", nil
				}
				return "approved", err
			}),
			"retrier": timed(func(ctx *task.OrchestrationContext) (string, error) {
				policy := &task.RetryPolicy{MaxAttempts: 4, InitialRetryInterval: time.Hour, BackoffCoefficient: 2}
				return "sent", ctx.CallActivity("flaky", task.WithActivityRetryPolicy(policy)).Await(nil)
			}),
			"poller": timed(func(ctx *task.OrchestrationContext) (string, error) {
				checks := 0
				for end := ctx.CurrentTimeUtc.Add(24 * time.Hour); ctx.CurrentTimeUtc.Before(end); checks++ {
					if err := errors.Join(ctx.CallActivity("check").Await(nil), ctx.CreateTimer(time.Hour).Await(nil)); err != nil {
						return "", err
					}
				}
				return fmt.Sprintf("%d checks", checks), nil
			}),
			"parent": timed(func(ctx *task.OrchestrationContext) (string, error) {
				return "child done", ctx.CallSubOrchestrator("sleeper").Await(nil)
			}),
		},
		Activities: activities{
			"flaky": failing(&attempts, 3),
			"check": func(task.ActivityContext) (any, error) { return false, nil },
		},
	})
	began := time.Now()
	id := hub.Start(name)
	if event != "" {
		_, err := hub.Client.WaitForOrchestrationStart(hub.Within(), id)
		hub.Must(err)
		hub.Raise(id, event, true)
	}
	hub.JSON("output", hub.Completed(id), expected)
	t.Logf("%s: %s", expected, time.Since(began).Round(time.Millisecond))
}

func TestSkippingATimerOf30Days(t *testing.T) { skips(t, "sleeper", "", "awake after 720 h") }

func TestSkippingATimeoutOf48Hours(t *testing.T) { skips(t, "approval", "", "escalated after 48 h") }

func TestSkippingThreeRetries(t *testing.T) { skips(t, "retrier", "", "sent after 7 h") }

func TestSkippingADayOfPolling(t *testing.T) { skips(t, "poller", "", "24 checks after 24 h") }

func TestSkippingASleepingChild(t *testing.T) { skips(t, "parent", "", "child done after 720 h") }

func TestSkippingLetsAnEventBeatItsTimeout(t *testing.T) {
	skips(t, "approval", "approve", "approved after 0 h")
}
