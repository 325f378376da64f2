//! The endpoints of a client, with one channel each, and the choice of the next one.
//!
//! Besides the configured endpoints there can be one more: the leader that a server named. This is only a hint, because
//! a client outside the cluster may not reach that address. The client avoids failed endpoints according to
//! [`super::breaker`]. If all endpoints are avoided, it uses one of them anyway, because only a call can show whether
//! the store is still unavailable. Meanwhile [`super::fallback`] searches for another member.

use std::collections::HashSet;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use tokio::sync::Notify;
use tokio::time::Instant;
use tonic::transport::Endpoint;
use tower::Service as _;

use super::breaker::Breakers;
use super::call::breaks_connection;
use super::channel::NodeChannel;
use super::credentials::Credentials;
use super::error::Error;
use super::fallback::Candidates;
use super::options::{Options, OptionsError, endpoint_uri};
use super::token::Token;
use crate::Reason;
use crate::connect::tls::Tls;
use crate::connect::{self, Coalesced, Connector, KeepAlive, Resolver, Tunnel};

/// All endpoints of one client.
#[derive(Debug)]
pub(super) struct Endpoints {
    channels: Channels,
    state: Mutex<State>,
    /// All configured endpoints have failed.
    exhausted: Notify,
}

#[derive(Debug)]
struct State {
    /// The configured endpoints.
    given: Vec<Slot>,
    /// The leader or a fallback, if a server named it and it is not a configured endpoint.
    leader: Option<Slot>,
    /// The other members, from the last health watch.
    members: Candidates,
    /// Identifies the channel of the last fallback.
    fallback_made: Option<u64>,
    /// The configured endpoints that could not serve their last call.
    failing: HashSet<String>,
    /// The index in `given` of the endpoint for the next call.
    current: usize,
    breakers: Breakers,
    /// A leader that a server named, while the client checks whether it can reach it.
    checked_leader: Option<String>,
    /// The number of channels created so far. It identifies a channel, so that only the first of several failures
    /// replaces it.
    made: u64,
}

#[derive(Debug, Clone)]
struct Slot {
    address: String,
    channel: NodeChannel,
    made: u64,
}

impl State {
    /// Switches to another endpoint if the breaker of the current one is open.
    fn avoid_failed(&mut self, now: Instant) {
        let Self { given, breakers, current, .. } = self;
        self.leader.take_if(|leader| breakers.open_until(&leader.address, now).is_some());
        let turns = (0..given.len()).map(|turn| (*current + turn) % given.len());
        let best = turns.min_by_key(|index| breakers.open_until(&given[*index].address, now));
        self.current = best.unwrap_or(*current);
    }

    fn preferred_slot(&self) -> &Slot {
        self.leader.as_ref().unwrap_or(&self.given[self.current])
    }

    fn needs_fallback(&self) -> bool {
        self.leader.is_none() && self.given.iter().all(|slot| self.failing.contains(&slot.address))
    }

    fn uses_fallback(&self) -> bool {
        self.leader.as_ref().is_some_and(|slot| Some(slot.made) == self.fallback_made)
    }

    fn is_avoided(&self, address: &str) -> bool {
        self.breakers.open_until(address, Instant::now()).is_some()
    }
}

/// The endpoint and channel of one attempt.
#[derive(Debug, Clone)]
pub(super) struct Target {
    pub(super) address: String,
    pub(super) channel: NodeChannel,
    made: u64,
}

impl Target {
    pub(super) fn has_channel_of(&self, other: &Self) -> bool {
        self.made == other.made && self.address == other.address
    }
}

impl Endpoints {
    /// Creates the endpoints without connecting. With a tunnel, all connections go through it.
    pub(super) fn new(
        options: &Options,
        tunnel: Option<Arc<dyn Tunnel>>,
        credentials: Credentials,
    ) -> Result<Self, OptionsError> {
        if options.endpoints.is_empty() {
            return Err(OptionsError::NoEndpoint);
        }
        let channels = Channels {
            connect_timeout: options.connect_timeout,
            keep_alive: KeepAlive {
                interval: options.keepalive_interval,
                timeout: options.keepalive_interval.saturating_mul(2),
            },
            resolver: Resolver::system(),
            tunnel,
            credentials,
            configured: options.endpoints.clone(),
        };
        let given = options
            .endpoints
            .iter()
            .map(|address| {
                Ok(Slot { address: address.clone(), channel: channels.channel(address)?, made: 0 })
            })
            .collect::<Result<Vec<_>, OptionsError>>()?;
        let state = State {
            given,
            leader: None,
            members: Candidates::default(),
            fallback_made: None,
            failing: HashSet::new(),
            current: 0,
            breakers: Breakers::new(options.rest_first, options.rest_max),
            checked_leader: None,
            made: 0,
        };
        Ok(Self { channels, state: Mutex::new(state), exhausted: Notify::new() })
    }

    /// Returns how many endpoints a call may try before it waits: those that are not avoided, or all if every endpoint
    /// is avoided.
    pub(super) fn usable_count(&self) -> usize {
        let state = self.state();
        let closed = state.given.iter().filter(|slot| !state.is_avoided(&slot.address)).count();
        if closed == 0 { state.given.len() } else { closed }
    }

    /// Returns the endpoint for the next attempt: the leader that a server named, otherwise the current endpoint,
    /// unless it is avoided.
    pub(super) fn current(&self) -> Target {
        let mut state = self.state();
        state.avoid_failed(Instant::now());
        let slot = state.preferred_slot();
        Target { address: slot.address.clone(), channel: slot.channel.clone(), made: slot.made }
    }

    pub(super) const fn credentials(&self) -> &Credentials {
        &self.channels.credentials
    }

    /// Discards the token if the error says that it has expired. Returns whether the next attempt renews it.
    pub(super) fn discard_expired_token(&self, error: &Error) -> bool {
        let token = self.channels.credentials.token.as_ref();
        error.reason() == Some(Reason::Expired) && token.is_some_and(Token::discard)
    }

    /// Records that a server answered an attempt. A refusal is an answer too.
    pub(super) fn record_answer(&self, target: &Target) {
        let mut state = self.state();
        state.breakers.record_answer(&target.address);
        state.failing.remove(&target.address);
    }

    /// Records the other members of the watched node. A removed node may know none; an old one names no store.
    pub(super) fn set_members(&self, members: Candidates) {
        let credentials = self.credentials();
        // Calls must not bypass a gateway, or the sidecar that encrypts their token.
        let needs_proxy = credentials.gateway_store.is_some()
            || (credentials.token.is_some() && !credentials.uses_tls());
        if !needs_proxy && !members.addresses.is_empty() && !members.cluster_id.is_empty() {
            self.state().members = members;
        }
    }

    /// Waits until all configured endpoints have failed. Returns the other members, at least one.
    pub(super) async fn wait_for_fallbacks(&self) -> Candidates {
        loop {
            self.exhausted.notified().await;
            let state = self.state();
            let mut members = state.members.clone();
            members.addresses.retain(|it| !state.failing.contains(it) && !state.is_avoided(it));
            if state.needs_fallback() && !members.addresses.is_empty() {
                return members;
            }
        }
    }

    /// Uses a member until it fails, unless another endpoint serves by now.
    pub(super) fn use_fallback(&self, address: &str, channel: NodeChannel) {
        let mut state = self.state();
        if state.needs_fallback() {
            tracing::info!(address, "no configured endpoint serves; using another member");
            state.made += 1;
            state.fallback_made = Some(state.made);
            state.leader = Some(Slot { address: address.to_owned(), channel, made: state.made });
        }
    }

    /// The configured endpoints, while the client uses a fallback instead.
    pub(super) fn bypassed(&self) -> Option<Candidates> {
        let state = self.state();
        state.uses_fallback().then(|| Candidates {
            cluster_id: state.members.cluster_id.clone(),
            addresses: self.channels.configured.clone(),
        })
    }

    /// Leaves the fallback for a configured endpoint that serves again.
    pub(super) fn return_to(&self, address: &str) {
        let mut state = self.state();
        if state.uses_fallback()
            && let Some(index) = state.given.iter().position(|slot| slot.address == address)
        {
            state.breakers.record_answer(address);
            state.failing.remove(address);
            state.current = index;
            state.leader = None;
        }
    }

    /// Records which member addresses have failed according to the watched node. Replaces the earlier report.
    pub(super) fn set_reported_failures(&self, addresses: HashSet<String>) {
        self.state().breakers.set_reported_failures(addresses);
    }

    /// Removes the report of the watched node.
    pub(super) fn clear_reported_failures(&self) {
        self.state().breakers.clear_reported_failures();
    }

    /// Returns a channel to an address. If it is a configured endpoint, its channel is shared.
    pub(super) fn channel(&self, address: &str) -> Result<NodeChannel, OptionsError> {
        let shared = self
            .state()
            .given
            .iter()
            .find(|slot| slot.address == address)
            .map(|slot| slot.channel.clone());
        shared.map_or_else(|| self.channels.channel(address), Ok)
    }

    /// Chooses the next endpoint after an attempt or an open call has failed: the leader if the server named it,
    /// otherwise another endpoint.
    pub(super) fn choose_next(&self, target: &Target, error: &Error) {
        if error.reason() == Some(Reason::Expired) {
            // The node has not failed.
            return;
        }
        let uses_hint = error
            .leader_hint()
            .is_some_and(|leader| leader != target.address && self.use_leader_hint(leader));
        if !uses_hint {
            self.switch_after_failure(target, error);
        }
    }

    /// Switches to the next endpoint after a failure. If the connection or its node cannot be used, the next attempt on
    /// this endpoint opens a new connection; behind a Kubernetes Service this may reach another node.
    fn switch_after_failure(&self, target: &Target, error: &Error) {
        let broken = breaks_connection(error);
        // A node that refuses can be reached and may soon be able to serve, so its breaker stays closed.
        let silent = matches!(error, Error::Unreachable { .. } | Error::TimedOut { .. });
        let mut state = self.state();
        if silent {
            state.breakers.record_failure(&target.address, Instant::now());
        } else if broken {
            // Members that this node reported as failed may be able to serve the call.
            state.breakers.clear_reported_failures();
        }
        if state
            .leader
            .as_ref()
            .is_some_and(|leader| leader.made == target.made && leader.address == target.address)
        {
            state.leader = None;
            if broken && !silent {
                // The address came from a server, which would immediately name it again. So the breaker must open.
                state.breakers.record_failure(&target.address, Instant::now());
            }
            return;
        }
        let is_target = |slot: &Slot| slot.address == target.address && slot.made == target.made;
        // Another call may have switched to another endpoint or channel already.
        let (current, count) = (state.current, state.given.len());
        let mut indexes = (current..current + count).map(|turn| turn % count);
        let Some(index) = indexes.find(|index| is_target(&state.given[*index])) else { return };
        // A node answers so before it has noticed that it is cut off.
        let stalled =
            matches!(error.reason(), Some(Reason::DeadlineExceeded | Reason::OutcomeUnknown));
        if broken || stalled {
            state.failing.insert(target.address.clone());
            if state.needs_fallback() {
                self.exhausted.notify_one();
            }
        }
        if (broken || stalled)
            && let Ok(channel) = self.channels.channel(&target.address)
        {
            state.made += 1;
            state.given[index].made = state.made;
            state.given[index].channel = channel;
        }
        if state.leader.is_none() && index == current {
            state.current = (current + 1) % count;
        }
    }

    /// Switches to the leader that a server named. Returns false if the address is avoided, or is neither configured
    /// nor [checked](super::leader).
    pub(super) fn use_leader_hint(&self, leader: &str) -> bool {
        let mut state = self.state();
        if state.is_avoided(leader) {
            return false;
        }
        if let Some(index) = state.given.iter().position(|slot| slot.address == leader) {
            state.current = index;
            state.leader = None;
            return true;
        }
        state.leader.as_ref().is_some_and(|slot| slot.address == leader)
    }

    /// Begins to check whether this client can reach the leader that a server named in an answer. Returns the channel
    /// for the check; its result must be passed to [`Self::finish_leader_check`]. Returns `None` if the leader is
    /// already in use, is avoided, or another check is running.
    pub(super) fn begin_leader_check(&self, leader: &str) -> Option<NodeChannel> {
        let mut state = self.state();
        if state.preferred_slot().address == leader
            || state.is_avoided(leader)
            || state.checked_leader.is_some()
        {
            return None;
        }
        let given = state.given.iter().find(|slot| slot.address == leader);
        let channel = match given {
            Some(slot) => slot.channel.clone(),
            None => self.channels.channel(leader).ok()?,
        };
        state.checked_leader = Some(leader.to_owned());
        Some(channel)
    }

    /// Ends the check of a leader, and uses the leader from now on. Without a channel it has not passed.
    pub(super) fn finish_leader_check(&self, leader: &str, channel: Option<NodeChannel>) {
        let mut state = self.state();
        state.checked_leader = None;
        let Some(channel) = channel else {
            state.breakers.record_failure(leader, Instant::now());
            return;
        };
        state.breakers.record_answer(leader);
        if let Some(index) = state.given.iter().position(|slot| slot.address == leader) {
            state.current = index;
            state.leader = None;
            return;
        }
        state.made += 1;
        let made = state.made;
        state.leader = Some(Slot { address: leader.to_owned(), channel, made });
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // No code under the lock can panic in the middle of a change, so a poisoned state is still consistent.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Creates channels.
#[derive(Debug)]
struct Channels {
    connect_timeout: Duration,
    keep_alive: KeepAlive,
    resolver: Resolver,
    tunnel: Option<Arc<dyn Tunnel>>,
    credentials: Credentials,
    /// The configured endpoints, at least one.
    configured: Vec<String>,
}

impl Channels {
    /// Creates a channel that connects when it is first used.
    fn channel(&self, address: &str) -> Result<NodeChannel, OptionsError> {
        let mut endpoint = Endpoint::from(endpoint_uri(address)?)
            // h2 counts late data of cancelled calls as errors, and would end the connection after 1,024.
            .http2_max_local_error_reset_streams(None)
            // Each call has its own window of 2 MiB.
            .initial_connection_window_size(connect::limits::WINDOW_BYTES_MAX);
        let (tls, tunnel, timeout) = (self.tls(address), self.tunnel.clone(), self.connect_timeout);
        if tls.is_some() {
            endpoint = Tls::with_https_origin(&endpoint);
        }
        let connector = Connector::new(self.resolver.clone(), timeout);
        let channel = self.keep_alive.channel(&endpoint, move |uri| {
            let (tls, tunnel, mut connector) = (tls.clone(), tunnel.clone(), connector.clone());
            async move {
                let mut stream = if let Some(tunnel) = tunnel {
                    connect::open_tunnel(tunnel.as_ref(), uri.clone(), timeout).await?
                } else {
                    Box::new(
                        connector.call(uri.clone()).await.map_err(io::Error::other)?.into_inner(),
                    )
                };
                if let Some(tls) = tls {
                    stream = tls.handshake_within(&uri, stream, timeout).await?;
                }
                io::Result::Ok(TokioIo::new(Coalesced::new(stream)))
            }
        });
        let Credentials { token, gateway_store, .. } = self.credentials.clone();
        Ok(NodeChannel { channel, token, gateway_store })
    }

    fn tls(&self, address: &str) -> Option<Tls> {
        let tls = self.credentials.tls.as_ref()?;
        if self.configured.iter().any(|configured| configured == address) {
            return Some(tls.clone());
        }
        let (host, _port) = self.configured[0].rsplit_once(':').unwrap_or_default();
        Some(tls.for_other_nodes(host))
    }
}
