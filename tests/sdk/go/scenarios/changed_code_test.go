package scenarios

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/microsoft/durabletask-go/task"

	"longhaul.dev/tests/sdk/go/support"
)

// The SDK sends the early result first, and then the failure that it finds in the rest of the history.
func TestCodeThatReturnsBeforeARecordedStepFails(t *testing.T) {
	for _, ending := range []string{"returns", "continues as new"} {
		t.Run(ending, func(t *testing.T) {
			hub := support.NewHub(t)
			var turns atomic.Int32
			hub.Worker(support.Tasks{
				Orchestrators: orchestrators{"changed": func(ctx *task.OrchestrationContext) (any, error) {
					turn := turns.Add(1)
					if turn == 1 {
						return nil, ctx.CallActivity("step").Await(nil)
					}
					if turn == 2 && ending == "continues as new" {
						ctx.ContinueAsNew(nil)
					}
					return "early", nil
				}},
				Activities: activities{"step": func(task.ActivityContext) (any, error) { return nil, nil }},
			})
			message := hub.Failure(hub.Start("changed"))
			hub.Equal("the failure of code that "+ending+" names the mismatch",
				strings.HasPrefix(message, "a previous execution called"), true)
		})
	}
}
