package reckon

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

// fileCredentials reads the certificates for each connection and checks the token file for each call, because both are
// rotated.
type fileCredentials struct {
	credentials.TransportCredentials
	settings
	cached atomic.Pointer[cachedHeaders]
}

// cachedHeaders has the token of one version of its file.
type cachedHeaders struct {
	headers map[string]string
	file    os.FileInfo
	readAt  time.Time
}

// credentialOptions reads all files once, so that Connect reports a wrong path.
func credentialOptions(s settings) ([]grpc.DialOption, error) {
	if !s.tls {
		return []grpc.DialOption{grpc.WithTransportCredentials(keepingAlive{insecure.NewCredentials()})}, nil
	}
	files := &fileCredentials{TransportCredentials: credentials.NewTLS(nil), settings: s}
	_, tlsErr := files.readTLS()
	_, tokenErr := files.readHeaders()
	options := []grpc.DialOption{grpc.WithTransportCredentials(keepingAlive{files}), grpc.WithPerRPCCredentials(files)}
	return options, errors.Join(tlsErr, tokenErr)
}

func (f *fileCredentials) ClientHandshake(
	ctx context.Context, authority string, conn net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	config, err := f.readTLS()
	if err != nil {
		return nil, nil, err
	}
	return credentials.NewTLS(config).ClientHandshake(ctx, cmp.Or(f.serverName, authority), conn)
}

func (f *fileCredentials) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	headers, err := f.loadHeaders(time.Now())
	if err != nil {
		// A retry helps if the file is being replaced.
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return headers, nil
}

func (f *fileCredentials) Clone() credentials.TransportCredentials { return f }

func (f *fileCredentials) RequireTransportSecurity() bool { return true }

func (f *fileCredentials) readTLS() (*tls.Config, error) {
	config := &tls.Config{}
	if f.caFile != "" {
		pem, err := os.ReadFile(f.caFile)
		if err != nil {
			return nil, fmt.Errorf("ca_file: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("ca_file: %s has no certificate in PEM format", f.caFile)
		}
	}
	if f.certificateFile != "" {
		certificate, err := tls.LoadX509KeyPair(f.certificateFile, cmp.Or(f.keyFile, f.certificateFile))
		if err != nil {
			return nil, fmt.Errorf("certificate_file %s or its key: %w", f.certificateFile, err)
		}
		config.Certificates = []tls.Certificate{certificate}
	}
	return config, nil
}

// loadHeaders needs one system call while the token file is unchanged.
func (f *fileCredentials) loadHeaders(now time.Time) (map[string]string, error) {
	if f.tokenFile == "" {
		return f.readHeaders()
	}
	file, err := os.Stat(f.tokenFile)
	// A new file can change again and keep its time.
	if err != nil || now.Sub(file.ModTime()) < tokenAgeMax {
		return f.readHeaders()
	}
	if last := f.cached.Load(); last != nil && now.Sub(last.readAt) < tokenAgeMax &&
		os.SameFile(file, last.file) && file.ModTime().Equal(last.file.ModTime()) {
		return last.headers, nil
	}
	headers, err := f.readHeaders()
	if err == nil {
		f.cached.Store(&cachedHeaders{headers, file, now})
	}
	return headers, err
}

func (f *fileCredentials) readHeaders() (map[string]string, error) {
	headers := map[string]string{}
	if f.store != "" {
		headers["reckon-store"] = f.store
	}
	if f.tokenFile != "" {
		if info, err := os.Stat(f.tokenFile); err == nil && info.Mode()&os.ModeNamedPipe != 0 {
			return nil, fmt.Errorf("token_file: %s is a pipe, but must be a file, because it is read repeatedly", f.tokenFile)
		}
		content, err := os.ReadFile(f.tokenFile)
		if err != nil {
			// Without the path: it may be the token itself, given by mistake.
			return nil, fmt.Errorf("token_file cannot be read: %w", errors.Unwrap(err))
		}
		token := strings.TrimSpace(decodeASCII(string(content)))
		if token == "" || !fitsHeader(token) {
			return nil, fmt.Errorf("token_file: %s must contain one token, in ASCII without spaces", f.tokenFile)
		}
		headers["authorization"] = "Bearer " + token
	}
	return headers, nil
}

// decodeASCII removes a byte order mark, and the zero bytes of ASCII in UTF-16, which PowerShell writes.
func decodeASCII(content string) string {
	if strings.HasPrefix(content, "\xFF\xFE") || strings.HasPrefix(content, "\xFE\xFF") {
		return strings.ReplaceAll(content[2:], "\x00", "")
	}
	return strings.TrimPrefix(content, "\uFEFF")
}
