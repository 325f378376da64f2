//! The service `Projections`. The views that stand for the system projections always run, and there are no others.

use futures::{StreamExt as _, stream};
use reckon_kurrentdb_api as api;
use reckon_kurrentdb_api::projections::projections_server::Projections;
use reckon_kurrentdb_api::projections::{
    Details, NamedRequest, StatisticsRequest, StatisticsResponse,
};
use reckon_requests::answer::Pages;
use tonic::{Request, Response, Status};

const NAMES: [&str; 5] =
    ["$by_category", "$by_correlation_id", "$by_event_type", "$stream_by_category", "$streams"];

type Done = Result<Response<api::Empty>, Status>;

/// No call changes or shows anything of the store, so every known caller may use them.
#[derive(Debug)]
pub struct SystemProjections;

#[tonic::async_trait]
impl Projections for SystemProjections {
    type StatisticsStream = Pages<StatisticsResponse>;

    async fn enable(&self, request: Request<NamedRequest>) -> Done {
        find(&request.into_inner().name.unwrap_or_default().text)
            .map(|_| Response::new(api::Empty {}))
    }

    async fn reset(&self, request: Request<NamedRequest>) -> Done {
        self.enable(request).await
    }

    async fn statistics(
        &self,
        request: Request<StatisticsRequest>,
    ) -> Result<Response<Self::StatisticsStream>, Status> {
        let options = request.into_inner().options.unwrap_or_default();
        let names = match options.name {
            Some(name) => vec![find(&name)?],
            None if options.transient.or(options.one_time).is_some() => Vec::new(),
            None => NAMES.to_vec(),
        };
        let answers: Vec<_> = names.into_iter().map(describe).collect();
        Ok(Response::new(stream::iter(answers).map(Ok).boxed()))
    }

    async fn restart_subsystem(&self, _: Request<api::Empty>) -> Done {
        Ok(Response::new(api::Empty {}))
    }

    async fn create(&self, _: Request<api::Empty>) -> Done {
        Err(unoffered())
    }

    async fn update(&self, _: Request<api::Empty>) -> Done {
        Err(unoffered())
    }

    async fn delete(&self, _: Request<api::Empty>) -> Done {
        Err(unoffered())
    }

    async fn disable(&self, _: Request<api::Empty>) -> Done {
        Err(unoffered())
    }

    async fn state(&self, _: Request<api::Empty>) -> Done {
        Err(unoffered())
    }

    async fn result(&self, _: Request<api::Empty>) -> Done {
        Err(unoffered())
    }
}

fn find(name: &str) -> Result<&'static str, Status> {
    NAMES.into_iter().find(|known| *known == name).ok_or_else(unoffered)
}

fn describe(name: &str) -> StatisticsResponse {
    let details = Details {
        effective_name: name.to_owned(),
        name: name.to_owned(),
        status: "Running".to_owned(),
        mode: "Continuous".to_owned(),
        progress: 100.0,
    };
    StatisticsResponse { details: Some(details) }
}

fn unoffered() -> Status {
    Status::unimplemented(
        "Reckon has no user projections, and its system projections always run; read $ce-CATEGORY, $et-TYPE or \
         $bc-CORRELATION, or use `reckon link`",
    )
}
