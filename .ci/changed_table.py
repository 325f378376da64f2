"""The checks of `.ci/run changed` for each part of the project. A path without a row needs all of `.ci/run`.

quick:CRATE      format, clippy and unit tests
doc:CRATE        the examples in its documentation
own:CRATE        the crate's `tests/it`
client:LANGUAGE  `make check` of the package
generated        `node/codegen/make check`
calls            `node/tests/shared_store`
seeds            ten seeds of the simulation
process:TEST     the tests with this name in `node/tests/it`
cluster:TEST     a test on Kubernetes
any other word   a module of `node/tests/it`
"""

CLIENTS = "client:go client:python client:typescript process:package_passes_the_shared_cases"
CLUSTER = "cluster:every_pod_of_a_ready_store_serves_requests"
COMMAND_LINE = "own:cli input_files manual::events manual::first_steps manual::command_line"
OPERATOR = "quick:operator own:operator"

# The longest start of a path decides.
ROWS = {
    "node/api/": "quick:api doc:api calls client_calls connections failover late_attempts",
    "node/cli/": f"quick:cli {COMMAND_LINE}",
    "node/codegen/": "generated",
    "node/commands/": f"quick:commands {COMMAND_LINE}",
    "node/connect/": "quick:connect moving read_models stored",
    "node/console/": "quick:console console",
    "node/engine/": "quick:engine own:engine calls seeds sealed_state stored",
    "node/gateway/": "quick:gateway proxies",
    "node/import/": "quick:import data::transfer data::import_files kurrentdb::import moving",
    "node/security/": "quick:security security",
    "node/setup/": "quick:setup damaged_folder telemetry manual::first_steps",
    "node/src/": "quick:node calls damaged_folder open_files three_nodes manual::first_steps",
    "node/processing/data/": "quick:data aggregates causation data::schemas data::upcasts",
    "node/processing/delivery/": "quick:delivery calls seeds consumers data::links sources",
    "node/processing/retention/": "quick:retention scavenges data::archives data::sweeps",
    "node/replication/backup/": "quick:backup seeds backup",
    "node/replication/health/": "quick:health seeds health memory",
    "node/replication/log/": "quick:log seeds damaged_folder failover stored wrong_folders",
    "node/replication/member/": (
        "quick:member seeds backup::standby joining older_copies read_replicas remediation wrong_folders"
    ),
    "node/replication/net/": "quick:net seeds connections discovery open_files security::tls",
    "node/replication/raft/": "quick:raft seeds failover joining scrub sealed_state stalls three_nodes",
    "node/runtime/base/": "quick:base calls budget memory three_nodes",
    "node/runtime/nss/": "quick:nss discovery",
    "node/runtime/program/": "quick:program own:cli manual::read_models",
    "node/runtime/telemetry/": "quick:telemetry telemetry",
    "node/services/grpc-admin/": "quick:grpc-admin backup::cycle health remediation security::tokens three_nodes",
    "node/services/grpc-data/": "quick:grpc-data calls aggregates causation consumers readers snapshots",
    "node/services/grpc-transfer/": "quick:grpc-transfer data::archives data::repeated_imports data::transfer scavenges",
    "node/services/kurrentdb/": "quick:kurrentdb kurrentdb",
    "node/services/kurrentdb-api/": "generated quick:kurrentdb-api kurrentdb",
    "node/services/multiplexer/": "quick:multiplexer multiplexer seeds security::tokens",
    "node/services/requests/": "quick:requests calls budget failover late_attempts security::rights three_nodes",
    "node/services/wire/": "quick:wire calls",
    "node/tests/shared_store/": "quick:node calls",
    "node/tests/simulation/": "quick:node seeds",
    "node/tests/stored/": "stored",
    "node/proto/": f"generated {CLIENTS}",
    "node/api/generated/": "generated calls",
    "node/services/requests/generated/": "generated security::rights",
    "node/clients/": CLIENTS,
    "node/clients/go/": "client:go clients::go",
    "node/clients/python/": "client:python clients::python",
    "node/clients/typescript/": "client:typescript clients::typescript",
    "charts/": f"own:crds cluster:api_server_accepts_charts_with_every_value {CLUSTER}",
    "crds/": f"quick:crds own:crds {CLUSTER}",
    "operator/src/": f"{OPERATOR} {CLUSTER}",
    "operator/src/gateway.rs": f"{OPERATOR} cluster:gateway_loses_nothing_and_separates_stores",
    "operator/src/subscription/": f"{OPERATOR} cluster:subscription_in_store_follows_its_resource",
    "operator/src/store/security/": f"{OPERATOR} cluster:projected_token_has_only_granted_rights",
    "operator/tests/": OPERATOR,
    "node/docs/reasons.md": "client:go client:python client:typescript",
    "operator/docs/clouds.md": "backup::s3",
}

# The tests that run the pages of `e2e/src/manual.rs`. The tests of other pages are found by the page's path in them.
CLUSTER_PAGES = {
    "documented_installation_commands_succeed": "README.md operator/docs/install.md operator/docs/upgrade.md",
    "documented_store_commands_succeed": """charts/README.md node/docs/backups.md node/docs/capacity.md
        node/docs/recovery.md node/docs/retention.md node/docs/subscriptions.md operator/docs/outside-access.md
        operator/docs/security.md""",
    "documented_operations_change_the_store": "operator/docs/production.md",
    "documented_resource_fills_a_table": "node/docs/read-models.md",
    "documented_job_moves_a_table": "node/docs/moving.md",
    "definitions_follow_the_specification": "operator/docs/data.md",
    "standby_replaces_store_planned_and_in_disaster": "node/docs/disaster.md node/docs/standby.md",
}
