package reckon

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

func TestValidURLsAreParsed(t *testing.T) {
	one := []string{"a:7430"}
	for url, want := range map[string]settings{
		"reckon://a,b:1,[::1],[::1]:2/": {addresses: []string{"a:7430", "b:1", "[::1]:7430", "[::1]:2"}, timeout: timeoutDefault},
		"reckon://a?timeout=500ms":      {addresses: one, timeout: 500 * time.Millisecond},
		"reckons://a":                   {addresses: one, timeout: timeoutDefault, tls: true},
		"reckon://a?ca_file=/a+b%20c":   {addresses: one, timeout: timeoutDefault, tls: true, caFile: "/a+b c"},
	} {
		equal(t, must(parseURL(url)), want)
	}
}

func TestInvalidURLsAreRefusedWithoutSecrets(t *testing.T) {
	t.Chdir(t.TempDir())
	equal(t, os.WriteFile("two", []byte("secret secret"), 0o600), nil)
	for url, want := range map[string]string{
		"a:7430":                       "must start with",
		"reckon://":                    "is not host",
		"reckon://a,":                  "is not host",
		"reckon://::1":                 "is not host",
		"reckon://[a]":                 "is not host",
		"reckon://a:65536":             "65535",
		"reckon://me:secret@a":         "no user",
		"reckon://me:1?secret@a":       "no user",
		"reckon://me:secret?x@a":       "no user",
		"reckon://a/orders":            "no path",
		"reckon://a?token=secret":      `"token" is not one of`,
		"reckon://a?store=":            "store is empty",
		"reckon://a?store=a&store=b":   "repeated",
		"reckon://a?timeout=10":        `timeout is "10"`,
		"reckon://a?timeout=0s":        "above 0",
		"reckon://a?key_file=two":      "needs certificate_file",
		"reckon://a?ca_file=two":       "no certificate",
		"reckon://a?token_file=secret": "token_file cannot be read",
		"reckon://a?token_file=two":    "one token",
	} {
		_, err := Connect(url)
		if said := fmt.Sprint(err); !strings.Contains(said, want) || strings.Contains(said, "secret") {
			t.Errorf("%s: got %q, want %q", url, said, want)
		}
	}
}

func TestReasonsAgreeWithTheManual(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/reasons.md")
	if err != nil {
		t.Fatal(err)
	}
	byName := map[string]codes.Code{}
	for code := range codes.Unauthenticated + 1 {
		byName[code.String()] = code
	}
	rows := regexp.MustCompile("`(\\w+)` . `(\\w+)` . (yes|no) ").FindAllStringSubmatch(string(manual), -1)
	equal(t, len(rows) > 70, true)
	for _, row := range rows {
		if asError(convertStatus(refuse(byName[row[2]], Reason(row[1]), nil))).Retryable() != (row[3] == "yes") {
			t.Errorf("Retryable contradicts %s", row[0])
		}
	}
	for _, name := range regexp.MustCompile(`"([A-Z_]+)"\n`).FindAllSubmatch(must(os.ReadFile("errors.go")), -1) {
		if !strings.Contains(string(manual), fmt.Sprintf("| `%s` |", name[1])) {
			t.Errorf("the manual has no reason %s", name[1])
		}
	}
}

func TestUnusableNodesAreLeft(t *testing.T) {
	answer := exchange[any, reckonv1.LoadSnapshotResponse](t, nil, "snapshot {version: 7}")
	hang := func(call grpc.ServerStream) error {
		<-call.Context().Done()
		return errBroken
	}
	for _, unusable := range []step{hang, fail(refuse(codes.Unavailable, "NO_QUORUM", nil))} {
		node := func(always step) string { return serve(t, slices.Repeat([]step{always}, 20)) }
		client := connect(t, node(unusable)+","+node(answer)+"?timeout=1m")
		client.attemptTimeout = 100 * time.Millisecond
		equal(t, must(client.LoadSnapshot(t.Context(), "s", nil)).Version, 7)
	}
}

func TestLateRefusalDoublesTheTimeout(t *testing.T) {
	client := scripted(t)
	client.attemptTimeout = time.Millisecond
	var timeouts []time.Duration
	err := client.retry(t.Context(), func(timeout time.Duration) error {
		if timeouts = append(timeouts, timeout); len(timeouts) > 1 {
			return nil
		}
		<-time.After(timeout)
		return refuse(codes.Unavailable, "OUTCOME_UNKNOWN", nil)
	})
	equal(t, err, nil)
	equal(t, timeouts[1], 2*time.Millisecond)
}

func TestRotatedFilesAreReadAgain(t *testing.T) {
	t.Chdir(t.TempDir())
	// One certificate is the authority, the node and the client.
	rotate := func(token string) {
		public, key, _ := ed25519.GenerateKey(nil)
		template := &x509.Certificate{DNSNames: []string{"store.test"}, NotAfter: time.Now().Add(time.Hour)}
		certificate := &pem.Block{Type: "CERTIFICATE", Bytes: must(x509.CreateCertificate(rand.Reader, template, template, public, key))}
		private := &pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))}
		equal(t, os.WriteFile("pem", append(pem.EncodeToMemory(certificate), pem.EncodeToMemory(private)...), 0o600), nil)
		equal(t, os.WriteFile("token", []byte(token), 0o600), nil)
	}
	rotate("old")
	var handshakes atomic.Int64
	current := func(*tls.ClientHelloInfo) (*tls.Config, error) {
		handshakes.Add(1)
		config := must((&fileCredentials{caFile: "pem", certificateFile: "pem"}).readTLS())
		config.ClientAuth, config.ClientCAs = tls.RequireAndVerifyClientCert, config.RootCAs
		return config, nil
	}
	address := serve(t, []step{
		func(call grpc.ServerStream) error {
			rotate("\uFEFFnew\r\n")
			return follow(t, refuse(codes.Unauthenticated, ErrExpired, nil), "header {}", batch(0))(call)
		},
		func(call grpc.ServerStream) error {
			for name, want := range map[string]string{"authorization": "Bearer new", "reckon-store": "shop/orders", "reckon-resumed": "0"} {
				equal(t, metadata.ValueFromIncomingContext(call.Context(), name), []string{want})
			}
			return follow(t, nil, "> start_from {at: 101}", "header {}", batch(1), "caught_up {}")(call)
		},
		follow(t, nil, "header {}", batch(0)),
	}, grpc.Creds(credentials.NewTLS(&tls.Config{GetConfigForClient: current})))
	client := connect(t, address+"?ca_file=pem&certificate_file=pem&token_file=token&server_name=store.test&store=shop/orders&timeout=1m")
	equal(t, describe(client.Follow(t.Context(), &FollowOptions{UntilCaughtUp: true})), "0 1")
	equal(t, handshakes.Load() > 1, true)
}

func TestPipeAsTokenFileIsRefused(t *testing.T) {
	reader, writer, err := os.Pipe()
	defer must(reader, err).Close()
	writer.Close()
	_, err = Connect(fmt.Sprint("reckon://127.0.0.1?token_file=/dev/fd/", reader.Fd()))
	equal(t, strings.Contains(fmt.Sprint(err), "is a pipe"), true)
}

func TestTokenInUTF16IsDecoded(t *testing.T) {
	equal(t, decodeASCII("\xFF\xFEx\x00y\x00")+decodeASCII("\xFE\xFF\x00z"), "xyz")
}

func TestReopeningOutlastsARestoreAndALateToken(t *testing.T) {
	captureLog(t)
	results := []error{convertStatus(errBroken), &Error{Reason: "NOT_INITIALISED"}, &Error{Reason: ErrExpired}, nil}
	calls := 0
	equal(t, scripted(t).reopen(t.Context(), func() (bool, error) {
		calls++
		return calls == 1, results[calls-1]
	}), nil)
}
