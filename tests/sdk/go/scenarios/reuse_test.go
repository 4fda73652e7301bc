package scenarios

import (
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/microsoft/durabletask-go/api"
	"github.com/microsoft/durabletask-go/task"

	"longhaul.dev/tests/sdk/go/support"
)

const reused = api.InstanceID("reused")

// usual lists the statuses that the SDK's own tests put into a policy.
var usual = []api.OrchestrationStatus{api.RUNTIME_STATUS_RUNNING, api.RUNTIME_STATUS_COMPLETED, api.RUNTIME_STATUS_PENDING}

// echoes is an orchestrator that answers its input, "hold" not before an event.
func echoes(ctx *task.OrchestrationContext) (any, error) {
	var text string
	if err := ctx.GetInput(&text); err != nil {
		return nil, err
	}
	if text == "hold" {
		return text, ctx.WaitForSingleEvent("word", -1).Await(nil)
	}
	return text, nil
}

// again starts the reused id once more under the SDK's form of a policy.
func again(hub *support.Hub, action api.CreateOrchestrationAction, statuses ...api.OrchestrationStatus) error {
	_, err := hub.Client.ScheduleNewOrchestration(hub.Within(), "echo", api.WithInstanceID(reused),
		api.WithInput("new"), api.WithOrchestrationIdReusePolicy(&api.OrchestrationIdReusePolicy{
			Action: action, OperationStatus: statuses,
		}))
	return err
}

// held is a hub on which the reused id is running.
func held(t *testing.T) *support.Hub {
	hub := support.NewHub(t)
	hub.Worker(support.Tasks{Orchestrators: orchestrators{"echo": echoes}})
	hub.Start("echo", api.WithInstanceID(reused), api.WithInput("hold"))
	hub.Reaches(reused, api.RUNTIME_STATUS_RUNNING)
	return hub
}

// over is a hub on which the reused id has completed.
func over(t *testing.T) *support.Hub {
	hub := support.NewHub(t)
	hub.Worker(support.Tasks{Orchestrators: orchestrators{"echo": echoes}})
	hub.JSON("first output", hub.Run("echo", api.WithInstanceID(reused), api.WithInput("old")), "old")
	return hub
}

func TestWithoutAPolicyARunningIDIsTaken(t *testing.T) {
	hub := held(t)
	_, err := hub.Client.ScheduleNewOrchestration(hub.Within(), "echo", api.WithInstanceID(reused))
	hub.Refused("a second start", err, codes.AlreadyExists)
	hub.Mentions(err, api.ErrDuplicateInstance.Error())
}

func TestWithoutAPolicyACompletedIDIsFree(t *testing.T) {
	hub := over(t)
	hub.JSON("second output", hub.Run("echo", api.WithInstanceID(reused), api.WithInput("new")), "new")
}

func TestErrorPolicyRefusesEveryID(t *testing.T) {
	for name, arrange := range map[string]func(*testing.T) *support.Hub{"running": held, "completed": over} {
		t.Run(name, func(t *testing.T) {
			hub := arrange(t)
			hub.Refused("a second start", again(hub, api.REUSE_ID_ACTION_ERROR), codes.AlreadyExists)
			hub.Refused("a start that lists the status", again(hub, api.REUSE_ID_ACTION_ERROR, usual...), codes.AlreadyExists)
		})
	}
}

func TestPolicyThatDoesNotNameTheStatusRefuses(t *testing.T) {
	hub := over(t)
	hub.Refused("a second start",
		again(hub, api.REUSE_ID_ACTION_TERMINATE, api.RUNTIME_STATUS_FAILED), codes.AlreadyExists)
	hub.Refused("a start that ignores other statuses",
		again(hub, api.REUSE_ID_ACTION_IGNORE, api.RUNTIME_STATUS_FAILED), codes.AlreadyExists)
	hub.JSON("output", hub.State(reused).SerializedOutput, "old")
}

func TestTerminatePolicyReplacesAnInstance(t *testing.T) {
	for name, arrange := range map[string]func(*testing.T) *support.Hub{"running": held, "completed": over} {
		t.Run(name, func(t *testing.T) {
			hub := arrange(t)
			hub.Must(again(hub, api.REUSE_ID_ACTION_TERMINATE, usual...))
			hub.JSON("output", hub.Completed(reused), "new")
		})
	}
}

func TestIgnorePolicySucceedsAndKeepsARunningInstance(t *testing.T) {
	hub := held(t)
	hub.Must(again(hub, api.REUSE_ID_ACTION_IGNORE, usual...))
	hub.Raise(reused, "word", "")
	hub.JSON("output", hub.Completed(reused), "hold")
}

func TestIgnorePolicySucceedsAndKeepsACompletedInstance(t *testing.T) {
	hub := over(t)
	hub.Must(again(hub, api.REUSE_ID_ACTION_IGNORE, usual...))
	hub.JSON("output", hub.Completed(reused), "old")
}
