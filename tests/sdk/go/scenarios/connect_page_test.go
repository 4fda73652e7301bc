package scenarios

import (
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"longhaul.dev/tests/sdk/go/support"
)

// The program that the dashboard's page Connect shows runs with this module's version of the SDK. It reads its address from
// the environment, and leaves other applications' work alone.
func TestProgramOfTheConnectPageRuns(t *testing.T) {
	server := support.StartServer(t)
	answer, err := http.Get(server.Dashboard(t) + "/api/v1/connect?hub=default")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	var page struct {
		Snippets []struct{ Language, Code string }
	}
	if err := json.NewDecoder(answer.Body).Decode(&page); err != nil {
		t.Fatal(err)
	}
	withoutAddress := regexp.MustCompile(`"http://[^"]+"`)
	program := filepath.Join(t.TempDir(), "main.go")
	for _, snippet := range page.Snippets {
		if snippet.Language == "go" {
			if err := os.WriteFile(program, []byte(withoutAddress.ReplaceAllString(snippet.Code, `""`)), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	server.Run(t, "instance", "start", "OtherApplication", "--id", "bystander")
	run := exec.Command("go", "run", program)
	run.Env = append(os.Environ(), "ENDPOINT=http://"+server.Address)
	printed, err := run.CombinedOutput()
	if err != nil || !strings.Contains(string(printed), "\"Hello!\"\n") {
		t.Fatalf("%v\n%s", err, printed)
	}
	if pending := server.Run(t, "instance", "list", "--query", "status:pending", "-o", "name"); !strings.Contains(pending, "bystander") {
		t.Fatal("the program took the work of another application")
	}
}
