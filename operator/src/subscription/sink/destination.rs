//! What differs between the pods of an HTTP sink and those of a PostgreSQL sink.

use k8s_openapi::api::core::v1::{
    ConfigMapProjection, Container, EnvVar, EnvVarSource, KeyToPath, ProjectedVolumeSource,
    SecretKeySelector, SecretProjection, Volume, VolumeMount, VolumeProjection,
};
use prost::Message as _;
use reckon_api::v1;
use reckon_crds::{PodMetadata, Postgres, Scheduling, Sink, SubscriptionSpec, TrustedCertificates};

use super::{Inputs, verbatim};
use crate::store::resources::{digest, pod};

const POSTGRES_VOLUME: &str = "postgres";
const POSTGRES_FOLDER: &str = "/var/run/reckon/postgres";
const URL_FILE: &str = "url";
const SETUP_FILE: &str = "setup.sql";

/// Where a sink delivers.
#[derive(Debug, Clone, Copy)]
pub enum Destination<'a> {
    /// With the sink as it is defined in the store.
    Http(&'a Sink, &'a v1::Sink),
    Postgres(&'a Postgres),
}

impl<'a> Destination<'a> {
    /// `None`: the subscription has no sink.
    pub fn of(
        spec: &'a SubscriptionSpec,
        definition: &'a v1::SubscriptionDefinition,
    ) -> Option<Self> {
        let http = || Some(Self::Http(spec.sink.as_ref()?, definition.sink.as_ref()?));
        spec.postgres.as_ref().map(Self::Postgres).or_else(http)
    }

    /// The digest of the settings that the pods read from the store. They restart if it changes.
    pub fn configuration(self) -> String {
        match self {
            Self::Http(_, defined) => digest(&defined.encode_to_vec()),
            Self::Postgres(_) => digest(&[]),
        }
    }

    pub(super) const fn trusted_certificates(self) -> Option<&'a TrustedCertificates> {
        match self {
            Self::Http(sink, _) => sink.trusted_certificates.as_ref(),
            Self::Postgres(postgres) => postgres.trusted_certificates.as_ref(),
        }
    }

    pub(super) const fn pod_metadata(self) -> &'a PodMetadata {
        match self {
            Self::Http(sink, _) => &sink.pod_metadata,
            Self::Postgres(postgres) => &postgres.pod_metadata,
        }
    }

    pub(super) const fn scheduling(self) -> Option<&'a Scheduling> {
        match self {
            Self::Http(sink, _) => sink.scheduling.as_ref(),
            Self::Postgres(postgres) => postgres.scheduling.as_ref(),
        }
    }

    /// The container without what all sinks have. Its first argument is the command.
    pub(super) fn container(self, inputs: Inputs<'_>) -> Container {
        match self {
            Self::Http(sink, _) => http_container(sink, inputs.node_image),
            Self::Postgres(postgres) => postgres_container(postgres, &inputs.pods.connect_image),
        }
    }

    pub(super) fn volume(self) -> Option<Volume> {
        let Self::Postgres(Postgres { url_from, setup_from, .. }) = self else { return None };
        let item = |key: &str, path: &str| {
            Some(vec![KeyToPath { key: key.to_owned(), path: path.to_owned(), mode: None }])
        };
        let url = SecretProjection {
            name: url_from.name.clone(),
            items: item(&url_from.key, URL_FILE),
            optional: None,
        };
        let mut sources =
            vec![VolumeProjection { secret: Some(url), ..VolumeProjection::default() }];
        if let Some(from) = setup_from {
            // A pod must be able to start and apply erasures after the `ConfigMap` was deleted.
            let setup = ConfigMapProjection {
                name: from.name.clone(),
                items: item(&from.key, SETUP_FILE),
                optional: Some(true),
            };
            sources
                .push(VolumeProjection { config_map: Some(setup), ..VolumeProjection::default() });
        }
        let projected = Some(ProjectedVolumeSource {
            sources: Some(sources),
            ..ProjectedVolumeSource::default()
        });
        Some(Volume { name: POSTGRES_VOLUME.to_owned(), projected, ..Volume::default() })
    }
}

fn http_container(sink: &Sink, node_image: &str) -> Container {
    let mut args = vec!["sink".to_owned()];
    if sink.upcast == Some(true) {
        args.push("--upcast".to_owned());
    }
    if sink.accept_unconverted == Some(true) {
        args.push("--accept-unconverted".to_owned());
    }
    let mut environment = Vec::new();
    for (index, header) in sink.headers_from.iter().enumerate() {
        let variable = format!("SINK_HEADER_{index}");
        args.extend(["--header-env".to_owned(), verbatim(&format!("{}={variable}", header.name))]);
        environment.push(EnvVar {
            name: variable,
            value: None,
            value_from: Some(EnvVarSource {
                secret_key_ref: Some(SecretKeySelector {
                    name: header.secret_key_ref.name.clone(),
                    key: header.secret_key_ref.key.clone(),
                    optional: None,
                }),
                ..EnvVarSource::default()
            }),
        });
    }
    Container {
        image: Some(sink.image.as_deref().unwrap_or(node_image).to_owned()),
        command: Some(vec!["/reckon".to_owned()]),
        args: Some(args),
        env: Some(environment),
        resources: Some(pod::requirements(&sink.resources)),
        ..Container::default()
    }
}

fn postgres_container(postgres: &Postgres, connect_image: &str) -> Container {
    let args = [
        (true, "postgres".to_owned()),
        (true, format!("--schema={}", postgres.schema)),
        // An invalid URL in a variable would end the program, which then could not report it.
        (true, format!("--url-file={POSTGRES_FOLDER}/{URL_FILE}")),
        (postgres.setup_from.is_some(), format!("--setup={POSTGRES_FOLDER}/{SETUP_FILE}")),
        (
            postgres.trusted_certificates.is_some(),
            format!("--postgres-ca-file={}/ca.crt", pod::TRUSTED_FOLDER),
        ),
        (postgres.rebuild == Some(true), "--rebuild".to_owned()),
        (postgres.keep_removed, "--keep-removed".to_owned()),
        (postgres.accept_incomplete, "--accept-incomplete".to_owned()),
        (postgres.upcast, "--upcast".to_owned()),
        (postgres.accept_unconverted == Some(true), "--accept-unconverted".to_owned()),
    ];
    Container {
        image: Some(postgres.image.as_deref().unwrap_or(connect_image).to_owned()),
        command: Some(vec!["/reckon-connect".to_owned()]),
        args: Some(
            args.into_iter().filter_map(|(is_set, argument)| is_set.then_some(argument)).collect(),
        ),
        volume_mounts: Some(vec![VolumeMount {
            name: POSTGRES_VOLUME.to_owned(),
            mount_path: POSTGRES_FOLDER.to_owned(),
            read_only: Some(true),
            ..VolumeMount::default()
        }]),
        resources: Some(pod::requirements(&postgres.resources)),
        ..Container::default()
    }
}
