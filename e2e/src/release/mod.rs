//! Makes the files of a release, for `cargo release-files` and for the test that installs them.

mod charts;
mod registry;

use std::{
    collections::BTreeMap,
    fmt::Write,
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail, ensure};
use tempfile::TempDir;
use tokio::process::Command;

pub use self::registry::Registry;
use crate::{
    command::run_async,
    images::{CONNECT, PLUGIN, Programs, VERSION, workspace},
    oci::{architecture, sha256_hex},
    progress::Progress,
};

/// The folders in `node/clients`.
const LANGUAGES: [&str; 3] = ["python", "typescript", "go"];

/// The files of a release while they are made. They appear in their folder only with [`Self::finish`], so a failure
/// leaves no incomplete release.
#[derive(Debug)]
pub struct ReleaseFiles {
    folder: PathBuf,
    scratch: TempDir,
    /// The paths in the scratch folder, by their names in the release.
    files: BTreeMap<String, PathBuf>,
    registry: Registry,
    progress: Progress,
}

impl ReleaseFiles {
    /// Fails unless `folder` is new or empty: other files would be published with the release.
    pub fn begin(folder: &Path, registry: Registry, progress: Progress) -> Result<Self> {
        let shown = folder.display();
        fs::create_dir_all(folder).with_context(|| format!("cannot create {shown}"))?;
        if let Some(entry) = fs::read_dir(folder)?.next() {
            bail!("the folder {shown} must be empty, but has {}", entry?.file_name().display());
        }
        let scratch = tempfile::tempdir()?;
        Ok(Self { folder: folder.to_owned(), scratch, files: BTreeMap::new(), registry, progress })
    }

    /// Adds both packaged charts and `install.yaml`.
    pub fn add_charts(&mut self, helm: &Path) -> Result<()> {
        let folder = self.begin_part("charts")?;
        charts::write(helm, &self.registry, &folder)?.into_iter().try_for_each(|it| self.add(it))
    }

    /// Adds the packages of the clients.
    pub async fn add_clients(&mut self) -> Result<()> {
        for language in LANGUAGES {
            let folder = self.begin_part(language)?;
            let make = workspace().join("node/clients").join(language).join("make");
            let mut command = Command::new(&make);
            self.progress
                .during("packaging", run_async(command.arg("package").arg(&folder)))
                .await?;
            let before = self.files.len();
            for entry in fs::read_dir(&folder)? {
                self.add(entry?.path())?;
            }
            ensure!(self.files.len() > before, "{} wrote no package", make.display());
        }
        Ok(())
    }

    /// Adds the images, and an archive of the programs for users. Needs [`Programs::build_with_plugin`].
    pub async fn add_programs(&mut self, programs: &Programs) -> Result<()> {
        let suffix = format!("{VERSION}-linux-{}", architecture());
        let folder = self.begin_part("images")?;
        for image in programs.images_for(self.registry.as_str(), &folder)? {
            let name = image.archive.file_stem().context("the image has no file name")?;
            let path = folder.join(format!("image-{}-{suffix}.tar", name.display()));
            fs::rename(&image.archive, &path)?;
            self.add(path)?;
        }

        let folder = self.begin_part("programs")?;
        programs.copy(PLUGIN, &folder.join("reckon"))?;
        programs.copy("reckon-node", &folder.join("reckon-node"))?;
        programs.copy(CONNECT, &folder.join(CONNECT))?;
        symlink("reckon", folder.join(PLUGIN))?;
        fs::copy(workspace().join("LICENSE"), folder.join("LICENSE"))?;
        let archive = format!("reckon-{suffix}.tar.gz");
        let mut tar = Command::new("tar");
        tar.current_dir(&folder)
            .args(["--create", "--gzip", "--owner=0", "--group=0", "--mode=u=rwX,go=rX"])
            .args(["--file", &archive, "reckon", PLUGIN, "reckon-node", CONNECT, "LICENSE"]);
        run_async(&mut tar).await?;
        self.add(folder.join(archive))
    }

    /// Writes the files and `SHA256SUMS` into the folder, and returns their paths.
    pub fn finish(self) -> Result<Vec<PathBuf>> {
        let write = |name: &str, content: &[u8]| {
            let path = self.folder.join(name);
            fs::write(&path, content)
                .with_context(|| format!("cannot write {}", path.display()))?;
            anyhow::Ok(path)
        };
        let (mut paths, mut checksums) = (Vec::new(), String::new());
        for (name, source) in &self.files {
            let content = fs::read(source)?;
            writeln!(checksums, "{}  {name}", sha256_hex(&content))?;
            paths.push(write(name, &content)?);
        }
        paths.push(write("SHA256SUMS", checksums.as_bytes())?);
        Ok(paths)
    }

    /// Each part has its own folder, because Helm and npm name their packages alike.
    fn begin_part(&self, name: &str) -> Result<PathBuf> {
        self.progress.print(format_args!("packaging: {name}"));
        let folder = self.scratch.path().join(name);
        fs::create_dir(&folder)?;
        Ok(folder)
    }

    fn add(&mut self, path: PathBuf) -> Result<()> {
        let name = path.file_name().filter(|_| path.is_file());
        let name = name.with_context(|| format!("{} is not a file", path.display()))?;
        let name = name.display().to_string();
        ensure!(!self.files.contains_key(&name), "two files of the release have the name {name}");
        self.files.insert(name, path);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::images::REGISTRY;

    fn begin(folder: &Path) -> Result<ReleaseFiles> {
        ReleaseFiles::begin(folder, REGISTRY.parse()?, Progress::start())
    }

    #[test]
    fn folder_with_files_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("notes"), "").unwrap();
        let error = begin(folder.path()).unwrap_err().to_string();
        assert!(error.ends_with("must be empty, but has notes"), "{error}");
    }

    #[test]
    fn repeated_name_fails_and_leaves_no_files() {
        let folder = tempfile::tempdir().unwrap();
        let mut files = begin(folder.path()).unwrap();
        files.add(workspace().join("README.md")).unwrap();
        let error = files.add(workspace().join("charts/README.md")).unwrap_err();
        assert_eq!(error.to_string(), "two files of the release have the name README.md");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
    }
}
