//! Builds the programs of Reckon and their images. A release image contains static binaries, and certificates if it is
//! for nodes or sinks, like the images that the Dockerfile builds.
//!
//! Tests and demonstrations use the programs that cargo has built for them anyway, with the shared libraries that these
//! need, because a second build would take longer than the tests. There is also an image of the receiver, a service that
//! sinks deliver to.

use std::{
    collections::HashMap,
    path::{Path, PathBuf},
    process::Stdio,
};

use anyhow::{Context, Result, bail};
use reckon_e2e_launcher::{BUILD_AS_TESTED, cargo};
use serde_json::Value;
use tokio::process::Command;

use crate::{command::run, oci::Image, progress::Progress};

/// The version of all packages in this repository.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The registry in the default names of the images.
pub const REGISTRY: &str = "reckon.dev";

/// The name of the command line with the plugin of kubectl.
pub const PLUGIN: &str = "kubectl-reckon";

/// The next patch version. Stores can be upgraded to it. They cannot be changed to an older version, because they have
/// the newest feature level.
pub fn next_version() -> String {
    let patch: u64 =
        env!("CARGO_PKG_VERSION_PATCH").parse().expect("the patch version is a number");
    let minor = concat!(env!("CARGO_PKG_VERSION_MAJOR"), ".", env!("CARGO_PKG_VERSION_MINOR"));
    format!("{minor}.{}", patch + 1)
}

/// The certificate authorities that nodes trust, on this machine and in images. The file is from the Debian package
/// `ca-certificates`.
const CERTIFICATES: &str = "etc/ssl/certs/ca-certificates.crt";

/// The environment variable that selects the programs for the pods of tests. `tested`, the default: the programs that
/// `cargo test` builds. `released`: release builds, for measurements. An absolute path: the programs in this folder.
pub const PROGRAMS_VARIABLE: &str = "RECKON_E2E_PROGRAMS";

/// The last release without TLS.
pub const VERSION_WITHOUT_TLS: &str = "0.1.0";

/// The environment variable with the path of `reckon-node` of an earlier release. Its `reckon` is in the same folder.
const EARLIER_VARIABLE: &str = "EARLIER_RECKON_NODE";

/// The user of containers. Not root, because clusters can refuse pods that run as root.
const USER: u32 = 65532;

/// The variables with which `reckon-node dev` works in a container: published ports lead to the address of the
/// container, not to its loopback interface. The same as in `node/Dockerfile`.
const DEV_ENVIRONMENT: [&str; 3] =
    ["RECKON_DEV_HOST=::", "RECKON_DEV_INSECURE=true", "RECKON_DEV_DATA=/data"];

/// The programs in the image of a node. A container runs the first one.
const NODE_PROGRAMS: [&str; 2] = ["reckon-node", "reckon"];

/// The program of the PostgreSQL sink, and its package.
pub const CONNECT: &str = "reckon-connect";

/// An image that was written as an archive.
#[derive(Clone, Debug)]
pub struct Built {
    /// Repository and tag.
    pub reference: String,
    /// The path of the archive.
    pub archive: PathBuf,
    /// The uncompressed size in bytes.
    pub size_bytes: u64,
}

/// The paths of the built programs, by name.
#[derive(Clone, Debug)]
pub struct Programs {
    profile: Profile,
    paths: HashMap<String, PathBuf>,
}

/// An earlier release.
#[derive(Clone, Debug)]
pub struct Release {
    /// The version that its programs report.
    pub version: String,
    programs: Programs,
}

impl Release {
    /// The path of its command line.
    pub fn command_line(&self) -> Result<&Path> {
        self.programs.path("reckon")
    }

    /// Writes all its images into `folder`, with the names that its charts use for this registry.
    pub fn images_for(&self, registry: &str, folder: &Path) -> Result<Vec<Built>> {
        self.programs.images_of_version(registry, folder, &self.version)
    }

    /// Writes the image of its nodes into `folder`. It has its own name, because this tree may have the same version.
    pub fn node_image(&self, folder: &Path) -> Result<Built> {
        self.programs.image(folder, REGISTRY, "earlier-node", &NODE_PROGRAMS, &self.version)
    }

    /// The same for its operator.
    pub fn operator_image(&self, folder: &Path) -> Result<Built> {
        self.programs.image(
            folder,
            REGISTRY,
            "earlier-operator",
            &["reckon-operator"],
            &self.version,
        )
    }
}

/// How the programs are built.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Profile {
    /// As they are released: for images and measurements.
    Released,
    /// With the cargo profile `dev`: for tests and demonstrations. Operators have failpoints, which tests can enable.
    Tested,
}

impl Profile {
    /// The profile in `RECKON_E2E_PROGRAMS`. Fails if the value is invalid.
    pub fn of_tests() -> Result<Self> {
        let named = std::env::var_os(PROGRAMS_VARIABLE).unwrap_or_default();
        match &*named.to_string_lossy() {
            "" | "tested" => Ok(Self::Tested),
            "released" => Ok(Self::Released),
            folder if folder.starts_with('/') => Ok(Self::Tested),
            other => bail!(
                "{PROGRAMS_VARIABLE} is `{other}`, must be `tested`, `released` or an absolute path"
            ),
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Released => "released",
            Self::Tested => "tested",
        }
    }

    /// The arguments of cargo.
    fn arguments(self, host: &str) -> Vec<&str> {
        match self {
            Self::Released => {
                // With an explicit target, the flags for static linking do not apply to build scripts and macros, which
                // must not be static.
                let mut arguments = vec!["build", "--release", "--bins", "--target", host];
                arguments.extend(PACKAGES.iter().flat_map(|(package, _)| ["--package", package]));
                // Without the default features, like the image of a node: `kubectl reckon` is not needed in a pod.
                arguments.extend(["--no-default-features", "--features=reckon-node/jemalloc"]);
                arguments
            }
            Self::Tested => {
                let programs = PACKAGES.iter().flat_map(|(_, program)| ["--bin", program]);
                BUILD_AS_TESTED.into_iter().chain(programs).collect()
            }
        }
    }
}

/// The packages with their programs.
const PACKAGES: [(&str, &str); 5] = [
    (CONNECT, CONNECT),
    ("reckon-node", "reckon-node"),
    ("reckon-operator", "reckon-operator"),
    ("reckon-cli", "reckon"),
    ("reckon-e2e-receiver", "receiver"),
];

impl Programs {
    /// Builds the programs. Takes little time if nothing has changed.
    pub async fn build(profile: Profile, progress: Progress) -> Result<Self> {
        Self::run_cargo(profile, &[], REGISTRY, progress).await
    }

    /// Like [`Self::build`], and also builds the program [`PLUGIN`]. Released programs name the image in `registry`.
    pub async fn build_with_plugin(
        profile: Profile,
        registry: &str,
        progress: Progress,
    ) -> Result<Self> {
        let mut programs;
        let plugin;
        if profile == Profile::Released {
            // Both builds select the same packages, so they share their dependencies. The second replaces `reckon`.
            let first =
                Self::run_cargo(profile, &["--features=reckon-cli/kubectl"], registry, progress)
                    .await?;
            plugin = first.path("reckon")?.with_file_name(PLUGIN);
            first.copy("reckon", &plugin)?;
            programs = Self::run_cargo(profile, &[], registry, progress).await?;
        } else {
            programs = Self::build(profile, progress).await?;
            plugin = programs.path("reckon")?.to_owned();
        }
        programs.paths.insert(PLUGIN.to_owned(), plugin);
        Ok(programs)
    }

    async fn run_cargo(
        profile: Profile,
        features: &[&str],
        registry: &str,
        progress: Progress,
    ) -> Result<Self> {
        progress
            .print(format_args!("building the programs of Reckon (profile `{}`)", profile.name()));
        let host = run("rustc", &["-vV"])?;
        let host = host.lines().find_map(|line| line.strip_prefix("host: "));
        let host = host.context("`rustc -vV` does not report the host")?;
        let mut command = Command::from(cargo());
        if profile == Profile::Released {
            let flags = format!("CARGO_TARGET_{}_RUSTFLAGS", host.to_uppercase().replace('-', "_"));
            command.env(flags, "-C target-feature=+crt-static");
        }
        if registry != REGISTRY {
            command.env("RELEASED_NODE_IMAGE", format!("{registry}/node:{VERSION}"));
        }
        command
            .current_dir(workspace())
            .args(profile.arguments(host))
            .args(features)
            .arg("--message-format=json-render-diagnostics")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            // Show the progress of cargo to the user.
            .stderr(Stdio::inherit())
            .kill_on_drop(true);
        let output = command.spawn().context("cannot run cargo")?.wait_with_output().await?;
        if !output.status.success() {
            bail!("building Reckon failed");
        }
        let mut paths = HashMap::new();
        for line in String::from_utf8_lossy(&output.stdout).lines() {
            let Ok(message) = serde_json::from_str::<Value>(line) else { continue };
            let program =
                message["target"]["kind"][0] == "bin" && message["profile"]["test"] == false;
            if let (true, Some(name), Some(path)) =
                (program, message["target"]["name"].as_str(), message["executable"].as_str())
            {
                paths.insert(name.to_owned(), PathBuf::from(path));
            }
        }
        Ok(Self { profile, paths })
    }

    /// The programs in the folder of the running program, where `cargo demo` has built them.
    pub fn beside_this_program() -> Result<Self> {
        let own = std::env::current_exe().context("cannot find the path of this executable")?;
        Ok(Self::in_folder(own.parent().context("this executable is in no folder")?))
    }

    /// The programs that `RECKON_E2E_PROGRAMS` selects.
    pub async fn of_tests(progress: Progress) -> Result<Self> {
        match std::env::var_os(PROGRAMS_VARIABLE).map(PathBuf::from) {
            Some(folder) if folder.is_absolute() => Ok(Self::in_folder(&folder)),
            _ => Self::build_with_plugin(Profile::of_tests()?, REGISTRY, progress).await,
        }
    }

    fn in_folder(folder: &Path) -> Self {
        let paths = PACKAGES.iter().map(|(_, name)| ((*name).to_owned(), folder.join(name)));
        Self { profile: Profile::Tested, paths: paths.filter(|(_, path)| path.exists()).collect() }
    }

    /// The programs of the earlier release that `EARLIER_RECKON_NODE` names.
    pub fn of_earlier_release() -> Result<Release> {
        let named = std::env::var_os(EARLIER_VARIABLE).filter(|path| !path.is_empty());
        let node = PathBuf::from(named.with_context(|| format!("{EARLIER_VARIABLE} is not set"))?);
        let printed = run(&node, &["--version"]).context(EARLIER_VARIABLE)?;
        let version = printed.split_whitespace().last().unwrap_or_default().to_owned();
        let command_line = node.with_file_name("reckon");
        let mut paths = Self::in_folder(node.parent().context(EARLIER_VARIABLE)?).paths;
        for (name, path) in NODE_PROGRAMS.into_iter().zip([node, command_line]) {
            let printed = run(&path, &["--version"]).context(EARLIER_VARIABLE)?;
            let (found, expected) = (printed.trim(), format!("{name} {version}"));
            if found != expected {
                bail!("{EARLIER_VARIABLE}: {} is `{found}`, must be `{expected}`", path.display());
            }
            paths.insert(name.to_owned(), path);
        }
        // Images of this profile include the shared libraries.
        Ok(Release { version, programs: Self { profile: Profile::Tested, paths } })
    }

    /// How the programs were built.
    #[must_use]
    pub const fn profile(&self) -> Profile {
        self.profile
    }

    /// The path of one program.
    pub fn path(&self, name: &str) -> Result<&Path> {
        self.paths
            .get(name)
            .map(PathBuf::as_path)
            .with_context(|| format!("cargo did not build {name}"))
    }

    /// Copies one program without its debug information, which makes it several times smaller.
    pub fn copy(&self, name: &str, target: &Path) -> Result<()> {
        let path = self.path(name)?;
        if self.profile == Profile::Released {
            std::fs::copy(path, target)
                .with_context(|| format!("cannot write {}", target.display()))?;
        } else {
            run("strip", &["-o", &target.to_string_lossy(), &path.to_string_lossy()])?;
        }
        Ok(())
    }

    /// Writes the images of a release into `folder`. Without that of [`CONNECT`] if it is not built, as in `cargo demo`.
    pub fn images(&self, folder: &Path) -> Result<Vec<Built>> {
        self.images_for(REGISTRY, folder)
    }

    /// Like [`Self::images`], with another registry in their names.
    pub fn images_for(&self, registry: &str, folder: &Path) -> Result<Vec<Built>> {
        self.images_of_version(registry, folder, VERSION)
    }

    fn images_of_version(
        &self,
        registry: &str,
        folder: &Path,
        version: &str,
    ) -> Result<Vec<Built>> {
        [("node", &NODE_PROGRAMS[..]), ("operator", &["reckon-operator"])]
            .into_iter()
            .chain(self.paths.contains_key(CONNECT).then_some(("connect", &[CONNECT][..])))
            .map(|(name, programs)| self.image(folder, registry, name, programs, version))
            .collect()
    }

    /// Writes the image of a node into `folder`, with `version` as its tag.
    pub fn node_image(&self, folder: &Path, version: &str) -> Result<Built> {
        self.image(folder, REGISTRY, "node", &NODE_PROGRAMS, version)
    }

    /// Writes the image of the operator into `folder`, with `version` as its tag.
    pub fn operator_image(&self, folder: &Path, version: &str) -> Result<Built> {
        self.image(folder, REGISTRY, "operator", &["reckon-operator"], version)
    }

    /// Writes the image of the service that sinks deliver to into `folder`.
    pub fn receiver_image(&self, folder: &Path) -> Result<Built> {
        self.image(folder, REGISTRY, "receiver", &["receiver"], VERSION)
    }

    /// Writes an image with these programs. A container runs the first one.
    fn image(
        &self,
        folder: &Path,
        registry: &str,
        name: &str,
        programs: &[&str],
        version: &str,
    ) -> Result<Built> {
        std::fs::create_dir_all(folder)?;
        let reference = format!("{registry}/{name}:{version}");
        let archive = folder.join(format!("{name}.tar"));
        let mut files = Vec::new();
        for program in programs {
            let path = self.path(program)?;
            match self.profile {
                Profile::Released => files.push((path.to_owned(), (*program).to_owned())),
                Profile::Tested => {
                    let stripped = folder.join(program);
                    self.copy(program, &stripped)?;
                    files.push((stripped, (*program).to_owned()));
                    files.extend(libraries(path)?);
                }
            }
        }
        files.sort();
        files.dedup();
        let (mut folders, mut environment) = (Vec::new(), Vec::new());
        if programs == NODE_PROGRAMS || programs == [CONNECT] {
            files.push((Path::new("/").join(CERTIFICATES), CERTIFICATES.to_owned()));
        }
        if programs == NODE_PROGRAMS {
            folders.push("data".to_owned());
            // That release refuses these variables as unknown.
            if !reference.ends_with(&format!(":{VERSION_WITHOUT_TLS}")) {
                environment.extend(DEV_ENVIRONMENT.map(str::to_owned));
            }
        }
        let image = Image {
            reference: reference.clone(),
            files,
            folders,
            entrypoint: vec![format!("/{}", programs[0])],
            environment,
            user: USER,
        };
        let size_bytes = image.write(&archive)?;
        Ok(Built { reference, archive, size_bytes })
    }
}

/// The shared libraries of a program, each with its path on this machine and in the image.
fn libraries(program: &Path) -> Result<Vec<(PathBuf, String)>> {
    Ok(place_libraries(&run("ldd", &[&program.to_string_lossy()])?))
}

/// Reads the output of `ldd`. An image has no `ld.so.cache`, so its loader searches only the standard folders. Therefore
/// all libraries go beside the C library. The loader itself keeps its path.
fn place_libraries(listed: &str) -> Vec<(PathBuf, String)> {
    let find_path =
        |line: &str| line.split_whitespace().find(|word| word.starts_with('/')).map(PathBuf::from);
    let libc =
        listed.lines().find(|line| line.trim_start().starts_with("libc.")).and_then(find_path);
    let place = |line: &str| {
        let path = find_path(line)?;
        let in_image = match (&libc, line.split_once(" => ")) {
            (Some(libc), Some((name, _))) => libc.with_file_name(name.trim()),
            _ => path.clone(),
        };
        Some((path, in_image.to_string_lossy().trim_start_matches('/').to_owned()))
    };
    listed.lines().filter_map(place).collect()
}

/// The root of the repository.
#[must_use]
pub fn workspace() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("this crate lies in the workspace")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(file: &str) -> String {
        std::fs::read_to_string(workspace().join(file)).unwrap()
    }

    #[test]
    fn libraries_of_other_folders_go_beside_libc() {
        let listed = "\tlinux-vdso.so.1 (0x1)\n\tlibgcc_s.so.1 => /own/libgcc_s.so.1 (0x2)\n\
                      \tlibc.so.6 => /lib/gnu/libc.so.6 (0x3)\n\t/lib64/ld.so.2 (0x4)\n";
        let expected = [
            ("/own/libgcc_s.so.1", "lib/gnu/libgcc_s.so.1"),
            ("/lib/gnu/libc.so.6", "lib/gnu/libc.so.6"),
            ("/lib64/ld.so.2", "lib64/ld.so.2"),
        ];
        assert_eq!(
            place_libraries(listed),
            expected.map(|(from, to)| (from.into(), to.to_owned()))
        );
    }

    #[test]
    fn docker_files_name_the_current_version() {
        let tag = format!("reckon.dev/node:{VERSION}");
        assert!(read("node/compose.yaml").contains(&format!("image: {tag}\n")));
        assert!(read("node/Dockerfile").contains(&format!("--tag {tag} .")));
        assert!(read("operator/Dockerfile").contains(&format!("reckon.dev/operator:{VERSION} .")));
        assert!(read("e2e/docker-bake.hcl").contains(&format!("default = \"{VERSION}\"")));
    }

    #[test]
    fn both_node_images_have_the_same_environment() {
        let line = format!("ENV {}\n", DEV_ENVIRONMENT.join(" "));
        assert!(read("node/Dockerfile").contains(&line));
    }
}
