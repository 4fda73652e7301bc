package scenarios

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/microsoft/durabletask-go/api"
	"github.com/microsoft/durabletask-go/task"

	"longhaul.dev/tests/sdk/go/support"
)

// change is a difference between a bad build and the good one. This SDK does not compare the names of steps, and it
// panics on other changed steps, so those have no scenario.
type change int

const (
	earlyReturn change = iota
	errorInReplay
	noOrchestrator
	noActivity
)

const (
	checkoutID  = api.InstanceID("checkout")
	orderResult = "reserve charge address ship receipt"
)

var orderSteps = []string{"reserve", "charge", "ship"}

// shop is an application that records the activities that have run, as "instance name".
type shop struct {
	*support.Hub
	t     *testing.T
	mutex sync.Mutex
	runs  []string
}

func newShop(t *testing.T, onMismatch string) *shop {
	s := &shop{Hub: support.NewHub(t), t: t}
	s.Server.Run(t, "hub", "set", "default", "--on-code-mismatch", onMismatch)
	return s
}

func shopOrder(changes []change) task.Orchestrator {
	return func(ctx *task.OrchestrationContext) (any, error) {
		var reserved, charged, address, shipped, receipt string
		input := task.WithActivityInput(ctx.ID)
		err := ctx.CallActivity("reserve", input).Await(&reserved)
		if slices.Contains(changes, earlyReturn) {
			return reserved, err
		}
		if slices.Contains(changes, errorInReplay) {
			return nil, errors.New("the reservation has no warehouse")
		}
		err = errors.Join(err, ctx.CallActivity("charge", input).Await(&charged))
		ctx.SetCustomStatus("waiting")
		err = errors.Join(err,
			ctx.WaitForSingleEvent("address", -1).Await(&address),
			ctx.CallActivity("ship", input).Await(&shipped),
			ctx.WaitForSingleEvent("receipt", -1).Await(&receipt))
		return strings.Join([]string{reserved, charged, address, shipped, receipt}, " "), err
	}
}

func shopCheckout(ctx *task.OrchestrationContext) (any, error) {
	var result string
	err := ctx.CallSubOrchestrator("order", task.WithSubOrchestrationInstanceID("child")).Await(&result)
	if err != nil {
		err = ctx.CallActivity("refund", task.WithActivityInput(ctx.ID)).Await(&result)
	}
	return result, err
}

// deploy starts a worker with these changes to the good build.
func (s *shop) deploy(changes ...change) *support.Worker {
	tasks := support.Tasks{
		Orchestrators: orchestrators{"checkout": shopCheckout, "order": shopOrder(changes)},
		Activities:    activities{},
	}
	for _, name := range append([]string{"refund"}, orderSteps...) {
		tasks.Activities[name] = func(ctx task.ActivityContext) (any, error) {
			var id string
			err := ctx.GetInput(&id)
			s.mutex.Lock()
			defer s.mutex.Unlock()
			s.runs = append(s.runs, id+" "+name)
			return name, err
		}
	}
	if slices.Contains(changes, noOrchestrator) {
		delete(tasks.Orchestrators, "order")
	}
	if slices.Contains(changes, noActivity) {
		delete(tasks.Activities, "ship")
	}
	return s.Worker(tasks)
}

// openOrders runs orders on the good build until they wait for their first event, and stops that build. The first one
// is a child.
func (s *shop) openOrders(count int) []api.InstanceID {
	good := s.deploy()
	s.Start("checkout", api.WithInstanceID(checkoutID))
	orders := []api.InstanceID{"child"}
	for len(orders) < count {
		orders = append(orders, s.Start("order"))
	}
	for _, id := range orders {
		s.Eventually(string(id)+" waiting", func() bool {
			state := s.State(id)
			return state != nil && state.SerializedCustomStatus == "waiting"
		})
	}
	good.Stop()
	return orders
}

func (s *shop) send(event string, orders []api.InstanceID) {
	for _, id := range orders {
		s.Raise(id, event, event)
	}
}

// areHeld waits until exactly these instances are listed as held.
func (s *shop) areHeld(orders []api.InstanceID) {
	s.t.Helper()
	s.Eventually(fmt.Sprint(orders, " held"), func() bool {
		listed := strings.Fields(s.Server.Run(s.t, "instance", "list", "-q", "attention:held", "-o", "name"))
		isMissing := func(id api.InstanceID) bool { return !slices.Contains(listed, string(id)) }
		return len(listed) == len(orders) && !slices.ContainsFunc(orders, isMissing)
	})
}

// finish requires the result of the good build, and that each step has run once and nothing else has.
func (s *shop) finish(orders []api.InstanceID) {
	s.t.Helper()
	var expected []string
	for _, id := range orders {
		s.JSON("output", s.Completed(id), orderResult)
		for _, step := range orderSteps {
			expected = append(expected, string(id)+" "+step)
		}
	}
	s.JSON("output of the parent", s.Completed(checkoutID), orderResult)
	s.mutex.Lock()
	defer s.mutex.Unlock()
	slices.Sort(expected)
	slices.Sort(s.runs)
	s.Equal("activities", strings.Join(s.runs, ", "), strings.Join(expected, ", "))
}

// failsWith waits until the instance has failed with a message that contains the text.
func (s *shop) failsWith(id api.InstanceID, text string) {
	s.t.Helper()
	s.Mentions(errors.New(s.Failure(id)), text)
}

func rollBack(t *testing.T, changed change, sdkError string) {
	s := newShop(t, "hold")
	// The SDK sends its actions in random order, so several instances are needed to see both orders.
	orders := s.openOrders(6)
	bad := s.deploy(changed)
	s.send("address", orders)
	s.areHeld(orders)
	s.send("receipt", orders)
	for _, id := range orders[:2] {
		why := strings.Join(strings.Fields(s.Server.Run(t, "instance", "why", string(id))), " ")
		if !strings.Contains(strings.ToLower(why), "held") || !strings.Contains(why, sdkError) {
			t.Fatalf("%q does not explain a hold because of %q", why, sdkError)
		}
		s.Equal("status", s.State(id).RuntimeStatus, api.RUNTIME_STATUS_RUNNING)
	}
	bad.Stop()
	s.deploy()
	s.finish(orders)
}

func TestARollbackRepairsAnEarlyReturn(t *testing.T) {
	rollBack(t, earlyReturn, "a previous execution called CallActivity for 'charge'")
}

func TestARollbackRepairsAnErrorInReplay(t *testing.T) {
	rollBack(t, errorInReplay, "a previous execution called CallActivity for 'charge'")
}

func TestARollbackRepairsAMissingOrchestrator(t *testing.T) {
	rollBack(t, noOrchestrator, "orchestrator named 'order' is not registered")
}

func TestARollbackRepairsAMissingActivity(t *testing.T) {
	rollBack(t, noActivity, "no task activity named 'ship' was registered")
}

func TestAGoodBuildFinishesEverythingBesideABadOne(t *testing.T) {
	s := newShop(t, "hold")
	orders := s.openOrders(12)
	s.deploy(earlyReturn, noActivity)
	s.send("address", orders[:1])
	s.areHeld(orders[:1])
	s.deploy()
	s.send("address", orders[1:])
	s.send("receipt", orders)
	s.finish(orders)
}

func TestOrdinaryFailuresAndErrorsThatResembleAMismatchAreNotHeld(t *testing.T) {
	s := newShop(t, "hold")
	s.Worker(support.Tasks{
		Orchestrators: orchestrators{
			"fails": func(ctx *task.OrchestrationContext) (any, error) {
				var message string
				if err := errors.Join(ctx.GetInput(&message), ctx.CallActivity("nothing").Await(nil)); err != nil {
					return nil, err
				}
				return nil, errors.New(message)
			},
			"rethrows": func(ctx *task.OrchestrationContext) (any, error) {
				var message string
				if err := ctx.GetInput(&message); err != nil {
					return nil, err
				}
				return nil, ctx.CallActivity("reject", task.WithActivityInput(message)).Await(nil)
			},
		},
		Activities: activities{
			"nothing": func(task.ActivityContext) (any, error) { return nil, nil },
			"reject": func(ctx task.ActivityContext) (any, error) {
				var message string
				if err := ctx.GetInput(&message); err != nil {
					return nil, err
				}
				return nil, errors.New(message)
			},
		},
	})
	messages := []string{
		"out of stock",
		"orchestrator named 'other' is not registered",
		"no task activity named 'reject' was registered",
	}
	for _, message := range messages {
		s.failsWith(s.Start("fails", api.WithInput(message)), message)
	}
	// The SDK's own errors have the same type as these, and as the error that the orchestrator passes on.
	messages = append(messages,
		"orchestrator named 'rethrows' is not registered",
		"a previous execution called CallActivity for 'reject' and sequence number 0")
	for _, message := range messages {
		s.failsWith(s.Start("rethrows", api.WithInput(message)), message)
	}
}

// The SDK sends both the result of the early return and its own failure, in random order.
func TestWithoutHoldingAFailedTurnDoesNotCompleteItsInstance(t *testing.T) {
	s := newShop(t, "fail")
	orders := s.openOrders(12)
	s.deploy(earlyReturn)
	s.send("address", orders)
	for _, id := range orders {
		s.failsWith(id, "a previous execution called CallActivity for 'charge'")
	}
	s.JSON("output of the parent", s.Completed(checkoutID), "refund")
}
