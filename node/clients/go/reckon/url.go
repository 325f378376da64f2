package reckon

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// settings are the parts of a URL.
type settings struct {
	addresses []string
	tls       bool
	timeout   time.Duration
	// singleCalls turns multiplexing off.
	singleCalls bool

	caFile, tokenFile, certificateFile, keyFile, serverName, store string
}

var addressPattern = regexp.MustCompile(`^(?:([\w.-]+)|\[(.+)\])(?::(\d+))?$`)

// parseURL does not use url.Parse, which refuses lists of hosts and repeats a URL with its secrets in errors.
func parseURL(text string) (settings, error) {
	scheme, rest, _ := strings.Cut(text, "://")
	hosts, query, _ := strings.Cut(rest, "?")
	hosts = strings.TrimSuffix(hosts, "/")
	parsed := settings{tls: scheme == "reckons", timeout: timeoutDefault}
	switch {
	case scheme != "reckon" && scheme != "reckons":
		return parsed, errors.New("it must start with reckon:// or reckons://")
	case strings.Contains(hosts, "@"):
		return parsed, errors.New("it must have no user or password; use token_file")
	case strings.Contains(hosts, "/") || strings.Contains(rest, "#"):
		return parsed, errors.New("it must have no path or fragment")
	}
	for host := range strings.SplitSeq(hosts, ",") {
		address, ok := parseAddress(host)
		if !ok && strings.Contains(rest, "@") {
			// The host may be the start of a password with a question mark.
			return parsed, errors.New("it must have valid hosts, and no user or password")
		} else if !ok {
			return parsed, fmt.Errorf("%q is not host[:port] or [IPv6][:port], with a port from 1 to 65535", host)
		}
		parsed.addresses = append(parsed.addresses, address)
	}
	err := parsed.setParameters(query)
	if err != nil && strings.Contains(query, "@") {
		// The query may be the rest of such a password.
		err = errors.New("it must have valid parameters, and no user or password")
	}
	return parsed, err
}

func parseAddress(text string) (string, bool) {
	parts := addressPattern.FindStringSubmatch(text)
	if parts == nil {
		return "", false
	}
	name, ip, port := parts[1], parts[2], parts[3]
	if address, _ := netip.ParseAddr(ip); ip != "" && !address.Is6() {
		return "", false
	}
	if port == "" {
		port = portDefault
	}
	number, err := strconv.ParseUint(port, 10, 16)
	return net.JoinHostPort(name+ip, port), err == nil && number > 0
}

func (s *settings) setParameters(query string) error {
	// A plus in the name of a file is not a space.
	parameters, err := url.ParseQuery(strings.ReplaceAll(query, "+", "%2B"))
	if err != nil {
		return err
	}
	var timeout string
	multiplex := "true"
	fields := map[string]*string{
		"ca_file": &s.caFile, "token_file": &s.tokenFile, "certificate_file": &s.certificateFile,
		"key_file": &s.keyFile, "server_name": &s.serverName, "store": &s.store, "timeout": &timeout,
		"multiplex": &multiplex,
	}
	for name, values := range parameters {
		if fields[name] == nil {
			return fmt.Errorf("the parameter %.20q is not one of %v", name, slices.Sorted(maps.Keys(fields)))
		}
		if len(values) > 1 || values[0] == "" {
			return fmt.Errorf("the parameter %s is empty or repeated", name)
		}
		*fields[name] = values[0]
		s.tls = s.tls || name != "timeout" && name != "multiplex"
	}
	if s.keyFile != "" && s.certificateFile == "" {
		return errors.New("key_file needs certificate_file")
	}
	if !fitsHeader(s.store) {
		return fmt.Errorf("store is %q, but must be ASCII without spaces", s.store)
	}
	if s.singleCalls = multiplex == "false"; !s.singleCalls && multiplex != "true" {
		return fmt.Errorf("multiplex is %q, but must be true or false", multiplex)
	}
	if timeout != "" {
		if s.timeout, err = time.ParseDuration(timeout); err != nil || s.timeout <= 0 {
			return fmt.Errorf("timeout is %q, but must be a duration above 0, such as 500ms, 10s or 1m", timeout)
		}
	}
	return nil
}

func fitsHeader(text string) bool {
	return !strings.ContainsFunc(text, func(letter rune) bool { return letter <= ' ' || letter > '~' })
}
