package frozen

import (
	"bytes"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/internal/certs"
	"github.com/granary-dev/granary/internal/freeport"
	"github.com/granary-dev/granary/test/testkit"
)

var (
	binary     = flag.String("binary", "", "absolute path of a release's binary with testdata/main.go, for TestFreeze")
	newRelease = flag.String("release", "", "number of that release")
)

// TestFreeze records a release for `make freeze`.
func TestFreeze(t *testing.T) {
	if *binary == "" {
		t.Skip("only for make freeze")
	}
	for _, s := range []shape{standalone, threeNodes} {
		t.Run(s.name, func(t *testing.T) { freeze(t, *newRelease, s) })
	}
}

func freeze(t *testing.T, release string, s shape) {
	if _, err := os.Stat(s.path(release, ".json")); err == nil {
		t.Skipf("%s is already frozen", s.path(release, ""))
	}
	scenario := loadScenario(t, release, s.cluster())
	r := startRelease(t, release, s)
	r.run(slices.Concat(scenario.Sealed, scenario.Seal, scenario.Logged))
	frozen := recording{GoArch: runtime.GOARCH, Questions: r.settledAnswers(scenario.Ask), Kinds: r.kindVersions()}
	if !s.cluster() && hasBackups(release) {
		r.run([]step{{Run: "backup create ${backup}"}})
	}
	r.run(scenario.Last)
	r.crash()
	frozen.Killed, frozen.Saved = time.Now().UTC(), r.saved

	must(t, os.MkdirAll(filepath.Join(releasesDir, release), 0o755))
	pack(t, filepath.Join(r.dir, "frozen"), s.path(release, ".tar.zst"))
	frozen.write(t, s.path(release, ".json"))
}

// recorder runs the processes of a release. Their paths are relative and their names explicit, so that what they store
// says nothing about the machine.
type recorder struct {
	client
	dir       string
	processes []*exec.Cmd
	exited    chan struct{}
}

// configFile has only keys that the oldest release knows.
const configFile = `node: {name: %[1]s}
data_dir: frozen/%[1]s
listen: {api: %q, peer: %q, gossip: %q}
join: [%s]
bootstrap_expect: %d
shards: 4
insecure: %v
supervise: false
`

// connectorsFile allows the carrier's URL. An attempt lasts until the crash.
const connectorsFile = `webhooks:
  allow: [%[1]q]
  timeout: 10m
  credentials: [{url: %[1]q, app: post, headers_file: carrier.txt}]
`

func startRelease(t *testing.T, release string, s shape) *recorder {
	r := &recorder{dir: t.TempDir(), exited: make(chan struct{}, len(s.nodes))}
	must(t, os.CopyFS(filepath.Join(r.dir, "files"), os.DirFS("testdata/files")))
	must(t, os.Mkdir(filepath.Join(r.dir, "frozen"), 0o700))
	addresses, err := freeport.Addresses(t.Context(), 3*len(s.nodes)) // API, peer and gossip of each node
	must(t, err)
	var seeds []string
	for i := 2; s.cluster() && i < len(addresses); i += 3 {
		seeds = append(seeds, strconv.Quote(addresses[i]))
	}
	r.client = client{t: t, address: addresses[0], http: &http.Client{Timeout: time.Minute}, cli: r.cli,
		saved: map[string]string{}, paths: map[string]string{"files": "files", "certs": "certs",
			"backup": "file://" + filepath.Join(r.dir, "frozen", "backup")}}
	newKeys := r.prepareFeatures(release, s)
	t.Cleanup(r.kill)
	for i, name := range s.nodes {
		config := fmt.Sprintf(configFile, name, addresses[3*i], addresses[3*i+1], addresses[3*i+2],
			strings.Join(seeds, ", "), len(seeds), s.cluster())
		r.writeFile(name+".yaml", config+newKeys)
		r.start(name)
	}
	r.awaitHealthy(len(s.nodes))
	return r
}

// prepareFeatures sets up what only later releases use, and returns its keys of the configuration file.
func (r *recorder) prepareFeatures(release string, s shape) (config string) {
	if s.sharesArchive(release) {
		config += "archive: {url: frozen/archive}\n"
	}
	if s.hasCertificates(release) {
		must(r.t, certs.Init(filepath.Join(r.dir, "certs"), nil, certificateValidity))
		must(r.t, os.Remove(filepath.Join(r.dir, "certs", certs.GossipKey))) // with it, the node would form a cluster
		config += "certs_dir: certs\ntls_mode: allow\n"
	}
	if atLeast(release, "0.9.0") {
		url := newCarrier().serve(r.t)
		app, err := os.ReadFile("testdata/files/post.yaml")
		must(r.t, err)
		r.writeFile("files/post.yaml", strings.ReplaceAll(string(app), "${carrier}", url))
		r.writeFile("carrier.txt", "Authorization: Bearer example-secret\n")
		r.writeFile("connectors.yaml", fmt.Sprintf(connectorsFile, url))
		config += "connectors_file: connectors.yaml\n"
	}
	return config
}

func (r *recorder) writeFile(name, text string) {
	must(r.t, os.WriteFile(filepath.Join(r.dir, name), []byte(text), 0o600))
}

func (r *recorder) process(args ...string) *exec.Cmd {
	cmd := exec.Command(*binary, args...)
	cmd.Dir, cmd.Env = r.dir, []string{"USER=granary", "GRANARY_NODES_PER_HOST=8"}
	return cmd
}

func (r *recorder) start(name string) {
	cmd := r.process("start", "--config", name+".yaml")
	cmd.Stderr = r.t.Output()
	must(r.t, cmd.Start())
	r.processes = append(r.processes, cmd)
	go func() {
		_ = cmd.Wait() // it is always killed
		r.exited <- struct{}{}
	}()
}

func (r *recorder) cli(args []string) ([]byte, error) {
	var stderr bytes.Buffer
	cmd := r.process(append(args, "--target", r.address, "--timeout=1m")...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%w: %s%s", err, out, &stderr)
	}
	return out, nil
}

// crash publishes an event whose send kills the process that receives it, and then kills the others.
func (r *recorder) crash() {
	event := object{"grain": "counter/sender", "type": "Append", "json": object{"value": 7, "to": "receiver"}}
	_ = r.publish([]object{event}) // the response may be lost
	select {
	case <-r.exited:
		r.exited <- struct{}{}
	case <-time.After(testkit.Timeout):
		r.t.Fatal("the send has killed no node")
	}
	r.kill()
}

func (r *recorder) kill() {
	for _, cmd := range r.processes {
		_ = cmd.Process.Kill() // fails if it has exited
	}
	for range r.processes {
		<-r.exited
	}
	r.processes = nil
}

// settledAnswers asks until no answer changes, because sends may be in transit.
func (r *recorder) settledAnswers(questions []step) []step {
	answers := r.answers(questions)
	for round := 1; ; round++ {
		time.Sleep(2 * time.Second)
		previous := answers
		answers = r.answers(questions)
		changed := slices.IndexFunc(answers, func(a step) bool {
			return !slices.ContainsFunc(previous, func(b step) bool { return reflect.DeepEqual(a, b) })
		})
		if changed < 0 {
			return answers
		}
		r.t.Logf("the answer to %s has changed", answers[changed])
		if round == 3 {
			r.t.FailNow()
		}
	}
}

func (r *recorder) answers(questions []step) (answers []step) {
	for _, q := range questions {
		if q.History != "" {
			answers = append(answers, r.answers(r.historyQuestions(q.History))...)
			continue
		}
		answer, err := r.do(q)
		if err != nil {
			r.t.Fatalf("%s: %v", q, err)
		}
		if text := string(encode(answer)); q.Fails == "" && (text == "null" || text == "{}") {
			r.t.Fatalf("%s has an empty answer", q)
		}
		q.Want, q.Await, q.Since, q.Before = answer, nil, "", ""
		answers = append(answers, q)
	}
	return answers
}

// historyQuestions asks for the first, the middle and the last record of a grain, and for the states after them.
func (r *recorder) historyQuestions(grain string) (questions []step) {
	history, err := r.do(step{Call: "GrainService/History", With: object{"grain": grain, "pageSize": 1000}})
	must(r.t, err)
	records := at(history, "records").([]any)
	for _, i := range slices.Compact([]int{0, len(records) / 2, len(records) - 1}) {
		seq := at(records[i], "seq")
		state := object{"grain": grain, "atSeq": seq}
		if i == len(records)/2 {
			state = object{"grain": grain, "atTime": at(records[i], "time")}
		}
		questions = append(questions,
			step{Call: "GrainService/Get", With: state, Omit: []string{"logicVersion"}},
			step{Call: "GrainService/History", With: object{"grain": grain, "fromSeq": seq, "pageSize": 1},
				Omit: []string{"nextPageToken"}})
	}
	return questions
}

func (r *recorder) kindVersions() map[string]uint32 {
	versions := map[string]uint32{}
	for _, kind := range kinds.Kinds() {
		name := kind.Name
		listed, _ := r.do(step{Call: "GrainService/List", With: object{"kind": name}}) // fails for a later kind
		if grain := at(listed, "grains.0.grain"); grain != nil {
			state, _ := r.do(step{Call: "GrainService/Get", With: object{"grain": grain}})
			version, _ := at(state, "logicVersion").(float64)
			versions[name] = uint32(version)
		}
	}
	return versions
}
