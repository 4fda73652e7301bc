package scenarios

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/microsoft/durabletask-go/api"
	"github.com/microsoft/durabletask-go/task"

	"longhaul.dev/tests/sdk/go/support"
)

// bank is an application that records the activities that have succeeded. This SDK cannot rewind, so its scenarios use
// the command line.
type bank struct {
	*support.Hub
	t       *testing.T
	mutex   sync.Mutex
	effects []string
}

// newBank starts a worker on which the payment with the number failsOnce fails at its first attempt.
func newBank(t *testing.T, failsOnce int) *bank {
	b := &bank{Hub: support.NewHub(t), t: t}
	b.Worker(support.Tasks{
		Orchestrators: orchestrators{"payroll": bankPayroll, "approval": bankApproval},
		Activities: activities{
			"pay": func(ctx task.ActivityContext) (any, error) {
				var call int
				err := ctx.GetInput(&call)
				b.mutex.Lock()
				defer b.mutex.Unlock()
				if call == failsOnce {
					failsOnce = 0
					return nil, errors.New("the bank is closed")
				}
				b.effects = append(b.effects, fmt.Sprint("pay ", call))
				return nil, err
			},
			"alert": func(task.ActivityContext) (any, error) {
				b.mutex.Lock()
				defer b.mutex.Unlock()
				b.effects = append(b.effects, "alert")
				return nil, nil
			},
		},
	})
	return b
}

func bankPayroll(ctx *task.OrchestrationContext) (any, error) {
	for call := 1; call <= 4; call++ {
		if err := ctx.CallActivity("pay", task.WithActivityInput(call)).Await(nil); err != nil {
			return nil, errors.Join(err, ctx.CallActivity("alert").Await(nil))
		}
	}
	return nil, nil
}

func bankApproval(ctx *task.OrchestrationContext) (any, error) {
	err := ctx.CallActivity("pay", task.WithActivityInput(1)).Await(nil)
	ctx.SetCustomStatus("waiting")
	return nil, errors.Join(err,
		ctx.WaitForSingleEvent("approval", -1).Await(nil),
		ctx.CallActivity("pay", task.WithActivityInput(2)).Await(nil))
}

// run runs a command, and returns its output on one line.
func (b *bank) run(command string) string {
	b.t.Helper()
	return strings.Join(strings.Fields(b.Server.Run(b.t, strings.Fields(command)...)), " ")
}

func (b *bank) completesWith(id api.InstanceID, effects string) {
	b.t.Helper()
	b.Completed(id)
	b.mutex.Lock()
	defer b.mutex.Unlock()
	b.Equal("effects", strings.Join(b.effects, ", "), effects)
}

func TestACompletedInstanceRunsAgainFromTheThirdCallOfALoop(t *testing.T) {
	b := newBank(t, 0)
	id := b.Start("payroll", api.WithInstanceID("march"))
	b.Completed(id)
	b.run("instance rewind march --reopen --from pay --call 3")
	b.completesWith(id, "pay 1, pay 2, pay 3, pay 4, pay 3, pay 4")
}

func TestATerminatedInstanceContinuesWhereItStopped(t *testing.T) {
	b := newBank(t, 0)
	id := b.Start("approval", api.WithInstanceID("bonus"))
	b.Eventually("the wait for the approval", func() bool { return b.State(id).SerializedCustomStatus == "waiting" })
	b.Terminate(id)
	b.Reaches(id, api.RUNTIME_STATUS_TERMINATED)
	b.run("instance rewind bonus --reopen")
	b.Raise(id, "approval", true)
	b.completesWith(id, "pay 1, pay 2")
}

func TestTheAdviceRepairsAnInstanceThatReturnedAnErrorAfterAnAlert(t *testing.T) {
	b := newBank(t, 3)
	id := b.Start("payroll", api.WithInstanceID("march"))
	b.Failure(id)
	why := b.run("instance why march")
	var commands []string
	for _, match := range regexp.MustCompile("`longhaul ([^`]+)`").FindAllStringSubmatch(why, -1) {
		commands = append(commands, match[1])
	}
	// A plain rewind would run nothing, so it is not among the choices.
	b.Equal("commands in "+why, strings.Join(commands, "; "),
		"instance rewind march --from pay --call 3 --hub default; instance rewind march --from pay --hub default")
	b.run(commands[0])
	b.completesWith(id, "pay 1, pay 2, alert, pay 3, pay 4")
}
