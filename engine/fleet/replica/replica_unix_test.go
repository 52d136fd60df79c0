//go:build unix

package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/config"
	_ "sheaf/internal/testbed/testenv"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func want[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// inDir runs a test in virtual time.
func inDir(t *testing.T, test func(*testing.T, Dir)) {
	synctest.Test(t, func(t *testing.T) { test(t, Dir(t.TempDir())) })
}

// start runs a task until the test ends.
func start(t *testing.T, run func(context.Context)) {
	var task sync.WaitGroup
	task.Go(func() { run(t.Context()) })
	t.Cleanup(task.Wait)
	synctest.Wait()
}

func awaitPolls(n time.Duration) {
	synctest.Sleep(n * pollInterval)
}

// startMember returns a member that has met the earlier ones.
func startMember(t *testing.T, dir Dir) *Member {
	m := NewMember(dir, slog.New(slog.DiscardHandler))
	start(t, m.Run)
	awaitPolls(4)
	return m
}

func TestLockGoesToTheWaitingProcess(t *testing.T) {
	inDir(t, func(t *testing.T, dir Dir) {
		busy := NewLocker(dir)
		first, err := busy.Lock(t.Context())
		must(t, err)
		second := make(chan *Lock)
		go func() {
			lock, _ := NewLocker(dir).Lock(t.Context())
			second <- lock
		}()
		synctest.Wait()
		first.Release()
		began := time.Now()
		_, err = busy.Lock(t.Context())
		want(t, "locked", errors.Is(err, ErrLocked), true)
		want(t, "wait", time.Since(began), maxLockWait)
		(<-second).Release()
	})
}

func TestHungFileServerBlocksOneAttempt(t *testing.T) {
	inDir(t, func(t *testing.T, dir Dir) {
		l, answer := NewLocker(dir), make(chan struct{})
		var calls atomic.Int32
		l.tryLock = func(f *os.File) error {
			calls.Add(1)
			<-answer
			return tryLock(f)
		}
		for range 3 {
			_, err := l.Lock(t.Context())
			want(t, "locked", errors.Is(err, ErrLocked), true)
		}
		want(t, "calls", calls.Load(), 1)
		close(answer)
		lock, err := l.Lock(t.Context())
		must(t, err)
		lock.Release()
	})
}

func TestOnlyASingleHubWorksWithoutLocks(t *testing.T) {
	inDir(t, func(t *testing.T, dir Dir) {
		l := NewLocker(dir)
		l.tryLock = func(*os.File) error { return syscall.ENOLCK }
		startMember(t, dir)
		lock, err := l.Lock(t.Context())
		must(t, err)
		must(t, lock.Check())
		lock.Release()
		startMember(t, dir)
		_, err = l.Lock(t.Context())
		want(t, "refused", errors.Is(err, syscall.ENOLCK), true)
	})
}

func TestCrashedHubWorksWithoutLocks(t *testing.T) {
	for _, hasRestarted := range []bool{false, true} {
		inDir(t, func(t *testing.T, dir Dir) {
			log := slog.New(slog.DiscardHandler)
			NewMember(dir, log).beat()
			NewMember(dir, log).beat()
			if hasRestarted {
				start(t, NewMember(dir, log).Run)
			}
			l := NewLocker(dir)
			l.tryLock = func(*os.File) error { return syscall.ENOLCK }
			began := time.Now()
			lock, err := l.Lock(t.Context())
			must(t, err)
			lock.Release()
			want(t, "wait", time.Since(began), maxSilentPolls*pollInterval)
		})
	}
}

func TestCancelledLockAwaitsItsSystemCalls(t *testing.T) {
	inDir(t, func(t *testing.T, dir Dir) {
		for _, call := range []time.Duration{maxCallWait - 1, maxCallWait + 1} {
			ctx, cancel := context.WithCancel(t.Context())
			l := NewLocker(dir)
			l.tryLock = func(*os.File) error {
				cancel()
				time.Sleep(call)
				return ErrLocked
			}
			began := time.Now()
			_, err := l.Lock(ctx)
			want(t, "locked", errors.Is(err, ErrLocked), true)
			want(t, "wait", time.Since(began), min(call, maxCallWait))
			time.Sleep(call)
		}
	})
}

func TestReplicasRestoreDeletedHeartbeats(t *testing.T) {
	inDir(t, func(t *testing.T, dir Dir) {
		startMember(t, dir)
		startMember(t, dir)
		must(t, os.RemoveAll(dir.path(heartbeatDir)))
		awaitPolls(2)
		want(t, "shared", dir.MayBeShared(), true)
	})
}

func TestCrashLeavesNoReplica(t *testing.T) {
	inDir(t, func(t *testing.T, dir Dir) {
		m := startMember(t, dir)
		NewMember(dir, m.log).beat()
		awaitPolls(maxSilentPolls)
		want(t, "others", m.Others(), 0)
		want(t, "shared at the limit", dir.MayBeShared(), true)
		awaitPolls(1)
		want(t, "shared past the limit", dir.MayBeShared(), false)
		last := readNote(m.path)
		awaitPolls(2)
		want(t, "a single hub's heartbeat", readNote(m.path).Nonce, last.Nonce)
		want(t, "others of a new replica", startMember(t, dir).Others(), 1)
	})
}

func TestListIsBounded(t *testing.T) {
	dir := Dir(t.TempDir())
	for n := 1; n <= maxListed+1; n++ {
		must(t, os.WriteFile(dir.path(fmt.Sprint(n)), nil, 0o600))
		if n >= maxListed {
			paths, err := dir.list(".")
			must(t, err)
			want(t, "files", len(paths), maxListed)
		}
	}
}

func TestOnlyTheRequestedTextIsReloaded(t *testing.T) {
	inDir(t, func(t *testing.T, dir Dir) {
		const text = "key = 'key'\nlisten = ':4747'\npeers_dir = 'peers'\n[tun]\naddress = '10.99.0.1/16'\n"
		file := filepath.Join(t.TempDir(), "sheaf.toml")
		write := func(text string) { must(t, os.WriteFile(file, []byte(text), 0o600)) }
		write(text)
		cfg, err := config.Load(file)
		must(t, err)
		cfg.Enrol = &config.Enrol{Directory: string(dir)}
		var reloads atomic.Int32
		wantReloads := func(when string, n int32) {
			awaitPolls(3)
			want(t, when, reloads.Swap(0), n)
		}
		m := startMember(t, dir)
		start(t, func(ctx context.Context) { m.FollowReloads(ctx, file, func(func() error) { reloads.Add(1) }) })
		must(t, RequestReload(cfg))
		wantReloads("single hub", 0)
		startMember(t, dir)
		wantReloads("request before the second heartbeat", 1)
		must(t, RequestReload(cfg))
		wantReloads("request", 1)
		write(text + "# An edit.")
		wantReloads("edit", 0)
		must(t, RequestReload(cfg))
		write(text)
		wantReloads("edit after a request", 0)
		must(t, RequestReload(cfg))
		wantReloads("request for an earlier text", 1)
	})
}

// countingHandover returns a new member's handover, which is not running, and the number of sites that it has released.
func countingHandover(t *testing.T, dir Dir, hubKey string) (*Handover, *atomic.Int32) {
	released := new(atomic.Int32)
	return NewHandover(startMember(t, dir), func() string { return hubKey }, func(string) { released.Add(1) }), released
}

func TestClaimWaitsForTheRelease(t *testing.T) {
	inDir(t, func(t *testing.T, dir Dir) {
		next, byNext := countingHandover(t, dir, "hub")
		previous, byPrevious := countingHandover(t, dir, "hub")
		named, byNamed := countingHandover(t, dir, "another hub")
		for _, h := range []*Handover{next, previous, named} {
			start(t, h.Run)
		}
		began := time.Now()
		var sites sync.WaitGroup
		for i := range maxArrivals + 2 {
			sites.Go(func() { next.Claim(fmt.Sprintf("%063d", i)) })
		}
		sites.Wait()
		want(t, "in time", time.Since(began) < maxHandover, true)
		want(t, "released", byPrevious.Load(), maxArrivals+2)
		want(t, "released elsewhere", byNext.Load()+byNamed.Load(), 0)
	})
}

func TestStalledReplicaKeepsASiteThatHasReturned(t *testing.T) {
	inDir(t, func(t *testing.T, dir Dir) {
		next, _ := countingHandover(t, dir, "hub")
		stalled, released := countingHandover(t, dir, "hub")
		start(t, next.Run)
		began := time.Now()
		next.Claim("returns")
		want(t, "wait", time.Since(began), maxHandover)
		next.Claim("stays")
		stalled.Claim("returns")
		stalled.receive()
		want(t, "released", released.Load(), 1)
	})
}

func FuzzNote(f *testing.F) {
	f.Add([]byte(`{"version":1,"nonce":"A","sites":["a"]}`))
	f.Add([]byte(`{"version":2,"nonce":"A"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		if n, err := parseNote(b); err == nil && n.Version != noteVersion {
			t.Errorf("got %+v", n)
		}
	})
}

// Opening a named pipe would wait for a writer.
func TestNamedPipeInPlaceOfADirectory(t *testing.T) {
	parent := Dir(t.TempDir())
	pipe := parent.path(heartbeatDir)
	must(t, syscall.Mkfifo(pipe, 0o600))
	Revalidate(pipe)
	for _, dir := range []Dir{parent, Dir(pipe)} {
		_, err := dir.list(heartbeatDir)
		want(t, "the listing fails with ENOTDIR", errors.Is(err, syscall.ENOTDIR), true)
	}
}
