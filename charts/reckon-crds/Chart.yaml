apiVersion: v2
name: reckon-crds
description: The custom resource definitions of Reckon. Uninstalling the chart keeps them and all stores.
type: application
# Both equal the version of the Cargo workspace. A test compares them.
version: 0.3.0
appVersion: 0.3.0
# 1.31 to 1.36 are supported. 1.30 is not tested, but accepted, so that existing installations can be upgraded.
kubeVersion: ">=1.30.0-0"
home: https://reckon.dev
keywords: [event-store, event-sourcing, raft]
annotations:
  licenses: Apache-2.0
