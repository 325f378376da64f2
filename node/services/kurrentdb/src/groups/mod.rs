//! The service `PersistentSubscriptions`. A group is a subscription of Reckon with the name `stream::group`.

mod connection;
mod consume;
mod group;
mod info;
mod name;

use reckon_api::{Reason, v1};
use reckon_engine::engine::FeatureLevel;
use reckon_kurrentdb_api::groups::persistent_subscriptions_server::PersistentSubscriptions;
use reckon_kurrentdb_api::{self as api, groups};
use reckon_requests::answer::Pages;
use reckon_requests::service_methods;
use reckon_security::right::{Action, Scope};
use tonic::{Request, Response, Status, Streaming};

use self::group::Group;
use self::name::GroupName;
use crate::Store;
use crate::needs::Needs;
use crate::refusal::{invalid, missing};
use crate::source::Source;

/// The path of a method, for the guard.
macro_rules! path {
    ($method:literal) => {
        concat!("/event_store.client.persistent_subscriptions.PersistentSubscriptions/", $method)
    };
}

type Done = Result<Response<api::Empty>, Status>;

impl PersistentSubscriptions for Store {
    type ReadStream = Pages<api::ReadResponse>;

    service_methods! {
        Store, |store, request|;
        create(groups::DefineRequest) -> api::Empty => store.answer_group_create(request);
        update(groups::DefineRequest) -> api::Empty => store.answer_group_update(request);
        delete(groups::DeleteRequest) -> api::Empty => store.answer_group_delete(request);
        read(Streaming<groups::ConsumeRequest>) -> Pages<api::ReadResponse>
            => consume::answer(store, path!("Read"), request);
        get_info(groups::InfoRequest) -> groups::InfoResponse => store.answer_group_info(request);
        replay_parked(groups::ReplayRequest) -> api::Empty => store.answer_group_replay(request);
        list(groups::ListRequest) -> groups::ListResponse => store.answer_group_list(request);
        restart_subsystem(api::Empty) -> api::Empty => store.answer_group_restart(request);
    }
}

impl Store {
    async fn answer_group_create(&self, request: Request<groups::DefineRequest>) -> Done {
        let group = Group::of(request.get_ref())?;
        let needs = group.name.needs(Action::SubscriptionCreate).and(group.source_needs()?);
        self.guard
            .audited(path!("Create"), request.map(|_| needs), |_| self.create_group(group))
            .await
    }

    async fn answer_group_update(&self, request: Request<groups::DefineRequest>) -> Done {
        let group = Group::of(request.get_ref())?;
        let request = request.map(|_| group.name.needs(Action::SubscriptionCreate));
        let update = |request: Request<Needs>| async move {
            let (before, subscription) = self.find_group(&group.name).await?;
            // Only the stored definition has the filter, which determines the rights on the source.
            let needs = before.source_needs()?;
            self.guard.admit(path!("Update"), &mut request.map(|_| needs)).await?;
            self.update_group(group, before, subscription).await
        };
        self.guard.audited(path!("Update"), request, update).await
    }

    async fn answer_group_delete(&self, request: Request<groups::DeleteRequest>) -> Done {
        let options = request.get_ref().options.as_ref().ok_or_else(|| missing("the group"))?;
        let name = &GroupName::of(options.stream.as_ref(), options.all, &options.group)?;
        let delete = |_| async move {
            self.find_group(name).await?;
            let request = v1::DeleteSubscriptionRequest {
                subscription: name.reference(),
                r#type: String::new(),
            };
            name.explain(self.subscriptions.delete(Request::new(request)).await)
                .map(|_| api::Empty {})
        };
        self.guard
            .audited(
                path!("Delete"),
                request.map(|_| name.needs(Action::SubscriptionDelete)),
                delete,
            )
            .await
    }

    async fn answer_group_info(
        &self,
        request: Request<groups::InfoRequest>,
    ) -> Result<Response<groups::InfoResponse>, Status> {
        let options = request.get_ref().options.as_ref().ok_or_else(|| missing("the group"))?;
        let name = &GroupName::of(options.stream.as_ref(), options.all, &options.group)?;
        let describe = |_| async move {
            let (group, subscription) = self.find_group(name).await?;
            let info = name.explain(self.describe_group(group, subscription).await)?;
            Ok(groups::InfoResponse { info: Some(info) })
        };
        self.guard
            .unary(
                path!("GetInfo"),
                request.map(|_| name.needs(Action::SubscriptionList)),
                describe,
            )
            .await
    }

    async fn answer_group_replay(&self, request: Request<groups::ReplayRequest>) -> Done {
        let options = request.get_ref().options.as_ref().ok_or_else(|| missing("the group"))?;
        let name = GroupName::of(options.stream.as_ref(), options.all, &options.group)?;
        let count = |it: i64| {
            usize::try_from(it)
                .map_err(|_| invalid("stop_at", &it.to_string(), "must not be negative"))
        };
        let events_max = options.events_max.map(count).transpose()?;
        let request = request.map(|_| name.needs(Action::SubscriptionCreate));
        self.guard.audited(path!("ReplayParked"), request, |_| self.replay(&name, events_max)).await
    }

    async fn answer_group_list(
        &self,
        request: Request<groups::ListRequest>,
    ) -> Result<Response<groups::ListResponse>, Status> {
        let source = request.get_ref().options.as_ref().and_then(|options| options.source.as_ref());
        let of_source =
            source.map(|it| GroupName::without_group(it.stream.as_ref(), it.all)).transpose()?;
        let prefix = of_source.as_ref().map_or_default(GroupName::prefix);
        let request =
            request.map(|_| Needs::of(Action::SubscriptionList, Scope::SubscriptionPrefix(prefix)));
        self.guard.unary(path!("List"), request, |_| self.list_groups(of_source)).await
    }

    /// Reckon has no subsystem that could need a restart.
    async fn answer_group_restart(&self, request: Request<api::Empty>) -> Done {
        let request = request.map(|_| Needs::of(Action::ClusterAdmin, Scope::Store));
        self.guard.unary(path!("RestartSubsystem"), request, |_| async { Ok(api::Empty {}) }).await
    }

    /// Other subscriptions of the store are not groups, whatever their names are.
    async fn find_group(&self, name: &GroupName) -> Result<(Group, v1::Subscription), Status> {
        let request = Request::new(v1::GetSubscriptionRequest { subscription: name.reference() });
        let subscription =
            name.explain(self.subscriptions.get(request).await)?.subscription.unwrap_or_default();
        let group = Group::stored_in(&subscription).filter(|group| group.name == *name);
        Ok((group.ok_or_else(|| name.not_found())?, subscription))
    }

    async fn create_group(&self, mut group: Group) -> Result<api::Empty, Status> {
        group.system_events = group.source()? == Source::All(None)
            && self.admission.open_store()?.engine_summary().level >= FeatureLevel::CHECKS;
        self.check_start(&group.source()?, group.place(), true).await?;
        let request = v1::CreateSubscriptionRequest {
            definition: Some(group.definition()?),
            // As in KurrentDB, a group starts with the events that remain.
            accept_incomplete: true,
            ..Default::default()
        };
        match self.subscriptions.create(Request::new(request)).await {
            Ok(answer) if answer.created => Ok(api::Empty {}),
            Err(status) if Reason::of(&status) != Some(Reason::SubscriptionExists) => Err(status),
            _ => Err(group.name.exists()),
        }
    }

    /// As in KurrentDB, another start has an effect only before the first checkpoint.
    async fn update_group(
        &self,
        group: Group,
        before: Group,
        subscription: v1::Subscription,
    ) -> Result<api::Empty, Status> {
        let group = Group {
            filter: before.filter,
            system_events: before.system_events,
            updates: before.updates.wrapping_add(1),
            ..group
        };
        self.check_start(&group.source()?, group.place(), true).await?;
        let (wanted, stored) = (group.definition()?, subscription.definition.unwrap_or_default());
        let (selector, start_from, to) = (stored.selector, stored.start_from, wanted.start_from);
        let request = v1::UpdateSubscriptionRequest {
            definition: Some(v1::SubscriptionDefinition { selector, start_from, ..wanted }),
            ..Default::default()
        };
        group.name.explain(self.subscriptions.update(Request::new(request)).await)?;
        if group.start != before.start && subscription.checkpoint.is_none_or(|it| it.at_us == 0) {
            let request = v1::ResetSubscriptionRequest {
                subscription: group.name.reference(),
                to,
                accept_incomplete: true,
            };
            group.name.explain(self.subscriptions.reset(Request::new(request)).await)?;
        }
        Ok(api::Empty {})
    }

    /// Replays the first parked events. `None`: all of them.
    async fn replay(
        &self,
        name: &GroupName,
        events_max: Option<usize>,
    ) -> Result<api::Empty, Status> {
        let (_, subscription) = self.find_group(name).await?;
        let wanted = events_max.unwrap_or(usize::MAX).min(subscription.parked as usize);
        let (mut positions, mut page_token) = (Vec::new(), Some(String::new()));
        while let Some(token) =
            page_token.filter(|_| events_max.is_some() && positions.len() < wanted)
        {
            let page_size = reckon_base::limits::SUBSCRIPTIONS_PAGE_MAX;
            let request = v1::ListParkedRequest {
                subscription: name.reference(),
                page_size,
                page_token: token,
            };
            let page = name.explain(self.subscriptions.list_parked(Request::new(request)).await)?;
            positions.extend(
                page.events.iter().map(|event| event.position).take(wanted - positions.len()),
            );
            page_token = Some(page.next_page_token).filter(|token| !token.is_empty());
        }
        // For Reckon, no positions mean all.
        if events_max.is_some() && positions.is_empty() {
            return Ok(api::Empty {});
        }
        let request = v1::ReplayParkedRequest { subscription: name.reference(), positions };
        match name.explain(self.subscriptions.replay_parked(Request::new(request)).await) {
            Err(status) if Reason::of(&status) == Some(Reason::LimitExceeded) => {
                Err(Status::resource_exhausted(status.message()))
            }
            answer => answer.map(|_| api::Empty {}),
        }
    }
}
