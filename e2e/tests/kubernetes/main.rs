//! Tests Reckon on real Kubernetes clusters. Each test has its own namespace, and declares what else it needs.
//! While processors are idle, several tests run at a time; `--test-threads` sets the maximum. The first test that needs
//! a cluster starts it. The last test removes all clusters and checks that nothing of them is left on the machine.
//!
//! If no cluster can run, the tests are ignored with the reason; with `RECKON_E2E=require` they fail.
//! `RECKON_E2E_CONTEXT=NAME` runs the tests on an existing cluster, except those that need to break a node.
//! `RECKON_E2E_PROGRAMS=released` runs release builds in the pods, to measure times. Tests that need failpoints or the
//! plugin of kubectl are then ignored.

mod backups;
mod cert_manager;
mod charts;
mod damage;
mod data;
mod failpoints;
mod failures;
mod fields;
mod gateway;
mod gitops;
mod kurrentdb;
mod lifecycle;
mod maintenance;
mod manual;
mod many_resources;
mod memory;
mod meshes;
mod moves;
mod operations;
mod plugin;
mod read_models;
mod read_replicas;
mod release_files;
mod releases;
mod remediation;
mod rollouts;
mod scaling;
mod security;
mod serving;
mod sidecar;
mod soak;
mod stalls;
mod standby;
mod subscriptions;
mod suite;

use std::{process::ExitCode, sync::Arc};

use libtest_mimic::{Arguments, Completion, Failed, Trial};
use reckon_e2e::{
    cluster::roles,
    logging,
    schedule::{Needs, RUNNING_MAX},
};

use crate::suite::{RELEASE_TEST_LIMIT, Suite, TEST_LIMIT, Test};

const LAST_TEST: &str = "removed_cluster_leaves_nothing_on_the_machine";

/// Creates one test for each function, with the name of the function.
macro_rules! tests {
    ($($needs:ident : $module:ident :: $test:ident),+ $(,)?) => {
        &[$(Test {
            name: stringify!($test),
            needs: Needs::$needs,
            body: |fixture| Box::pin($module::$test(fixture)),
            is_for_release: false,
            limit: TEST_LIMIT,
        }),+]
    };
}

/// Earlier tests start first. Long tests come early, so that all clusters finish at about the same time.
const TESTS: &[Test] = tests![
    // The first, because it measures operators that have not managed other stores.
    Operator: serving::idle_nodes_and_operators_use_little_memory,
    Namespace: standby::standby_replaces_store_planned_and_in_disaster,
    Namespace: subscriptions::sink_receives_all_events_despite_failures,
    Namespace: charts::api_server_accepts_charts_with_every_value,
    Namespace: subscriptions::rolling_upgrade_loses_no_append_or_delivery,
    Namespace: security::plain_store_is_secured_without_refused_appends,
    Namespace: sidecar::sidecar_survives_failover_and_rollover,
    Namespace: gateway::gateway_loses_nothing_and_separates_stores,
    Namespace: read_replicas::read_replicas_serve_without_affecting_the_store,
    Namespace: read_models::documented_resource_fills_a_table,
    Namespace: read_models::documented_job_moves_a_table,
    Namespace: failures::killing_leaders_loses_no_acknowledged_event,
    Namespace: maintenance::member_with_lost_volume_is_replaced,
    Namespace: damage::lost_log_is_named_and_repaired,
    Namespace: manual::documented_operations_change_the_store,
    Namespace: subscriptions::subscription_in_store_follows_its_resource,
    Namespace: data::definitions_follow_the_specification,
    Namespace: security::projected_token_has_only_granted_rights,
    Namespace: kurrentdb::connection_string_works_while_its_grant_exists,
    Namespace: plugin::kubectl_plugin_reaches_store_from_outside_the_cluster,
    Namespace: operations::held_feature_level_rises_after_release,
    Namespace: lifecycle::deleted_store_keeps_volumes_only_with_policy_retain,
    Namespace: rollouts::sole_voter_outlasts_a_refused_replacement,
    Namespace: serving::every_pod_of_a_ready_store_serves_requests,
    Namespace: operations::protected_store_cannot_be_deleted,
    Namespace: serving::dev_container_accepts_clients,
    Namespace: lifecycle::invalid_specifications_are_refused_with_a_reason,
    Namespace: subscriptions::subscription_without_store_reports_it_and_is_deletable,
    Namespace: charts::chart_sets_no_user_on_openshift,
    Operator: failpoints::operator_crashes_at_failpoints_do_no_harm,
    Operator: backups::destroyed_store_is_restored_from_its_backup,
    Operator: manual::documented_store_commands_succeed,
    Nodes: remediation::recovery_loses_only_events_named_in_plan,
    Nodes: remediation::stale_volume_is_fenced_and_healed_after_approval,
    Nodes: maintenance::draining_every_node_loses_no_append,
    Operator: lifecycle::operator_upgrade_and_uninstall_keep_stores_running,
    Installation: manual::documented_installation_commands_succeed,
    Nodes: failures::isolated_leader_refuses_appends_and_majority_continues,
    Nodes: failures::crashed_node_rejoins_with_its_data,
    Machine: scaling::store_scales_up_and_down_under_load,
];

/// These need the programs of an earlier release or of other projects, or do not fit into the time of `.ci/run`.
const RELEASE_TESTS: &[Test] = tests![
    Namespace: releases::upgrade_from_earlier_release_loses_nothing,
    Namespace: releases::open_store_of_earlier_release_keeps_serving,
    Operator: releases::operator_adopts_stores_of_earlier_release,
    Namespace: fields::fields_of_stores_take_effect_and_revert,
    Namespace: fields::fields_of_subscriptions_take_effect_and_revert,
    Operator: moves::voters_move_to_another_class_under_load,
    Namespace: rollouts::restore_and_backup_use_their_own_keys,
    Namespace: standby::three_voters_switch_return_and_survive_disaster,
    EmptyCluster: gitops::argocd_follows_commits_without_loss,
    EmptyCluster: gitops::flux_follows_commits_without_loss,
    Operator: cert_manager::certificate_of_cert_manager_is_renewed,
    Operator: release_files::release_files_install_by_kubectl_and_helm,
    Nodes: maintenance::member_on_deleted_node_is_replaced,
    Operator: maintenance::store_scales_while_operators_are_killed,
    Nodes: remediation::returning_quorum_withdraws_the_plan,
    Operator: operations::protected_volumes_survive_namespace_deletion,
    Operator: security::authority_rollover_loses_no_append,
    Nodes: stalls::applications_continue_past_cut_off_members,
    Nodes: failures::leader_that_cannot_send_is_replaced,
    Namespace: meshes::injected_container_hides_no_rollout_or_failure,
    Namespace: operations::broken_image_stops_rollout_after_one_pod,
    Namespace: operations::hibernated_store_resumes_with_all_events,
    Namespace: maintenance::volumes_grow_in_place_and_shrink_by_moving,
    Machine: scaling::store_scales_to_seven_voters_under_load,
    Machine: memory::small_memory_limit_never_kills_a_node,
    Machine: many_resources::operator_manages_a_thousand_subscriptions,
];

const SOAK: &[Test] = tests![EmptyCluster: soak::soak_loses_nothing_and_leaks_nothing];

fn main() -> ExitCode {
    if let Some(code) = roles::run_role() {
        return code;
    }
    logging::start();
    let mut arguments = Arguments::from_args();
    let is_selected = |test: &Test| {
        let trial = trial(test, || Ok(Completion::Completed));
        !arguments.is_filtered_out(&trial) && !arguments.is_ignored(&trial)
    };
    let for_release = |limit| move |&test: &Test| Test { is_for_release: true, limit, ..test };
    let tests = (TESTS.iter().copied())
        .chain(RELEASE_TESTS.iter().map(for_release(RELEASE_TEST_LIMIT)))
        .chain(SOAK.iter().map(for_release(soak::LIMIT)));
    let selected: Vec<Test> = tests.clone().filter(is_selected).collect();
    let running_max = arguments.test_threads.unwrap_or(RUNNING_MAX);
    let suite = Arc::new(Suite::new(&selected, running_max.max(1)));
    let mut trials = Vec::new();
    for test in tests {
        let suite = suite.clone();
        trials.push(trial(&test, move || suite.run(test)));
    }
    let last = suite.clone();
    trials.push(Trial::ignorable_test(LAST_TEST, move || last.run_last(LAST_TEST)));
    // Each test waits for its turn in its own thread.
    arguments.test_threads = Some(trials.len());
    let conclusion = libtest_mimic::run(&arguments, trials);
    // Remove the clusters if the last test did not run.
    suite.end();
    conclusion.exit_code()
}

fn trial(test: &Test, run: impl FnOnce() -> Result<Completion, Failed> + Send + 'static) -> Trial {
    Trial::ignorable_test(test.name, run).with_ignored_flag(test.is_for_release)
}
