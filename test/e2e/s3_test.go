//go:build s3 && unix

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/archivetest"
	"github.com/granary-dev/granary/persistence/archive/s3"
)

const s3Key, s3Secret, s3Region = "test-key", "test-secret", "us-east-1"

// startSeaweed returns the address of an S3 server with the bucket "test".
func startSeaweed(t *testing.T) string {
	prefix := reservePorts(t)
	address := prefix + "080"
	weed := exec.Command("weed", "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
		"-s3", "-s3.port.iceberg=0", "-master.volumeSizeLimitMB=64", "-volume.max=100")
	for i, part := range []string{"s3", "master", "volume", "filer"} {
		port := fmt.Sprint(strings.TrimPrefix(prefix, "127.0.0.1:"), i)
		weed.Args = append(weed.Args, "-"+part+".port="+port+"80", "-"+part+".port.grpc="+port+"81")
	}
	var log output
	weed.Dir, weed.Stdout, weed.Stderr = t.TempDir(), &log, &log
	weed.Env = []string{"HOME=" + weed.Dir, "AWS_ACCESS_KEY_ID=" + s3Key, "AWS_SECRET_ACCESS_KEY=" + s3Secret}
	if err := weed.Start(); err != nil {
		t.Fatalf("%v; run scripts/s3-tools.sh", err)
	}
	t.Cleanup(func() {
		_ = weed.Process.Kill() // a graceful stop takes half a minute
		_ = weed.Wait()
	})
	client, err := minio.New(address,
		&minio.Options{Creds: credentials.NewStaticV4(s3Key, s3Secret, ""), Region: s3Region, MaxRetries: 1})
	must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
		_ = client.MakeBucket(ctx, "test", minio.MakeBucketOptions{}) // an earlier attempt may have created it
		if _, err = client.PutObject(ctx, "test", "ready", strings.NewReader("x"), 1, minio.PutObjectOptions{}); err == nil {
			return address
		}
	}
	t.Fatalf("SeaweedFS did not start: %v\n%s", err, &log)
	return ""
}

func openS3(t *testing.T, address, prefix, secret string) archive.Store {
	env := map[string]string{"AWS_ACCESS_KEY_ID": s3Key, "AWS_SECRET_ACCESS_KEY": secret, "AWS_REGION": s3Region}
	getenv := func(name string) string { return env[name] }
	store, err := s3.Open("s3://test/"+prefix+"?endpoint=http://"+address, getenv, 0)
	must(t, err)
	return store
}

func TestS3(t *testing.T) {
	address := startSeaweed(t)
	t.Run("store", func(t *testing.T) { archivetest.Run(t, openS3(t, address, "some/prefix", s3Secret)) })
	t.Run("wrong secret", func(t *testing.T) {
		_, err := archive.ReadAll(t.Context(), openS3(t, address, "", "mistyped"), "ready")
		if !errors.Is(err, archive.ErrUnavailable) || strings.Contains(err.Error(), "mistyped") {
			t.Fatal(err)
		}
	})
	t.Run("cluster", func(t *testing.T) {
		s := newShell(t)
		proxy := httptest.NewServer(s3Faults(address, s.dir))
		defer proxy.Close()
		s.run(fmt.Sprintf("export AWS_ACCESS_KEY_ID=%s AWS_SECRET_ACCESS_KEY=%s AWS_REGION=%s AWS_SESSION_TOKEN=\n"+
			"endpoint=%s", s3Key, s3Secret, s3Region, proxy.URL) + nodeFunctions + s3Script)
	})
}

// s3Faults forwards requests, unless dir has a file named "outage" or "lost".
func s3Faults(address, dir string) http.HandlerFunc {
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	active := func(fault string) bool {
		_, err := os.Stat(filepath.Join(dir, fault))
		return err == nil
	}
	return func(w http.ResponseWriter, r *http.Request) {
		switch {
		case active("outage"):
			panic(http.ErrAbortHandler)
		case active("lost") && strings.HasSuffix(r.URL.Path, ".seg"):
			w.WriteHeader(http.StatusNotFound)
		default:
			forward.ServeHTTP(w, r)
		}
	}
}

// s3Script reads through every node, so that some reads are forwarded. The faults come before the first successful
// read of a segment, which would put it in the cache.
const s3Script = `
archive="s3://test/archive?endpoint=$endpoint" backups="s3://test/backups?endpoint=$endpoint"
append() {
  for i in $(seq $2); do
    echo '{"specversion":"1.0","id":"'$i'","source":"/t","type":"Append","subject":"probe/'$1'","data":{"value":'$i'}}'
  done | granary publish
}
eventually() { for _ in $(seq 100); do "$@" && return; sleep 0.5; done; false; }
reads() {
  granary grain history probe/a --limit 0 -o json "$@" && granary grain get probe/a --at-seq 70 -o json "$@" &&
    granary tail probe/a --from beginning --until-live "$@"
}
save() { reads "${@:2}" >$1; }
post() { curl -sS -H 'Content-Type: application/json' -d "$2" http://127.0.0.1:7${n}80/granary.v1.GrainService/$1; }
shows() { { "${@:2}" 2>&1 || true; } | grep -E "$1"; }

for n in 0 1 2; do launch $n --insecure --archive "$archive" 2> >(tee n$n.log >&2); done
await 0; await 1; await 2
position=$(granary tail probe --until-live 2>&1 | grep -o -- '--from [^ ]*')
append a 150
eventually save before
eventually granary storage compact --wait
test -z "$(find . -name '*.seg')"

touch outage
append b 10
for n in 0 1 2; do eventually shows 'unavailable.*s3://test/archive' post History '{"grain":"probe/a"}'; done
eventually granary grain get probe/a
mv outage lost
for n in 0 1 2; do
  eventually shows 'data_loss.*[.]seg is missing' post Get '{"grain":"probe/a","atSeq":70}'
  eventually shows '[.]seg is missing' granary tail probe --from beginning --until-live --target 127.0.0.1:7${n}80
done
rm lost
for n in 0 1 2; do eventually save after --target 127.0.0.1:7${n}80; cmp before after; done

lake="s3://test/lake?endpoint=$endpoint"
granary export 'SELECT * FROM probe_events' --to "$lake" | grep 'wrote 160 rows'
shows 'force' granary export 'SELECT * FROM probe_events' --to "$lake"
granary export 'SELECT * FROM probe_events' --to "$lake" --force | grep 'wrote 160 rows'

granary backup create "$backups"
granary backup verify "$backups"
granary replay probe --exit-code --from-backup "$backups" | grep 'replayed 160 events of 2 grains'
eventually granary storage compact --wait
granary replay probe --exit-code --archive "$archive" | grep 'replayed 160 events of 2 grains'

eventually granary retention set --kind probe --max-age 1s
expired() { granary storage compact --wait && shows 'before seq 151' post History '{"grain":"probe/a","fromSeq":1}'; }
eventually expired
oldest=$(shows 'has expired, use' granary tail probe $position --until-live | grep -o -- '--from .*')
granary tail probe $oldest --until-live
eventually granary grain get probe/a --at-seq 150

cat >shop.yaml <<'EOF'
app: shop
events: {pay: {fields: {at: time, card: string}, time: at}}
entities: {card: {key: card, features: {n: {count: pay}}}}
EOF
granary app apply shop.yaml --wait
pay() { granary app send shop pay '{"card":"'$1'","at":"2025-03-0'$2'T12:00:00Z"}'; }
synced() { granary export shop_pay --sync --to "s3://test/synced?endpoint=$endpoint" | grep "$1"; }
pay ada 1; pay ada 2; pay bob 2; pay bob 3
synced '3 days written'
granary app delete shop card ada --yes
synced '1 day written.* 1 unchanged, 1 deleted; removed 2 rows'

kill ${pid[@]} && wait ${pid[@]}
granary verify --data-dir n1 --archive "$archive"
if grep $AWS_SECRET_ACCESS_KEY n?.log; then false; fi

granary restore "$backups" --data-dir restored
granary start --data-dir restored &
await 0
eventually save after
cmp before after
` + stopNodes
