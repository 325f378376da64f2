//! Converts pages of the manual to shell scripts, with which the tests run their commands on a cluster.

use std::{fs, io};

use crate::images::workspace;

/// A page whose commands run on a cluster.
#[derive(Debug)]
pub struct Page {
    /// The path in the repository. A path that ends with `#Title` selects the section `## Title`.
    pub path: &'static str,
    /// A script that creates what the page assumes.
    before: &'static str,
    /// Parts of the commands and manifests, each with its replacement. A command after `:` does not run: another
    /// test runs it, or `node/tests/it/manual/not_run.txt` lists it.
    changes: &'static [(&'static str, &'static str)],
}

/// Removes the stores and both charts. The resource types stay, and the next installation must accept them.
/// The API server refuses to delete claims until its policies know the resource types, which it reads every 30 seconds.
const START_OVER: &str = "\
kubectl delete subscriptions.reckon.dev,eventstores --all
timeout 300 sh -c 'until kubectl delete pvc --all; do sleep 1; done'
helm uninstall reckon --namespace reckon-system --ignore-not-found --wait
helm uninstall reckon-crds --ignore-not-found
";

/// The images are on the nodes already. `crds/tests/it/manual.rs` checks the arguments of docker.
const IMAGES: [(&str, &str); 2] =
    [("registry.example.com/reckon", "reckon.dev"), ("docker buildx", ": docker buildx")];

/// The pages that install Reckon, in the order in which the test runs them.
pub const INSTALLATION: [Page; 5] = [
    Page { path: "operator/docs/install.md", before: START_OVER, changes: &IMAGES },
    // The page ends with the removal of the operator, which the next pages need.
    Page {
        path: "operator/docs/install.md#2. Install the charts",
        before: START_OVER,
        changes: &[("$REGISTRY", "reckon.dev")],
    },
    // The text before the first section has the manifest, which the reader saves as `orders.yaml`.
    Page { path: "README.md## Reckon", before: "", changes: &[] },
    Page {
        path: "README.md#On Kubernetes",
        before: "",
        changes: &[("kubectl apply --filename orders.yaml", "")],
    },
    Page {
        path: "operator/docs/upgrade.md",
        before: "",
        // For stores without an operator. `node/tests/it/manual` runs it.
        changes: &[("reckon raise-feature-level", ": reckon raise-feature-level")],
    },
];

/// The sections that use the files of a release. They run in the folder of these files.
pub const RELEASE: [Page; 5] = [
    Page {
        path: "node/docs/release.md#Install the programs",
        before: "",
        // The folder has only the architecture of this machine.
        changes: &[("amd64", "*")],
    },
    Page { path: "node/docs/release.md#Install with kubectl", before: "", changes: &[] },
    Page {
        path: "node/docs/release.md#Or install with Helm",
        before: "",
        // The tests keep both charts in this namespace.
        changes: &[(
            "install reckon-crds",
            "install -n reckon-system --create-namespace reckon-crds",
        )],
    },
    Page { path: "node/docs/release.md#Append a first event", before: "", changes: &[] },
    Page { path: "node/docs/release.md#Uninstall with kubectl", before: "", changes: &[] },
];

/// The pages that assume a store `orders` with three nodes, in the order in which the test runs them.
pub const STORE: [Page; 10] = [
    Page {
        path: "operator/docs/outside-access.md",
        before: "",
        changes: &[
            // Takes minutes. The test has put the program into the same folder.
            ("cargo install", ": cargo install"),
            ("--namespace shop", "--namespace $NAMESPACE"),
            ("reckon://shop/", "reckon://$NAMESPACE/"),
            ("--context production", "--context reckon-e2e"),
            // There is no plan yet. `recovery.md` has the same command.
            ("kubectl reckon orders approve", ": kubectl reckon orders approve"),
            // Both do not end. `e2e/tests/kubernetes/plugin.rs` forwards a port.
            ("logs --follow", "logs"),
            ("kubectl reckon orders port-forward", ": kubectl reckon orders port-forward"),
        ],
    },
    Page {
        path: "node/docs/recovery.md#Fenced members",
        before: "",
        // No member has data that is set aside. `node/tests/it/manual` runs the command without kubectl.
        changes: &[("kubectl reckon aside delete", ": kubectl reckon aside delete")],
    },
    Page {
        path: "node/docs/subscriptions.md#On Kubernetes",
        // The page consumes ten events.
        before: "for event in 1 2 3 4 5 6 7 8 9 10; do kubectl reckon orders append carts-1 --type ItemAdded; done\n",
        changes: &[],
    },
    Page {
        path: "charts/README.md",
        // The chart of Argo CD is not available. Any chart accepts these values.
        before: "helm create ~/argo-cd\n",
        changes: &[
            (
                "helm upgrade argocd argo/argo-cd --namespace argocd --version INSTALLED_VERSION --reuse-values",
                "helm template argocd ~/argo-cd",
            ),
            // The page names files relative to its own folder.
            ("=reckon/files/", "=charts/reckon/files/"),
        ],
    },
    Page {
        path: "node/docs/capacity.md#On Kubernetes",
        before: "",
        // The first command of the page has increased the size to 20 GiB, and volumes never shrink.
        changes: &[("size: 10Gi", "size: 20Gi")],
    },
    Page { path: "node/docs/retention.md#On Kubernetes", before: "", changes: &[] },
    Page { path: "node/docs/recovery.md#Replace a lost member", before: "", changes: &[] },
    Page {
        path: LOST_QUORUM,
        before: "NONCE=$(kubectl get evs orders -o jsonpath='{.status.remediation.nonce}')\n",
        changes: &[
            ("approve 5f1c9a", "approve $NONCE"),
            (r#""approve":"5f1c9a""#, r#""approve":"'$NONCE'""#),
        ],
    },
    Page {
        path: "operator/docs/security.md",
        before: "",
        changes: &[
            // The application does not exist. This image is on the nodes.
            ("registry.example.com/checkout:1", "reckon.dev/pause:1"),
            // Only the API server checks this, because the nodes would connect to the provider.
            (
                "<<'END'\nspec:\n  access:\n    oidc:",
                "--dry-run=server <<'END'\nspec:\n  access:\n    oidc:",
            ),
        ],
    },
    Page { path: "node/docs/backups.md#On Kubernetes", before: "", changes: &[] },
];

/// The page that creates its own store `orders`, with one node.
pub const DATA: Page = Page {
    path: "operator/docs/data.md",
    before: "ln -s reckon ~/.cargo/bin/kubectl-reckon\n",
    changes: &[],
};

/// The section about the PostgreSQL sink. It runs in a folder with the page's `setup.sql`.
pub const READ_MODELS: Page =
    Page { path: "node/docs/read-models.md#On Kubernetes", before: "", changes: &[] };

/// The section with the Job that moves a table from PostgreSQL.
pub const MOVING: Page = Page {
    path: "node/docs/moving.md#On Kubernetes",
    before: "",
    changes: &[
        ("registry.example.com/reckon", "reckon.dev"),
        ("kubectl apply -f - <<'END'", "kubectl apply -f - <<END"),
        ("orders.shop.svc", "orders.$NAMESPACE.svc"),
        ("reckon://shop/", "reckon://$NAMESPACE/"),
    ],
};

/// The section that restarts and scales a store `orders`. The test begins with one node, which restarts quickly.
pub const OPERATIONS: Page = Page {
    path: "operator/docs/production.md#Change a running store",
    before: "",
    changes: &[("--replicas=5", "--replicas=3"), ("--timeout=10m", "--timeout=3m")],
};

/// The sections about a standby: its creation, a planned switch, a disaster, and the drill.
pub const STANDBY: [Page; 4] = [
    Page { path: "node/docs/standby.md#On Kubernetes", before: "", changes: &[] },
    Page { path: "node/docs/disaster.md#Planned switch", before: "", changes: &[] },
    Page { path: "node/docs/disaster.md#Disaster", before: "", changes: &[] },
    Page { path: "node/docs/disaster.md#Drill", before: "", changes: &[] },
];

/// The page that assumes a lost quorum, which the test has to cause.
pub const LOST_QUORUM: &str = "node/docs/recovery.md#Lost quorum on Kubernetes";

impl Page {
    /// The script with all commands of the page, in their order. It also applies the manifests.
    pub fn script(&self) -> io::Result<String> {
        let mut script = self.documented_script()?;
        for (documented, replacement) in self.changes {
            script = script.replace(documented, replacement);
        }
        Ok(format!("{}{script}", self.before))
    }

    fn documented_script(&self) -> io::Result<String> {
        let (file, title) = self.path.split_once('#').unwrap_or((self.path, ""));
        let text = fs::read_to_string(workspace().join(file))?;
        let is_selected =
            |section: &&str| title.is_empty() || section.lines().next() == Some(title);
        let text: String = text.split("\n## ").filter(is_selected).collect();
        let mut script = String::new();
        let blocks = text.split("\n```").skip(1).step_by(2);
        for (language, code) in blocks.filter_map(|block| block.split_once('\n')) {
            match language {
                "sh" => script.extend([code, "\n"]),
                "yaml" => script.push_str(&apply(code)),
                _ => {}
            }
        }
        Ok(script)
    }
}

/// The command that applies a manifest. Some pages show only the `spec` of a store, or the `rules` of a role.
fn apply(manifest: &str) -> String {
    const ROLE: &str =
        "apiVersion: rbac.authorization.k8s.io/v1\nkind: Role\nmetadata: {name: reader}\n";
    let (command, header) = if manifest.starts_with("spec:") {
        ("kubectl patch evs orders --type merge --patch-file /dev/stdin", "")
    } else if manifest.starts_with("rules:") {
        ("kubectl apply -f -", ROLE)
    } else {
        ("kubectl apply -f -", "")
    };
    format!("{command} <<'END'\n{header}{manifest}\nEND\n")
}

/// The script with all commands in the notes that Helm prints after an installation. Each begins a paragraph.
pub fn notes_script(notes: &str) -> String {
    let paragraphs = notes.split("\n\n");
    let commands = paragraphs.filter(|it| it.starts_with("helm ") || it.starts_with("kubectl "));
    commands.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_change_applies_to_its_page() {
        for page in INSTALLATION.iter().chain(&RELEASE).chain(&STORE).chain(&STANDBY).chain([
            &DATA,
            &MOVING,
            &OPERATIONS,
            &READ_MODELS,
        ]) {
            let script = page.documented_script().unwrap();
            assert!(!script.is_empty(), "{} has no commands", page.path);
            for (documented, _) in page.changes {
                assert!(script.contains(documented), "{} has no `{documented}`", page.path);
            }
        }
    }

    #[test]
    fn notes_contain_commands_without_indentation() {
        let notes = fs::read_to_string(workspace().join("charts/reckon/templates/NOTES.txt"));
        let notes = notes.unwrap();
        let commands = notes_script(&notes);
        for program in ["helm ", "kubectl "] {
            let shown = notes.lines().filter(|line| line.trim_start().starts_with(program));
            let run = commands.lines().filter(|line| line.starts_with(program));
            assert_eq!(shown.count(), run.count(), "a command is indented or not in a paragraph");
        }
    }
}
