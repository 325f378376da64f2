//! Makes the files of a release, and follows `node/docs/release.md` in a folder that has only these files.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Instant,
};

use anyhow::{Result, ensure};
use reckon_e2e::{
    images::{Profile, VERSION},
    manual::RELEASE,
    release::ReleaseFiles,
};

use crate::{manual::Reader, suite::Fixture};

/// No registry listens there, so the pods can get these images only from the archives of the release.
pub const REGISTRY: &str = "localhost:21500/team";

/// Leaves a cluster without Reckon, also without its resource types.
const REMOVE_INSTALLATION: &str = "\
helm uninstall reckon reckon-crds --namespace reckon-system --ignore-not-found --no-hooks
kubectl delete -f install.yaml --ignore-not-found
";

/// The API server refuses to delete claims until its policies know the new resource types.
const REMOVE_STORE: &str = "\
kubectl delete eventstore orders
timeout 300 sh -c 'until kubectl delete pvc --all; do sleep 1; done'
";

/// Asks an API server that does not run, with the given `nsswitch.conf`.
const CONNECT_BY_NAME: &str = "\
export KUBECONFIG=$PWD/absent-cluster
kubectl config set-cluster absent --server http://localhost:1
kubectl config set-context absent --cluster absent
kubectl config use-context absent
unshare --net --mount sh -ec '
    ip link set lo up
    mount --bind nsswitch.conf /etc/nsswitch.conf
    kubectl-reckon orders count 2>&1 || true'
";

pub async fn release_files_install_by_kubectl_and_helm(fixture: Arc<Fixture>) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let files = make_files(&fixture, folder.path()).await?;
    let manifest = fs::read_to_string(folder.path().join("install.yaml"))?;
    for text in ["helm.sh/hook", "managed-by: Helm", "MutatingAdmissionPolicy"] {
        ensure!(!manifest.contains(text), "install.yaml contains `{text}`");
    }

    let [programs, kubectl, helm, first_event, uninstall] = &RELEASE;
    let reader = Reader::in_folder(&fixture, folder.path()).await?;
    let begun = Instant::now();
    let checked = reader.run_page(programs).await?;
    ensure!(checked.matches(": OK\n").count() == files.len() - 1, "checksums:\n{checked}");
    let node = reader.run("reckon-node --version").await?;
    ensure!(node.trim() == format!("reckon-node {VERSION}"), "{node}");
    // Static programs find `localhost` whatever the file says.
    let services = if Profile::of_tests()? == Profile::Released { "absent" } else { "files" };
    let said =
        reader.run(&format!("echo 'hosts: {services}' > nsswitch.conf\n{CONNECT_BY_NAME}")).await?;
    ensure!(said.contains("the API server is not reachable: Connection refused"), "{said}");
    load_images(&fixture, &files).await?;
    let took = begun.elapsed();
    fixture.progress.print(format_args!("programs and images installed in {took:.1?}"));

    for (tool, page) in [("kubectl", kubectl), ("Helm", helm)] {
        reader.run(REMOVE_INSTALLATION).await?;
        let begun = Instant::now();
        reader.run_page(page).await?;
        let operator = begun.elapsed();
        let printed = reader.run_page(first_event).await?;
        fixture.progress.print(format_args!(
            "by {tool}: operator ready after {operator:.1?}, first event read after {:.1?}",
            begun.elapsed()
        ));
        ensure!(printed.matches(r#"{"sku": "a1"}"#).count() == 1, "not one event:\n{printed}");
        check_images(&reader).await?;
        if tool == "kubectl" {
            let deleted = reader.run_page(uninstall).await?;
            ensure!(deleted.contains("deployment.apps"), "the operator remains:\n{deleted}");
            ensure!(!deleted.contains("customresourcedefinition"), "{deleted}");
            ensure!(reader.run("kubectl reckon orders count").await?.trim() == "1");
            // As in an upgrade, the file is applied over existing types.
            reader.run_page(kubectl).await?;
        }
        reader.run(REMOVE_STORE).await?;
    }
    fixture.kubernetes.install(fixture.progress).await
}

pub async fn make_files(fixture: &Fixture, folder: &Path) -> Result<Vec<PathBuf>> {
    let (cluster, programs) = fixture.local_programs()?;
    let mut files = ReleaseFiles::begin(folder, REGISTRY.parse()?, fixture.progress)?;
    files.add_charts(&cluster.program("helm"))?;
    files.add_clients().await?;
    files.add_programs(programs).await?;
    files.finish()
}

/// Loads the images among the files of a release on every node.
pub async fn load_images(fixture: &Fixture, files: &[PathBuf]) -> Result<()> {
    for image in files.iter().filter(|file| file.extension().is_some_and(|it| it == "tar")) {
        fixture.local_cluster()?.load(image).await?;
    }
    Ok(())
}

/// The nodes also have the images of the other tests, so a ready pod does not prove that it uses the release.
async fn check_images(reader: &Reader<'_>) -> Result<()> {
    let list = "kubectl get pods -o jsonpath='{.items[*].spec..image} '";
    let listed = reader.run(&format!("{list}\n{list} --namespace reckon-system")).await?;
    let used: BTreeSet<_> = listed.split_whitespace().map(str::to_owned).collect();
    let released = ["node", "operator"].map(|name| format!("{REGISTRY}/{name}:{VERSION}"));
    ensure!(used == BTreeSet::from(released), "the pods use {used:?}");
    Ok(())
}
