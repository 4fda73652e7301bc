import { expect, test } from "vitest";
import { ownFrames } from "./stack";

const PYTHON_SDK = `  File "/venv/lib/python3.11/site-packages/durabletask/worker.py", line 3439, in execute
    activity_output = fn(ctx, activity_input)
                      ^^^^^^^^^^^^^^^^^^^^^^^
`;

test.each([
  [
    "Python",
    `${PYTHON_SDK}  File "/app/billing.py", line 8, in rate
    return 10 / lookup(region)
           ~~~^~~~~~~~~~~~~~~~
  File "/app/regions.py", line 3, in lookup
    return requests.get(url)
  File "/venv/lib/python3.11/site-packages/requests/api.py", line 73, in get
    return request("get", url)
`,
    [
      'File "/app/regions.py", line 3, in lookup\n  return requests.get(url)',
      'File "/app/billing.py", line 8, in rate\n  return 10 / lookup(region)',
    ],
  ],
  [
    "an installed Python application",
    `${PYTHON_SDK}  File "/venv/lib/python3.11/site-packages/billing/rates.py", line 8, in rate\n`,
    ['File "/venv/lib/python3.11/site-packages/billing/rates.py", line 8, in rate'],
  ],
  [
    "JavaScript",
    `Error: no seats
    at Client.send (/app/node_modules/undici/lib/client.js:4:9)
    at reserve (file:///app/seats.mjs:12:9)
    at Generator.next (<anonymous>)
    at ActivityExecutor.execute (/app/node_modules/@microsoft/durabletask-js/dist/worker/activity-executor.js:60:30)
    at process.processTicksAndRejections (node:internal/process/task_queues:95:5)`,
    ["at reserve (file:///app/seats.mjs:12:9)"],
  ],
  [
    ".NET",
    "   at System.Linq.ThrowHelper.ThrowNoElementsException()\r\n   at Shop.Seats.Reserve(String id) in C:\\src\\Seats.cs:line 12\r\n" +
      "--- End of stack trace from previous location ---\r\n   at Microsoft.DurableTask.Worker.Shims.TaskActivityShim.RunAsync(TaskContext c)",
    ["at Shop.Seats.Reserve(String id) in C:\\src\\Seats.cs:line 12"],
  ],
  [
    "Java",
    "\tat java.base/java.util.Optional.orElseThrow(Optional.java:377)\n\tat com.shop.Seats.run(Seats.java:12)\n" +
      "\tat com.microsoft.durabletask.TaskActivityExecutor.execute(TaskActivityExecutor.java:46)\n",
    ["at com.shop.Seats.run(Seats.java:12)"],
  ],
  [
    "Go",
    "goroutine 7 [running]:\nruntime/debug.Stack()\n\t/usr/local/go/src/runtime/debug/stack.go:26 +0x5e\n" +
      "panic({0x9a, 0xb2})\n\t/usr/local/go/src/runtime/panic.go:785 +0x132\nmain.reserve({0xc0})\n\t/app/seats.go:12 +0x25\n" +
      "github.com/microsoft/durabletask-go/task.(*taskExecutor).ExecuteActivity()\n\t/go/pkg/mod/x/executor.go:70 +0x1\n",
    ["main.reserve({0xc0})\n  /app/seats.go:12 +0x25"],
  ],
  ["only the SDK", PYTHON_SDK, []],
  ["an unknown format", "somewhere in the cloud", []],
])("the user's frames in a trace of %s", (_, trace, frames) => expect(ownFrames(trace)).toEqual(frames));
