// Package reckontest starts a store for the tests of an application.
package reckontest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	// A node gets other ports if its ports are in use.
	startAttempts = 10
	startTimeout  = time.Minute
	pollInterval  = 20 * time.Millisecond
	// Below the ports of outgoing connections, which stay in use for a minute after their end.
	portFirst, portEnd = 20_000, 30_000
)

// StartNode runs `reckon-node dev` with an empty store and further arguments until the test ends, and returns its URL.
// The program is in PATH, or in the variable TEST_RECKON_NODE.
func StartNode(t testing.TB, arguments ...string) string {
	t.Helper()
	for attempt := 1; ; attempt++ {
		url, err := start(t, arguments)
		if err == nil {
			return url
		} else if attempt == startAttempts || !strings.Contains(err.Error(), "in use") {
			t.Fatal(err)
		}
	}
}

func start(t testing.TB, arguments []string) (string, error) {
	port, folder := portFirst+rand.IntN(portEnd-portFirst), t.TempDir()
	log, err := os.Create(filepath.Join(folder, "log"))
	if err != nil {
		return "", err
	}
	defer log.Close()

	program := cmp.Or(os.Getenv("TEST_RECKON_NODE"), "reckon-node")
	node := exec.Command(program, "dev", "--port", fmt.Sprint(port), "--data", filepath.Join(folder, "data"),
		"--set", "protocols.kurrentdb_port=0")
	node.Args, node.Stdout, node.Stderr = append(node.Args, arguments...), log, log
	// The variables of the application must not configure the node.
	node.Env = slices.DeleteFunc(os.Environ(), func(variable string) bool {
		return strings.HasPrefix(variable, "RECKON_") || strings.HasPrefix(variable, "OTEL_")
	})
	if err := node.Start(); err != nil {
		return "", fmt.Errorf("%w; add reckon-node to PATH, or set TEST_RECKON_NODE", err)
	}
	running, markEnded := context.WithCancel(context.Background())
	go func() {
		defer markEnded()
		_ = node.Wait()
	}()
	t.Cleanup(func() {
		_ = node.Process.Kill()
		<-running.Done()
	})

	for deadline := time.Now().Add(startTimeout); ; time.Sleep(pollInterval) {
		hasFailed := running.Err() != nil || time.Now().After(deadline)
		logged, _ := os.ReadFile(log.Name())
		if hasFailed {
			return "", fmt.Errorf("%s has ended, or is not ready after %v:\n%s", program, startTimeout, logged)
		}
		// Before this line, the port can belong to another process.
		if bytes.Contains(logged, []byte("the node has started")) && isReady(port) {
			return fmt.Sprint("reckon://127.0.0.1:", port), nil
		}
	}
}

func isReady(port int) bool {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: startTimeout}
	answer, err := client.Get(fmt.Sprintf("http://127.0.0.1:%d/readyz", port+2))
	if err != nil {
		return false
	}
	defer answer.Body.Close()
	return answer.StatusCode == http.StatusOK
}
