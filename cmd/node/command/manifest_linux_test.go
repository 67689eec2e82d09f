package command

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/fixture"
)

// A testPod runs the container of the manifest as a process on a loopback address, with volumes mounted as in Kubernetes.
type testPod struct {
	*container
	spec   pod
	folder string // has the volumes
	binary string
	fields map[string]string
	join   string // replaces the name of the Service, which resolves only in the DNS of a cluster
	log    *fixture.Log
}

// mount gives the volumes to the fsGroup of the pod, as Kubernetes does each time a pod starts.
func (p *testPod) mount(t *testing.T) {
	t.Helper()
	data, secret := p.on("/var/lib/vatnode"), p.on("/etc/vatnode")
	if err := errors.Join(os.MkdirAll(data, 0o755), os.MkdirAll(filepath.Join(secret, "..data"), 0o755)); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Lstat(filepath.Join(secret, "gossip.key")); err != nil {
		key := filepath.Join(secret, "..data", "gossip.key")
		err := errors.Join(os.WriteFile(key, []byte("MDEyMzQ1Njc4OWFiY2RlZg==\n"), fs.FileMode(p.spec.Volumes[0].Secret.DefaultMode)),
			os.Symlink("..data/gossip.key", filepath.Join(secret, "gossip.key")))
		if err != nil {
			t.Fatal(err)
		}
	}
	give := func(readable, folders fs.FileMode) fs.WalkDirFunc {
		return func(path string, e fs.DirEntry, err error) error {
			if err != nil || e.Type()&fs.ModeSymlink != 0 {
				return err
			}
			info, err := e.Info()
			if err != nil {
				return err
			}
			mode := info.Mode() | readable
			if e.IsDir() {
				mode |= folders | fs.ModeSetgid
			}
			if os.Geteuid() == 0 {
				err = os.Chown(path, -1, int(p.spec.SecurityContext.FSGroup))
			}
			return errors.Join(err, os.Chmod(path, mode))
		}
	}
	if err := errors.Join(filepath.WalkDir(data, give(0o660, 0o110)), filepath.WalkDir(secret, give(0o440, 0o110))); err != nil {
		t.Fatal(err)
	}
}

// on returns the path on this machine for a path in the container.
func (p *testPod) on(path string) string { return filepath.Join(p.folder, path) }

// command returns a command in the container. It runs as the pod's user, if this user is allowed to switch.
func (p *testPod) command(t *testing.T, args ...string) *exec.Cmd {
	here := strings.NewReplacer("/var/lib/vatnode", p.on("/var/lib/vatnode"), "/etc/vatnode", p.on("/etc/vatnode"), "=vatnode:", "="+p.join+":")
	cmd := exec.CommandContext(t.Context(), p.binary)
	for _, arg := range args {
		cmd.Args = append(cmd.Args, here.Replace(p.expanded(arg, p.fields)))
	}
	cmd.Dir, cmd.Stderr = "/", p.log
	cmd.Env = []string{asCommand + "=1", "GORACE=atexit_sleep_ms=0", "KUBERNETES_SERVICE_HOST=10.96.0.1"}
	for _, v := range p.Env {
		cmd.Env = append(cmd.Env, v.Name+"="+here.Replace(p.variable(v.Name, p.fields)))
	}
	if c := p.spec.SecurityContext; os.Geteuid() == 0 {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: c.RunAsUser, Gid: c.RunAsGroup, Groups: []uint32{c.FSGroup}}}
	}
	return cmd
}

// passes reports whether a probe succeeds.
func (p *testPod) passes(x probe) bool {
	for _, port := range p.Ports {
		if port.Name == x.HTTPGet.Port {
			client := http.Client{Timeout: time.Duration(cmp.Or(x.TimeoutSeconds, 1)) * time.Second}
			defer client.CloseIdleConnections()
			res, err := client.Get("http://" + net.JoinHostPort(p.fields["status.podIP"], strconv.Itoa(port.ContainerPort)) + x.HTTPGet.Path)
			if err != nil {
				return false
			}
			defer res.Body.Close()
			_, err = io.Copy(io.Discard, res.Body)
			return err == nil && res.StatusCode == http.StatusOK
		}
	}
	return false
}

// TestManifestRuns starts the pods of the manifest. They find each other, pass their probes, end in time, and start again on
// the same volumes.
func TestManifestRuns(t *testing.T) {
	_, set := readManifest(t)
	folder, err := os.MkdirTemp("", "pods") // a short path, for sockets
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(folder) })
	binary := filepath.Join(folder, "vatnode")
	if err := errors.Join(os.Chmod(folder, 0o755), copyFile(binary, "/proc/self/exe")); err != nil {
		t.Fatal(err)
	}
	network := fmt.Sprintf("127.%d.%d.", 1+os.Getpid()>>8%250, os.Getpid()%256) // Others may run this test at the same time.
	var pods []*testPod
	for i := range 2 {
		name := "vatnode-" + strconv.Itoa(i)
		log := &fixture.Log{}
		t.Cleanup(func() {
			if t.Failed() {
				t.Logf("%s:\n%s", name, log)
			}
		})
		pods = append(pods, &testPod{
			container: &set.Spec.Template.Spec.Containers[0], spec: set.Spec.Template.Spec, folder: filepath.Join(folder, name),
			binary: binary, join: network + "1", log: log,
			fields: map[string]string{"metadata.name": name, "status.podIP": network + strconv.Itoa(i+1)},
		})
	}
	var ids [2]string
	for round := range 2 {
		var running []*exec.Cmd
		for _, p := range pods {
			p.mount(t)
			cmd := p.command(t, p.Args...)
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			running = append(running, cmd)
		}
		for _, p := range pods {
			metrics := p.ReadinessProbe
			metrics.HTTPGet.Path = "/metrics"
			for _, x := range []probe{p.StartupProbe, p.LivenessProbe, p.ReadinessProbe, metrics} {
				eventually(t, x.HTTPGet.Path+" answers", func() bool { return p.passes(x) })
			}
		}
		eventually(t, "the pods know each other", func() bool {
			out, err := pods[1].command(t, "members").Output()
			return err == nil && strings.Count(string(out), "alive") == len(pods)
		})
		id, err := pods[0].command(t, "id").Output()
		if ids[round] = string(id); err != nil || len(id) == 0 {
			t.Errorf("vatnode id in the pod: %v", err)
		}
		for i, cmd := range running {
			if err := errors.Join(cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()); err != nil {
				t.Errorf("pod %d ended with %v", i, err)
			}
		}
	}
	if ids[0] != ids[1] {
		t.Errorf("the node is %s after its pod was started again, and was %s", ids[1], ids[0])
	}
}

func copyFile(to, from string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE, 0o755)
	if err != nil {
		return err
	}
	_, err = io.Copy(target, source)
	return errors.Join(err, target.Close())
}
