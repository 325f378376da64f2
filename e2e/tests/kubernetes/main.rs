//! Tests Reckon on a real Kubernetes cluster. The tests run one after the other in the same cluster, each in its own
//! namespace. The first test that needs the cluster starts it. The last test removes it and checks that nothing of it
//! is left on the machine.
//!
//! If no cluster can run, the tests are ignored with the reason; with `RECKON_E2E=require` they fail.
//! `RECKON_E2E_CONTEXT=NAME` runs the tests on an existing cluster, except those that need to break a node.
//! `RECKON_E2E_PROGRAMS=released` runs release builds in the pods, to measure times. Tests that need failpoints or the
//! plugin of kubectl are then ignored.

mod backups;
mod charts;
mod data;
mod failpoints;
mod failures;
mod lifecycle;
mod maintenance;
mod manual;
mod memory;
mod object_store;
mod operations;
mod plugin;
mod remediation;
mod scaling;
mod security;
mod serving;
mod subscriptions;
mod suite;

use std::process::ExitCode;

use libtest_mimic::{Arguments, Trial};
use reckon_e2e::{cluster::roles, logging};

use crate::suite::Suite;

/// Creates one trial for each function, with the name of the function.
macro_rules! trials {
    ($suite:expr, $($module:ident :: $test:ident),+ $(,)?) => {
        vec![$($suite.trial(stringify!($test), |fixture| Box::pin($module::$test(fixture)))),+]
    };
}

fn main() -> ExitCode {
    if let Some(code) = roles::run_role() {
        return code;
    }
    logging::start();
    let mut arguments = Arguments::from_args();
    // The tests share one cluster, and the last test removes it.
    arguments.test_threads = Some(1);
    let suite = Suite::start();
    let mut trials: Vec<Trial> = trials![
        suite,
        serving::every_pod_of_a_ready_store_serves_requests,
        serving::dev_container_accepts_clients,
        serving::idle_nodes_and_operators_use_little_memory,
        security::projected_token_has_only_granted_rights,
        security::authority_rollover_loses_no_append,
        security::plain_store_is_secured_without_refused_appends,
        memory::small_memory_limit_never_kills_a_node,
        failures::killing_leaders_loses_no_acknowledged_event,
        failures::isolated_leader_refuses_appends_and_majority_continues,
        failures::leader_that_cannot_send_is_replaced,
        failures::crashed_node_rejoins_with_its_data,
        scaling::store_scales_up_and_down_under_load,
        subscriptions::sink_receives_all_events_despite_failures,
        subscriptions::rolling_upgrade_loses_no_append_or_delivery,
        subscriptions::subscription_in_store_follows_its_resource,
        subscriptions::subscription_without_store_reports_it_and_is_deletable,
        backups::destroyed_store_is_restored_from_its_backup,
        data::definitions_follow_the_specification,
        charts::api_server_accepts_charts_with_every_value,
        charts::chart_sets_no_user_on_openshift,
        lifecycle::invalid_specifications_are_refused_with_a_reason,
        lifecycle::deleted_store_keeps_volumes_only_with_policy_retain,
        plugin::kubectl_plugin_reaches_store_from_outside_the_cluster,
        manual::documented_store_commands_succeed,
        operations::hibernated_store_resumes_with_all_events,
        operations::protected_store_cannot_be_deleted,
        operations::protected_volumes_survive_namespace_deletion,
        operations::broken_image_stops_rollout_after_one_pod,
        operations::held_feature_level_rises_after_release,
        maintenance::draining_every_node_loses_no_append,
        maintenance::volumes_grow_without_pod_replacement,
        maintenance::member_with_lost_volume_is_replaced,
        maintenance::member_on_deleted_node_is_replaced,
        maintenance::store_scales_while_operators_are_killed,
        failpoints::operator_crashes_at_failpoints_do_no_harm,
        remediation::recovery_loses_only_events_named_in_plan,
        remediation::returning_quorum_withdraws_the_plan,
        remediation::stale_volume_is_fenced_and_healed_after_approval,
        lifecycle::operator_upgrade_and_uninstall_keep_stores_running,
        manual::documented_installation_commands_succeed,
    ];
    trials.push(suite.last_trial("removed_cluster_leaves_nothing_on_the_machine"));
    let conclusion = libtest_mimic::run(&arguments, trials);
    // Remove the cluster if the last test did not run.
    suite.end();
    conclusion.exit_code()
}
