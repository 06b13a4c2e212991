package app

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/datafile"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	// maxSavedBytes is several times the output for the largest lists.
	maxSavedBytes = 64 << 20
	// savedCalls run at once, because a call has one expiry and waits until every node uses it.
	savedCalls = 64
)

var (
	savedHeader = regexp.MustCompile(`(?m)^NAME +KEY +LIST +EXPIRES\s`)
	savedLine   = regexp.MustCompile(`^(\S+) +(.+?) +(block|allow)( \(unused\))? +(\S+)$`)
	savedMember = regexp.MustCompile(`"list"\s*:\s*"(?:block|allow)"`)
)

// savedEntry is an entry as "granary app lists" prints it.
type savedEntry struct {
	savedGroup
	key    string
	unused bool
}

// savedGroup is what the entries of one call have in common.
type savedGroup struct {
	name, list string
	// expires is zero for a permanent entry.
	expires time.Time
}

// tableKey quotes a key that could not be read back from a table.
func tableKey(key string) string {
	if key != strings.TrimSpace(key) || strings.HasPrefix(key, `"`) || cli.Plain(key) != key {
		return strconv.QuoteToASCII(key)
	}
	return key
}

// readSaved reads the output of "granary app lists" or of its API. It returns nil for any other file.
func readSaved(in *datafile.File) (entries []savedEntry, _ error) {
	data, err := in.Start(maxSavedBytes)
	switch {
	case err != nil:
	case savedHeader.Match(data):
		entries, err = parseSavedTable(data)
	case savedMember.Match(data):
		entries, err = parseSavedJSON(data)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w; the lists are unchanged", in.Name, err)
	}
	return entries, nil
}

func parseSavedTable(data []byte) (entries []savedEntry, _ error) {
	lines := bufio.NewScanner(bytes.NewReader(data))
	for n := 1; lines.Scan(); n++ {
		line := strings.TrimSpace(lines.Text())
		if line == "" || savedHeader.MatchString(line+"\n") {
			continue
		}
		cells := savedLine.FindStringSubmatch(line)
		if cells == nil {
			return nil, fmt.Errorf("line %d is not NAME, KEY, LIST and EXPIRES", n)
		}
		e := savedEntry{savedGroup{name: cells[1], list: cells[3]}, cells[2], cells[4] != ""}
		var err error
		if strings.HasPrefix(e.key, `"`) {
			e.key, err = strconv.Unquote(e.key)
		}
		if err == nil && cells[5] != cli.ExpiryText(nil) {
			e.expires, err = time.Parse(time.RFC3339, cells[5])
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", n, err)
		}
		entries = append(entries, e)
	}
	return entries, lines.Err()
}

// parseSavedJSON takes objects, arrays of them, and pages of the API.
func parseSavedJSON(data []byte) (entries []savedEntry, _ error) {
	for values := json.NewDecoder(bytes.NewReader(data)); values.More(); {
		var raw json.RawMessage
		err := values.Decode(&raw)
		if err != nil {
			return nil, fmt.Errorf("invalid JSON after %s: %w", cli.Plural(len(entries), "key"), err)
		}
		value := gjson.ParseBytes(raw)
		if page := value.Get("entries"); page.Exists() {
			value = page
		}
		for _, object := range value.Array() {
			e, err := parseSavedObject(object)
			if err != nil {
				return nil, fmt.Errorf("entry %d: %w", len(entries)+1, err)
			}
			entries = append(entries, e)
		}
	}
	return entries, nil
}

func parseSavedObject(o gjson.Result) (e savedEntry, err error) {
	e = savedEntry{savedGroup{name: o.Get("name").Str, list: o.Get("list").Str}, o.Get("key").Str, o.Get("unused").Bool()}
	if e.name == "" || e.key == "" || e.list != "block" && e.list != "allow" {
		return e, errors.New("want a name, a key, and the list block or allow")
	}
	if end := o.Get("expireTime").String(); end != "" {
		e.expires, err = time.Parse(time.RFC3339, end)
	}
	return e, err
}

// onlyNamed returns the entries of one entity or field, or all for "".
func onlyNamed(entries []savedEntry, name string) []savedEntry {
	return slices.DeleteFunc(slices.Clone(entries), func(e savedEntry) bool { return name != "" && e.name != name })
}

// loadSavedFile is "granary app lists --from".
func loadSavedFile(cmd *cobra.Command, a *cli.App, t *cli.Target, app, name, path string) error {
	in, err := datafile.Open(a, path, &datafile.Flags{})
	if err != nil {
		return err
	}
	defer in.Close()
	entries, err := readSaved(in)
	if err != nil {
		return err
	}
	entries = onlyNamed(entries, name)
	if len(entries) == 0 {
		return cli.Fail("load a file of keys with granary app block or allow",
			"%s has no such entries as granary app lists prints", in.Name)
	}
	return loadSaved(cmd.Context(), a, t, app, entries)
}

// loadSaved gives each key its saved list and expiry.
func loadSaved(ctx context.Context, a *cli.App, t *cli.Target, app string, entries []savedEntry) error {
	conn, err := t.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	groups := map[savedGroup][]string{}
	for _, e := range entries {
		if !e.unused {
			groups[e.savedGroup] = append(groups[e.savedGroup], e.key)
		}
	}
	service := appv1.NewAppServiceClient(conn.Call("app lists"))
	var sent, changed, kept atomic.Uint32
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(savedCalls)
	for group, keys := range groups {
		calls.Go(func() error {
			req := group.request(app, keys)
			if req == nil {
				return nil
			}
			r, err := service.ChangeLists(ctx, req)
			sent.Add(uint32(len(keys)))
			changed.Add(r.GetChanged())
			kept.Add(r.GetKept())
			return err
		})
	}
	err = calls.Wait()
	if err != nil {
		f := cli.AsFailure(err)
		f.Next = "other entries may have been loaded; correct the cause and run the command again"
		return f
	}
	if skipped := len(entries) - int(sent.Load()); skipped > 0 {
		fmt.Fprintln(a.Err, "skipped", cli.Plural(skipped, "expired or unused key"))
	}
	total := &appv1.ChangeListsResponse{Changed: changed.Load(), Kept: kept.Load()}
	return printListChange(a, "load", int(sent.Load()), total)
}

// request returns nil if the entries have expired.
func (g savedGroup) request(app string, keys []string) *appv1.ChangeListsRequest {
	req := &appv1.ChangeListsRequest{App: app, Name: g.name, Keys: keys, Action: appv1.ListAction_LIST_ACTION_BLOCK}
	if g.list == "allow" {
		req.Action = appv1.ListAction_LIST_ACTION_ALLOW
	}
	if g.expires.IsZero() {
		return req
	}
	left := time.Until(g.expires)
	if left < time.Second {
		return nil
	}
	req.Duration = durationpb.New(left)
	return req
}
