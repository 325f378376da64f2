//! One node of the cluster: the configuration of its programs, and functions that start, crash and disconnect it.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result};
use serde_json::json;

use super::{
    GO_ENVIRONMENT, cgroups,
    control_plane::{CLUSTER_DOMAIN, Parts, proxy_configuration, write_json},
    network::NodeNetwork,
    node_init::Boot,
    roles,
};
use crate::command::{run, run_async};

/// The image of the container that keeps the namespaces of a pod open.
pub const PAUSE_IMAGE: &str = "reckon.dev/pause:1";

/// A node of the cluster.
#[derive(Clone, Debug)]
pub struct Node {
    network: NodeNetwork,
    parts: Parts,
}

impl Node {
    /// The node with these addresses.
    #[must_use]
    pub fn new(network: NodeNetwork, parts: Parts) -> Self {
        Self { network, parts }
    }

    /// Its name in Kubernetes.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.network.name
    }

    /// Its addresses.
    #[must_use]
    pub fn network(&self) -> &NodeNetwork {
        &self.network
    }

    /// The folder of this machine that is `/var/log/pods` on the node.
    #[must_use]
    pub fn logs_of_pods(&self) -> PathBuf {
        self.folder().join("log/pods")
    }

    fn folder(&self) -> PathBuf {
        folder(&self.parts.folder, self.name())
    }

    /// Creates the node's cgroup and writes the configuration files of its programs.
    pub fn configure(&self) -> Result<()> {
        cgroups::make_empty(self.name())?;
        let folder = self.folder();
        for part in ["lib", "log", "cni", "volumes"] {
            fs::create_dir_all(folder.join(part))?;
        }
        fs::write(
            folder.join("resolv.conf"),
            format!("nameserver {}\n", self.parts.network.host()),
        )?;
        write_json(&folder.join("cni/10-pods.conflist"), &self.cni())?;
        fs::write(folder.join("containerd.toml"), self.containerd())?;
        write_json(&folder.join("kubelet.json"), &self.kubelet())?;
        let proxy = proxy_configuration(&self.parts, self.name(), self.network.address);
        write_json(&folder.join("proxy.json"), &proxy)?;
        write_json(&folder.join("boot.json"), &serde_json::to_value(self.boot())?)
    }

    /// Starts the node. It has the files that it had before.
    pub fn start(&self) -> Result<()> {
        let mut command = Command::new("nsenter");
        command
            .arg(format!("--net=/run/netns/{}", self.network.namespace()))
            // If `unshare` is killed, the kernel kills the first process of the node, and with it all others.
            .args(["unshare", "--mount", "--pid", "--fork", "--uts", "--ipc", "--mount-proc"])
            .args(["--kill-child", "--"])
            .args(roles::node(&self.folder().join("boot.json"))?);
        self.parts.processes.spawn(self.name(), command.envs(GO_ENVIRONMENT))
    }

    /// Crashes the node: kills all its processes at once. Only data that they have passed to the kernel reaches the
    /// disk.
    pub fn crash(&self) -> Result<()> {
        self.parts.processes.kill(self.name())?;
        cgroups::make_empty(self.name())
    }

    /// Disconnects the node from the network.
    pub fn disconnect(&self) -> Result<()> {
        self.network.disconnect()
    }

    /// Connects the node to the network again.
    pub fn reconnect(&self) -> Result<()> {
        self.network.reconnect()
    }

    /// Blocks all outgoing packets of the node and its pods. They still receive packets.
    pub fn block_outgoing(&self) -> Result<()> {
        self.network.block_outgoing()
    }

    /// Allows outgoing packets again.
    pub fn unblock_outgoing(&self) -> Result<()> {
        self.network.unblock_outgoing()
    }

    /// A command that runs on the machine, but in the network namespace of the node.
    #[must_use]
    pub fn command(&self, program: &Path) -> tokio::process::Command {
        let mut command = tokio::process::Command::new("nsenter");
        command.arg(format!("--net=/run/netns/{}", self.network.namespace())).arg(program);
        command
    }

    /// Imports the images of an OCI archive.
    pub async fn load(&self, archive: &Path) -> Result<()> {
        let init = self.parts.processes.init_of(self.name())?;
        let mut command = tokio::process::Command::new("nsenter");
        command
            .arg(format!("--target={}", init.as_raw_pid()))
            .arg("--mount")
            .arg(self.parts.binaries.path("ctr"))
            .args(["--namespace=k8s.io", "images", "import", "--local"])
            .arg(archive);
        run_async(&mut command)
            .await
            .with_context(|| format!("{} cannot load {}", self.name(), archive.display()))?;
        Ok(())
    }

    /// The anonymous memory of a container of the node, in bytes. File cache does not count: the kernel decides how
    /// much of the preallocated log it keeps.
    pub fn container_memory(&self, pod_uid: &str, container: &str) -> Result<u64> {
        let find = format!(
            "find /sys/fs/cgroup -type d -path '*{}/*{pod_uid}*/{container}'",
            cgroups::root_of(self.name())
        );
        let found = run("sh", &["-c", &find])?;
        for folder in found.lines().map(Path::new) {
            let Ok(statistics) = fs::read_to_string(folder.join("memory.stat")) else { continue };
            // The names in cgroup v1 and v2.
            let mut counters = statistics.lines().filter_map(|line| line.split_once(' '));
            if let Some((_, bytes)) =
                counters.find(|(name, _)| ["total_rss", "anon"].contains(name))
            {
                return Ok(bytes.parse()?);
            }
        }
        anyhow::bail!("{} has no container {container}", self.name())
    }

    fn boot(&self) -> Boot {
        let folder = self.folder();
        let kubelet = format!("--config={}", folder.join("kubelet.json").display());
        let kubeconfig = self.parts.credentials.kubeconfig(self.name());
        Boot {
            hostname: self.name().to_owned(),
            lib: folder.join("lib"),
            log: folder.join("log"),
            binaries: self.parts.binaries.folder().to_owned(),
            images: images(&self.parts.folder),
            api_ready: api_ready(&self.parts.folder),
            containerd_config: folder.join("containerd.toml"),
            kubelet: vec![
                kubelet,
                format!("--kubeconfig={}", kubeconfig.display()),
                format!("--hostname-override={}", self.name()),
                format!("--node-ip={}", self.network.address),
            ],
            proxy: vec![format!("--config={}", folder.join("proxy.json").display())],
            logs: self.parts.folder.join("log"),
        }
    }

    fn cni(&self) -> serde_json::Value {
        json!({
            "cniVersion": "1.0.0",
            "name": "pods",
            "plugins": [
                {
                    "type": "bridge",
                    "bridge": "cni0",
                    "isDefaultGateway": true,
                    "hairpinMode": true,
                    "ipam": { "type": "host-local", "ranges": [[{ "subnet": self.network.pods }]] },
                },
                { "type": "portmap", "capabilities": { "portMappings": true }, "backend": "nftables" },
            ],
        })
    }

    fn containerd(&self) -> String {
        let binaries = self.parts.binaries.folder().display();
        let cni = self.folder().join("cni");
        // `restrict_oom_score_adj` lets pods start on machines where root may not lower the OOM score of a process.
        // `disable_apparmor` is set because AppArmor profiles would have to be loaded into the kernel of the machine.
        format!(
            "version = 3
root = '/var/lib/containerd'
state = '/run/containerd'
imports = []
disabled_plugins = [
  'io.containerd.nri.v1.nri',
  'io.containerd.snapshotter.v1.blockfile',
  'io.containerd.snapshotter.v1.btrfs',
  'io.containerd.snapshotter.v1.devmapper',
  'io.containerd.snapshotter.v1.erofs',
  'io.containerd.snapshotter.v1.zfs',
  'io.containerd.tracing.processor.v1.otlp',
]
[grpc]
address = '/run/containerd/containerd.sock'
[plugins.'io.containerd.internal.v1.opt']
path = '/var/lib/containerd/opt'
[plugins.'io.containerd.cri.v1.images'.pinned_images]
sandbox = '{PAUSE_IMAGE}'
[plugins.'io.containerd.cri.v1.runtime']
disable_apparmor = true
restrict_oom_score_adj = true
stats_collect_period = '30s'
[plugins.'io.containerd.cri.v1.runtime'.cni]
bin_dirs = ['{binaries}']
conf_dir = '{cni}'
[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc]
runtime_type = 'io.containerd.runc.v2'
[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc.options]
BinaryName = '{binaries}/runc'
SystemdCgroup = false
",
            cni = cni.display(),
        )
    }

    fn kubelet(&self) -> serde_json::Value {
        json!({
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "address": self.network.address,
            "failCgroupV1": false,
            "cgroupDriver": "cgroupfs",
            "cgroupRoot": cgroups::root_of(self.name()),
            "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
            // No authentication is needed, because only this machine and its pods can reach the address.
            "authentication": { "anonymous": { "enabled": true }, "webhook": { "enabled": false } },
            "authorization": { "mode": "AlwaysAllow" },
            "clusterDomain": CLUSTER_DOMAIN,
            "clusterDNS": [self.parts.network.dns()],
            "resolvConf": self.folder().join("resolv.conf"),
            "failSwapOn": false,
            "healthzBindAddress": "127.0.0.1",
            // The node uses the disk of the machine. A nearly full disk must not delete images or evict pods.
            "imageGCHighThresholdPercent": 100,
            "evictionHard": {
                "memory.available": "100Mi",
                "nodefs.available": "1%",
                "imagefs.available": "1%",
                "nodefs.inodesFree": "1%",
            },
            // The controller manager treats a node as lost after 16 s. The node must renew its lease in much less time.
            "nodeStatusUpdateFrequency": "4s",
            "nodeLeaseDurationSeconds": 12,
            // Otherwise each update would also write an unchanged status.
            "nodeStatusReportFrequency": "5m",
            "volumePluginDir": "/var/lib/kubelet/flex",
        })
    }
}

/// The folder of a node in the folder of the cluster.
#[must_use]
pub fn folder(cluster: &Path, node: &str) -> PathBuf {
    cluster.join("nodes").join(node)
}

/// The folder with the image archives that every node loads when it starts.
#[must_use]
pub fn images(cluster: &Path) -> PathBuf {
    cluster.join("images")
}

/// The file that exists when the API server is ready. Nodes wait for it before they start the kubelet, because a
/// kubelet that cannot reach the API server backs off for seconds.
#[must_use]
pub fn api_ready(cluster: &Path) -> PathBuf {
    cluster.join("api-ready")
}
