package scenarios

import (
	"sync"
	"testing"

	"github.com/microsoft/durabletask-go/api"
	"github.com/microsoft/durabletask-go/task"

	"longhaul.dev/tests/sdk/go/support"
)

// gate holds the first function that passes it, until it is opened.
type gate struct {
	first           sync.Once
	reached, opened chan struct{}
	open            func()
}

func newGate(t *testing.T) *gate {
	g := &gate{reached: make(chan struct{}), opened: make(chan struct{})}
	g.open = sync.OnceFunc(func() { close(g.opened) })
	t.Cleanup(g.open)
	return g
}

func (g *gate) pass() {
	isFirst := false
	g.first.Do(func() { isFirst = true })
	if isFirst {
		close(g.reached)
		<-g.opened
	}
}

// overtake gives the id of Ann's order to Bob's while the worker holds an item of hers. That item is answered by the given call while
// the worker holds the same item of his. It returns the output of Bob's order.
func overtake(hub *support.Hub, worker *support.Worker, gates map[string]*gate, rpc string) string {
	id := hub.Start("order", api.WithInput("Ann"))
	support.Received(hub, "the item of Ann", gates["Ann"].reached)
	hub.Terminate(id)
	hub.Reaches(id, api.RUNTIME_STATUS_TERMINATED)
	hub.Start("order", api.WithInstanceID(id), api.WithInput("Bob"))
	support.Received(hub, "the item of Bob", gates["Bob"].reached)
	gates["Ann"].open()
	hub.Eventually("the late answer", func() bool { return len(worker.Calls.Of(rpc)) > 0 })
	gates["Bob"].open()
	return hub.Completed(id)
}

func TestALateAnswerDoesNotCountForTheTurnOfALaterInstance(t *testing.T) {
	hub := support.NewHub(t)
	gates := map[string]*gate{"Ann": newGate(t), "Bob": newGate(t)}
	worker := hub.Worker(support.Tasks{Orchestrators: orchestrators{
		"order": func(ctx *task.OrchestrationContext) (any, error) {
			var customer string
			if err := ctx.GetInput(&customer); err != nil {
				return nil, err
			}
			gates[customer].pass()
			return "shipped to " + customer, nil
		},
	}})
	hub.JSON("output", overtake(hub, worker, gates, "CompleteOrchestratorTask"), "shipped to Bob")
}

func TestALateResultDoesNotCountForTheActivityOfALaterInstance(t *testing.T) {
	hub := support.NewHub(t)
	gates := map[string]*gate{"Ann": newGate(t), "Bob": newGate(t)}
	worker := hub.Worker(support.Tasks{
		Orchestrators: orchestrators{"order": func(ctx *task.OrchestrationContext) (any, error) {
			var customer, account string
			if err := ctx.GetInput(&customer); err != nil {
				return nil, err
			}
			err := ctx.CallActivity("look up", task.WithActivityInput(customer)).Await(&account)
			return account, err
		}},
		Activities: activities{"look up": func(ctx task.ActivityContext) (any, error) {
			var customer string
			if err := ctx.GetInput(&customer); err != nil {
				return nil, err
			}
			gates[customer].pass()
			return "account of " + customer, nil
		}},
	})
	hub.JSON("output", overtake(hub, worker, gates, "CompleteActivityTask"), "account of Bob")
}

// The SDK sends a result with the context of its listener, so none arrives after the stop.
func TestActivityOfAWorkerThatStopsAndStaysConnectedGoesToAnotherAtOnce(t *testing.T) {
	hub := support.NewHub(t)
	held := newGate(t)
	tasks := func(result string) support.Tasks {
		return support.Tasks{
			Orchestrators: orchestrators{"caller": func(ctx *task.OrchestrationContext) (any, error) {
				var result string
				err := ctx.CallActivity("work").Await(&result)
				return result, err
			}},
			Activities: activities{"work": func(task.ActivityContext) (any, error) {
				held.pass()
				return result, nil
			}},
		}
	}
	first := hub.Worker(tasks("lost"))
	id := hub.Start("caller")
	support.Received(hub, "the activity", held.reached)
	first.StopListening()
	held.open()
	hub.Worker(tasks("taken over"))
	hub.JSON("output", hub.Completed(id), "taken over")
}
