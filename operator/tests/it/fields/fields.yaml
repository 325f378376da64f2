# One entry for each field of `EventStore` and `Subscription`. walk.rs describes the keys and the steps.
objects:
  - {apiVersion: v1, kind: Secret, metadata: {name: cloud-keys}, stringData: {url: "postgres://localhost/a", other-key: "postgres://localhost/b"}}
  - {apiVersion: v1, kind: Secret, metadata: {name: other-secret}, stringData: {url: "postgres://localhost/c", ca.crt: AUTHORITY}}
  - {apiVersion: v1, kind: Secret, metadata: {name: master-keys}, stringData: {first: AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=}}
  - {apiVersion: v1, kind: Secret, metadata: {name: company}, stringData: {tls.crt: CERTIFICATE, tls.key: KEY, ca.crt: AUTHORITY}}
  - {apiVersion: v1, kind: ConfigMap, metadata: {name: files}, data: {setup.sql: "", other.sql: "", ca.crt: AUTHORITY, other.crt: OTHER_AUTHORITY}}
  - {apiVersion: v1, kind: ConfigMap, metadata: {name: other-files}, data: {setup.sql: "", ca.crt: AUTHORITY}}
  - {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: shared}, spec: &claim {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
  - {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: other-claim}, spec: *claim}

stores:
  # The objects of a hibernated store change at once, and it reaches no server.
  - base: {hibernate: true}
    fields:
      config: {set: {limits: {request_timeout_ms: 7777}}, effect: "request_timeout_ms: 7777"}
      image: {set: "example.invalid/node:dev", effect: "example.invalid/node:dev", wrong: ""}
      imagePullSecrets[].name: {set: registry-login, effect: registry-login, wrong: ""}
      restart: {set: tuesday, effect: tuesday, wrong: ""}
      resources.requests: {set: {cpu: 0.5}, effect: ['"cpu":"500m"', '"cpu":"0.5"'], wrong: {cpu: lots}}
      resources.limits: {set: {memory: 777Mi}, effect: 777Mi, wrong: {memory: 1GB}}
      podMetadata.labels: {set: {team: checkout}, effect: '"team":"checkout"', wrong: {team: true}}
      podMetadata.annotations: {set: {note: hello}, effect: '"note":"hello"', wrong: {note: 1}}
      services.annotations: {set: {balancer: internal}, effect: '"balancer":"internal"'}
      serviceAccount.annotations: {set: {role: backups}, effect: '"role":"backups"'}
      serviceAccount.token.audience: {set: cloud-audience, effect: cloud-audience, wrong: ""}
      serviceAccount.token.configMap: {set: other-files, also: {serviceAccount: {token: {audience: a}}}, effect: other-files, wrong: ""}
      trustedCertificates.configMap: {set: other-files, effect: other-files, wrong: ""}
      trustedCertificates.secret: {set: other-secret, effect: other-secret, wrong: ""}
      trustedCertificates.key: {set: other.crt, also: {trustedCertificates: {configMap: files}}, effect: other.crt, wrong: ""}
      protocols.kurrentdb: {set: true, effect: RECKON_PROTOCOLS_KURRENTDB}
      networkPolicy.clients: {set: [{podSelector: {matchLabels: {app: web}}}], effect: '"app":"web"', wrong: [{namespaceSelector: {team: shop}}]}
      networkPolicy.metrics: {set: [{ipBlock: {cidr: 192.0.2.0/24}}], effect: 192.0.2.0/24}
      monitoring.logLevel: {set: trace, effect: trace, wrong: loud}
      monitoring.otlp.endpoint: {set: "http://collector:4318", effect: "collector:4318", wrong: collector}
      monitoring.otlp.protocol: {set: grpc, also: &otlp {monitoring: {otlp: {endpoint: "http://a"}}}, effect: grpc, wrong: udp}
      monitoring.otlp.logs: {set: false, also: *otlp, effect: '"logs":false'}
      monitoring.otlp.credentials: {set: other-secret, also: *otlp, effect: other-secret, wrong: ""}
      scheduling.nodeSelector: &nodeSelector {set: {pool: stores}, effect: '"pool":"stores"', wrong: {pool: 1}}
      scheduling.tolerations: &tolerations {set: [{key: dedicated, operator: Exists}], effect: dedicated, wrong: [{key: 1}]}
      scheduling.antiAffinity: &antiAffinity {set: Required, effect: requiredDuringScheduling, wrong: Always}
      scheduling.priorityClassName: &priority {set: important, effect: important, wrong: ""}
      scheduling.affinity: &affinity
        set: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: rack}]}}
        effect: '"topologyKey":"rack"'
        wrong: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {}}}
      scheduling.topologySpreadConstraints: &spread
        set: [{maxSkew: 2, topologyKey: row, whenUnsatisfiable: DoNotSchedule}]
        effect: '"topologyKey":"row"'
        wrong: [{maxSkew: two}]
      storage.reclaimPolicy: {set: Retain, input: "reclaim_policy: Retain", wrong: Keep}
      storage.autoGrow.maxSize: {set: 7Gi, input: "size_bytes_max: 7516192768", wrong: 1Mi}
      storage.autoGrow.step: {set: 37%, also: &grow {storage: {autoGrow: {maxSize: 9Gi}}}, input: Percent(37), wrong: 0%}
      storage.autoGrow.thresholdPercent: {set: 66, also: *grow, input: "threshold_percent: 66", wrong: 99}
      updates.holdFeatureLevel: {set: true, input: "hold_feature_level: true"}
      deletionProtection: {set: true, input: "protected: true"}
      paused: {set: true, effect: '"reason":"Paused"'}
      remediation.approve: {set: 0123456789abcdef, input: 0123456789abcdef}
      remediation.quorumLossGrace: {set: 77s, input: "quorum_loss_grace: 1m 17s", wrong: 1s}
      remediation.replaceAfter: {set: 99s, input: "replace_after: Some(1m 39s)", wrong: 1s}
      encryption.masterKeySecret: {set: master-keys, effect: '"secretName":"master-keys"', wrong: "", revert: Refused}
      restoreFrom.url: {set: "s3://old/shop", input: "s3://old/shop", wrong: "ftp://old", change: Refused}
      restoreFrom.clusterID: {set: old-cluster, also: &restore {restoreFrom: {url: "s3://old"}}, input: old-cluster, wrong: "", change: Refused}
      restoreFrom.backupID: {set: old-backup, also: *restore, input: old-backup, wrong: "", change: Refused}
      restoreFrom.position: {set: 777, also: *restore, input: "position: Some(777)", wrong: -1, change: Refused}
      restoreFrom.time: {set: "2026-11-01T00:00:00Z", also: *restore, input: 2026-11-01, change: Refused}
      restoreFrom.acceptIncomplete: {set: true, also: *restore, input: "accept_incomplete: Some(true)", change: Refused}
      restoreFrom.credentials: {set: other-secret, also: *restore, effect: other-secret, wrong: "", change: Refused}
      restoreFrom.volume: {set: other-claim, also: {restoreFrom: {url: "file:///restore/a"}}, effect: other-claim, wrong: "", change: Refused}

  - base: {hibernate: true, restoreFrom: {url: "s3://old"}, standby: {}}
    fields:
      standby.approveLoss: {set: fedcba9876543210, input: fedcba9876543210}
      standby.promote: {set: true, input: "promote: true", revert: Refused}

  - base: {hibernate: true}
    fields:
      access.mode: {set: Optional, effect: "mode: Optional", wrong: Open}
      access.grants[].to.serviceAccount: {set: checkout, also: &grant {access: {grants: [{can: [stream/read], scopes: ["*"]}]}}, effect: /checkout, wrong: ""}
      access.grants[].to.certificate: {set: billing-client, also: *grant, effect: billing-client, wrong: ""}
      access.grants[].to.did: {set: "did:key:z6MkhaXgBZDvotDkL5257faiztiGiC2QtKLGpbnnEGta2doK", also: *grant, effect: "did:key:z6Mk"}
      access.grants[].to.user: {set: alice, also: *grant, effect: orders-user-alice}
      access.grants[].can: {set: [stream/append], also: &granted {access: {grants: [{to: {certificate: a}, can: [stream/read], scopes: ["*"]}]}}, effect: stream/append, wrong: [fly], says: "spec.access.grants[0]"}
      access.grants[].scopes: {set: ["stream/carts-*"], also: *granted, effect: carts-, wrong: [carts], says: "spec.access.grants[0]"}
      access.oidc[].issuer: {set: "https://login.invalid", effect: login.invalid, wrong: login, says: "spec.access.oidc[0]"}
      access.oidc[].audience: {set: shop-audience, also: &oidc {access: {oidc: [{issuer: "https://a.invalid"}]}}, effect: shop-audience}
      access.oidc[].groupsClaim: {set: teams, also: *oidc, effect: teams}
      access.oidc[].jwks: {set: '{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"first-key","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}', also: *oidc, effect: first-key, wrong: keys, says: "spec.access.oidc[0]"}
      access.oidc[].trustedCertificates: {set: AUTHORITY, also: *oidc, effect: trustedCertificates}
      tls.plainText: {set: Allowed, effect: "plainText: Allowed", wrong: Never}
      tls.clientCertificates: {set: [web], effect: orders-client-web, wrong: [Web]}
      tls.names: {set: [orders.example.com], effect: orders.example.com, wrong: ["a b"]}
      tls.secretName: {set: company, effect: public.pem, wrong: misspelt, says: Secret misspelt does not exist}
      tls.issuerRef.name: {set: company-issuer, input: company-issuer, wrong: ""}
      tls.issuerRef.kind: {set: ClusterIssuer, also: &issuer {tls: {issuerRef: {name: a}}}, input: ClusterIssuer}
      tls.issuerRef.group: {set: issuers.example.com, also: *issuer, input: issuers.example.com}
      tls.trustedClientCertificates.configMap: {set: files, effect: "until 4000000000", wrong: misspelt, says: misspelt}
      tls.trustedClientCertificates.secret: {set: other-secret, effect: "until 4000000000", wrong: misspelt, says: misspelt}
      tls.trustedClientCertificates.key: {set: other.crt, also: {tls: {trustedClientCertificates: {configMap: files}}}, effect: "until 4100000000", wrong: misspelt, says: misspelt}

  - base: {hibernate: true, access: {oidc: [{issuer: "https://a.invalid"}, {issuer: "https://b.invalid"}], grants: [{to: {oidc: {issuer: "https://a.invalid", group: a}}, can: [stream/read], scopes: ["*"]}]}}
    fields:
      access.grants[].to.oidc.issuer: {set: "https://b.invalid", changes: Secret/orders-security, wrong: "https://c.invalid", says: "spec.access.grants[0]"}
      access.grants[].to.oidc.group: {set: auditors, effect: auditors}
      access.grants[].to.oidc.subject: {set: bob, also: {access: {grants: [{to: {oidc: {issuer: "https://a.invalid"}}, can: [stream/read], scopes: ["*"]}]}}, effect: bob}

  - base: {hibernate: true, backup: {url: "s3://b", schedule: "@daily", continuous: {}}, archive: {url: "s3://a", allowChange: true}}
    fields:
      backup.url: {set: "s3://other/shop", effect: "s3://other/shop", wrong: "ftp://other"}
      backup.schedule: {set: "7 3 * * *", input: "7 3 * * *", wrong: "99 * * * *", says: spec.backup.schedule is invalid}
      backup.credentials: {set: cloud-keys, effect: cloud-keys, wrong: misspelt, says: Secret misspelt}
      backup.volume: {set: other-claim, also: {backup: {url: "file:///backups/a"}}, effect: other-claim, wrong: misspelt, says: PersistentVolumeClaim misspelt}
      backup.suspend: {set: true, effect: BackupsSuspended}
      backup.keep.last: {set: 77, input: "last: Some(77)", wrong: 0}
      backup.keep.within: {set: 77m, input: 4620s, wrong: 1s}
      backup.continuous.interval: {set: 7s, effect: '"7000"', wrong: 2m}
      backup.continuous.window: {set: 77m, input: "window: Some(4620s)", wrong: 1s}
      archive.url: {set: "s3://archives/shop", effect: "s3://archives/shop", wrong: "ftp://a"}
      archive.credentials: {set: other-secret, effect: other-secret, wrong: misspelt, says: Secret misspelt}
      archive.volume: {set: other-claim, also: {archive: {url: "file:///archives/a"}}, effect: other-claim, wrong: misspelt, says: claim misspelt}
      archive.allowChange: {set: false, checked_by: archive_location_changes_only_with_permission}

  - base: {hibernate: true, readReplicas: {count: 1}}
    fields:
      readReplicas.maxLag: {set: 7s, effect: '"7000"', wrong: 1s}
      readReplicas.resources.requests: &requests {set: {memory: 77Mi}, effect: 77Mi, wrong: {cpu: lots}}
      readReplicas.resources.limits: &limits {set: {memory: 777Mi}, effect: 777Mi, wrong: {memory: 1GB}}
      readReplicas.scheduling.nodeSelector: *nodeSelector
      readReplicas.scheduling.tolerations: *tolerations
      readReplicas.scheduling.antiAffinity: *antiAffinity
      readReplicas.scheduling.priorityClassName: *priority
      readReplicas.scheduling.affinity: *affinity
      readReplicas.scheduling.topologySpreadConstraints: *spread

  - base: {storage: {storageClassName: first}}
    fields:
      replicas: {set: 3, effect: '"membersReady":"3/3"', wrong: 2}
      hibernate: {set: true, effect: Hibernated}
      readReplicas.count: {set: 1, effect: StatefulSet/orders-read, wrong: 9}
      storage.size: {set: 2Gi, effect: '"acceptedSize":"2Gi"', wrong: "0"}
      storage.storageClassName: {set: second, effect: '"acceptedClass":"second"', wrong: misspelt, says: storage class misspelt}
      storage.claimMetadata.labels: {set: {tier: gold}, effect: '"tier":"gold"', wrong: {tier: 1}}
      storage.claimMetadata.annotations: {set: {snapshots: daily}, effect: '"snapshots":"daily"'}

  - base: {backup: {url: "file:///backups/a", volume: shared, schedule: "@yearly"}, access: {grants: [{to: {user: alice}, can: [stream/read], scopes: ["*"]}]}}
    fields:
      backup.request: {set: release-7, effect: '"request":"release-7"', wrong: "", revert: KeepsEffect}
      access.rotatePasswords: {set: first, changes: Secret/orders-user-alice, revert: KeepsObjects}
      tls.rolloverDelay: {set: 77s, wrong: 0s, checked_by: authority_rollover_loses_no_append}
      tls.rotateCA: {set: first, changes: ConfigMap/orders-ca, revert: KeepsObjects}

  - base: {encryption: {masterKeySecret: master-keys}, archive: {url: "file:///archives/a", volume: shared}}
    fields:
      encryption.streams[].stream: {set: customer-7, effect: customer-7, wrong: "", revert: KeepsEffect}
      encryption.streams[].prefix: {set: patients-, effect: patients-, revert: KeepsEffect}
      encryption.streams[].key: {set: tenant-key, also: {encryption: {streams: [{prefix: tenant-}]}}, effect: tenant-key, revert: KeepsEffect}
      links[].name: {set: large-orders, effect: large-orders, wrong: ""}
      links[].stream: {set: orders-7, also: &link {links: [{name: derived}]}, effect: orders-7, wrong: orders-8, says: exists with another definition}
      links[].pattern: {set: "carts-*", also: *link, effect: "carts-*"}
      links[].filter: {set: "event.data.total > 77", also: *link, effect: "total > 77", wrong: ""}
      links[].transform: {set: "{'sum': 77}", also: *link, effect: "sum", wrong: ""}
      links[].acceptUncovered: {set: true, also: *link, effect: "accept_uncovered: true"}
      links[].skipFailed: {set: true, also: *link, effect: "skip_failed: true"}
      links[].acceptIncomplete: {set: true, also: *link, checked_by: new_link_accepts_incomplete_only_if_specified}
      links[].backfill: {set: true, also: *link, effect: "backfill: true"}
      links[].maxAge: {set: 77m, also: *link, effect: "age_ms_max: 4620000", wrong: 1s}
      links[].maxEvents: {set: 777, also: *link, effect: "events_max: 777", wrong: 0}
      links[].suspend: {set: true, also: *link, effect: "status: Stopped"}
      retention.rules[].pattern: {set: "logs-*", also: &rule {retention: {rules: [{pattern: a, maxEvents: 9, archive: false}]}}, effect: "logs-*", wrong: ""}
      retention.rules[].maxEvents: {set: 888, also: *rule, effect: "events_max: 888", wrong: 0}
      retention.rules[].maxAge: {set: 88m, also: *rule, effect: "5280000", wrong: 1s}
      retention.rules[].archive: {set: true, also: *rule, effect: "archive: true"}
      retention.rules[].requireSnapshot: {set: false, also: *rule, effect: "require_snapshot: Some(false)"}
      retention.maxHold: {set: 99m, also: *rule, effect: "5940000", wrong: 1s}
      retention.window.schedule: {set: "7 2 * * *", also: &window {retention: {rules: [{pattern: a, maxEvents: 9, archive: false}], window: {schedule: "@daily", duration: 1h}}}, effect: "7 2 * * *", wrong: nightly}
      retention.window.duration: {set: 66m, also: *window, effect: "3960000", wrong: 1s}
      schemas[].eventType: {set: Paid, also: {schemas: [{versions: [{version: 1, jsonSchema: {type: object}}]}]}, effect: Paid, wrong: "", revert: KeepsEffect}
      schemas[].enforcement: {set: Warn, also: {schemas: [{eventType: A, versions: [{version: 1, jsonSchema: {type: object}}]}]}, effect: "enforcement: Warn", wrong: Strict, revert: KeepsEffect}
      schemas[].versions[].version: {set: 77, also: {schemas: [{eventType: B, versions: [{jsonSchema: {type: object}}]}]}, effect: "versions: [77", wrong: 0, revert: KeepsEffect}
      schemas[].versions[].description: {set: A payment, also: {schemas: [{eventType: C, versions: [{version: 1, jsonSchema: {type: object}}]}]}, effect: A payment, revert: KeepsEffect}
      schemas[].versions[].jsonSchema: {set: {required: [currency]}, also: {schemas: [{eventType: D, versions: [{version: 1}]}]}, effect: currency, revert: KeepsEffect}
      schemas[].versions[].rules: {set: ["event.data.amount > 0"], also: {schemas: [{eventType: E, versions: [{version: 1}]}]}, effect: "amount > 0", revert: KeepsEffect}
      schemas[].versions[].upcasts[].fromVersion: {set: 5, also: {schemas: [{eventType: F, versions: [{version: 6, upcasts: [{transform: "{'data': event.data}"}]}, {version: 5, jsonSchema: {type: object}}]}]}, effect: "from_version: 5", wrong: 0, revert: KeepsEffect}
      schemas[].versions[].upcasts[].transform: {set: "{'data': {'cents': 0}}", also: {schemas: [{eventType: G, versions: [{version: 2, upcasts: [{fromVersion: 1}]}, {version: 1, jsonSchema: {type: object}}]}]}, effect: cents, wrong: "", revert: KeepsEffect}

subscriptions:
  - base: {}
    fields:
      description: {set: Sends invoices, effect: Sends invoices}
      type: {set: by_all, wrong: stream, checked_by: type_must_match_the_selector}
      poolSize: {set: 77, effect: "pool_size: 77", wrong: 0}
      maxInFlight: {set: 77, effect: "max_in_flight: 77", wrong: 0}
      maxRetries: {set: 77, effect: "max_retries: Some(77)", wrong: -1}
      bufferSize: {set: 7777, effect: "buffer_size: 7777", wrong: 0}
      bufferWarningPercent: {set: 77, effect: "buffer_warning_percent: 77", wrong: 101}
      ackTimeout: {set: 77s, effect: "ack_timeout_ms: 77000", wrong: 1ms}
      retryBackoff.min: {set: 777ms, effect: "retry_backoff_ms_min: 777", wrong: 1h}
      retryBackoff.max: {set: 77s, effect: "retry_backoff_ms_max: 77000", wrong: 1ms}
      holdKey: {set: false, effect: "hold_key: Some(false)", revert: KeepsEffect}
      acceptIncomplete: {set: true, checked_by: start_before_removed_events_needs_consent}
      strategy: {set: DropOldest, effect: "strategy: DropOldest", wrong: Drop}
      deletionPolicy: {set: Retain, wrong: Keep, checked_by: deletion_follows_the_deletion_policy}
      storeRef.name: {set: other-store, effect: other-store, wrong: "", change: Refused}
      name: {set: invoices, effect: 'name: "invoices"', wrong: "", change: Refused}
      keyExpression: {set: event.data.customer, effect: event.data.customer, change: Refused}
      partition.count: {set: 7, also: {partition: {index: 0}}, effect: "count: 7", wrong: 0, change: Refused}
      partition.index: {set: 7, also: {partition: {count: 9}}, effect: "index: 7", wrong: 9, change: Refused}
      startFrom.end: {set: true, effect: End(, wrong: false, change: Refused}
      startFrom.position: {set: 0, effect: Position(0), wrong: -1, change: Refused}
      startFrom.time: {set: "2026-11-01T00:00:00Z", effect: "1793491200000000", change: Refused}
      startFrom.version: {set: 0, also: {selector: {all: null, stream: a}}, effect: Version(0), wrong: -1, change: Refused}
      selector.stream: {set: orders-7, also: &notAll {selector: {all: null}}, effect: orders-7, wrong: "", change: Refused}
      selector.eventType: {set: Paid, also: *notAll, effect: Paid, wrong: "", change: Refused}
      selector.eventPattern.stream: {set: "carts-*", also: *notAll, effect: "carts-*", wrong: "", change: Refused}
      selector.eventPattern.fields: {set: {event_type: Refunded}, also: *notAll, effect: Refunded, change: Refused}
      selector.eventPayload.expression: {set: "event.data.total > 77", also: *notAll, effect: "total > 77", change: Refused}
      selector.eventPayload.conditions[].field: {set: currency, also: &condition {selector: {all: null, eventPayload: {conditions: [{field: a, value: 1}]}}}, effect: currency, wrong: "", change: Refused}
      selector.eventPayload.conditions[].operator: {set: Gte, also: *condition, effect: Gte, wrong: Like, change: Refused}
      selector.eventPayload.conditions[].value: {set: euro, also: *condition, effect: euro, change: Refused, any_type: true}
      selector.tags.names: {set: [premium], also: *notAll, effect: premium, wrong: [], change: Refused}
      selector.tags.all: {set: true, also: {selector: {all: null, tags: {names: [a, b]}}}, effect: "all: true", change: Refused}

  - base: {selector: {all: null, stream: a}, startFrom: {end: true}}
    fields:
      startFrom.beginning: {set: true, also: {startFrom: {end: null}}, effect: Beginning, wrong: false, change: Refused}
      selector.all: {set: true, also: {selector: {stream: null}}, effect: All(true), wrong: false, change: Refused}

  - base: {sink: {url: "http://receiver/", replicas: 0}}
    fields:
      sink.url: {set: "http://receiver/invoices", effect: /invoices, wrong: receiver}
      sink.service.name: {set: mailer, also: {sink: {url: null}}, effect: mailer, wrong: Mailer}
      sink.service.port: {set: 7777, also: &service {sink: {url: null, service: {name: a}}}, effect: ":7777", wrong: 0}
      sink.service.path: {set: /letters, also: *service, effect: /letters, wrong: letters}
      sink.service.scheme: {set: https, also: *service, effect: "https://a.", wrong: ftp}
      sink.mode: {set: Structured, effect: Structured, wrong: Plain}
      sink.upcast: {set: true, effect: --upcast}
      sink.acceptUnconverted: {set: true, also: {sink: {upcast: true}}, effect: --accept-unconverted}
      sink.batchMax: {set: 77, effect: "batch_max: 77", wrong: 0}
      sink.concurrency: {set: 77, effect: "concurrency: 77", wrong: 0}
      sink.timeout: {set: 7s, effect: "timeout_ms: 7000", wrong: 1h}
      sink.headers: {set: {X-Team: checkout}, effect: checkout, wrong: {X-Team: 1}}
      sink.headersFrom[].name: {set: X-Token, also: &header {sink: {headersFrom: [{name: A, secretKeyRef: {name: cloud-keys, key: url}}]}}, effect: X-Token, wrong: a b}
      sink.headersFrom[].secretKeyRef.name: {set: other-secret, also: *header, effect: other-secret, wrong: misspelt, says: Secret misspelt}
      sink.headersFrom[].secretKeyRef.key: {set: other-key, also: *header, effect: other-key, wrong: misspelt, says: key misspelt}
      sink.replicas: {set: 1, effect: '"replicas":1', wrong: -1}
      sink.image: &image {set: "example.invalid/sink:dev", effect: "example.invalid/sink:dev", wrong: ""}
      sink.resources.requests: *requests
      sink.resources.limits: *limits
      sink.podMetadata.labels: &labels {set: {team: checkout}, effect: '"team":"checkout"', wrong: {team: true}}
      sink.podMetadata.annotations: &annotations {set: {note: hello}, effect: '"note":"hello"', wrong: {note: 1}}
      sink.trustedCertificates.configMap: &trustedMap {set: other-files, effect: other-files, wrong: ""}
      sink.trustedCertificates.secret: &trustedSecret {set: other-secret, effect: other-secret, wrong: ""}
      sink.trustedCertificates.key: {set: other.crt, also: {sink: {trustedCertificates: {configMap: files}}}, effect: other.crt, wrong: ""}
      sink.scheduling.nodeSelector: *nodeSelector
      sink.scheduling.tolerations: *tolerations
      sink.scheduling.antiAffinity: *antiAffinity
      sink.scheduling.priorityClassName: *priority
      sink.scheduling.affinity: *affinity
      sink.scheduling.topologySpreadConstraints: *spread

  - base: {postgres: {urlFrom: {name: cloud-keys, key: url}, schema: shop, replicas: 0}}
    fields:
      postgres.urlFrom.name: {set: other-secret, effect: other-secret, wrong: misspelt, says: Secret misspelt}
      postgres.urlFrom.key: {set: other-key, effect: other-key, wrong: misspelt, says: key misspelt}
      postgres.setupFrom.name: {set: other-files, also: &setup {postgres: {setupFrom: {name: files, key: setup.sql}}}, effect: other-files, wrong: ""}
      postgres.setupFrom.key: {set: other.sql, also: *setup, effect: other.sql, wrong: ""}
      postgres.rebuild: {set: true, also: *setup, effect: --rebuild}
      postgres.keepRemoved: {set: true, effect: --keep-removed}
      postgres.acceptIncomplete: {set: true, effect: --accept-incomplete}
      postgres.upcast: {set: true, effect: --upcast}
      postgres.acceptUnconverted: {set: true, also: {postgres: {upcast: true}}, effect: --accept-unconverted}
      postgres.replicas: {set: 1, effect: '"replicas":1', wrong: 9}
      postgres.image: *image
      postgres.resources.requests: *requests
      postgres.resources.limits: *limits
      postgres.podMetadata.labels: *labels
      postgres.podMetadata.annotations: *annotations
      postgres.trustedCertificates.configMap: *trustedMap
      postgres.trustedCertificates.secret: *trustedSecret
      postgres.trustedCertificates.key: {set: other.crt, also: {postgres: {trustedCertificates: {configMap: files}}}, effect: other.crt, wrong: misspelt, says: key misspelt}
      postgres.scheduling.nodeSelector: *nodeSelector
      postgres.scheduling.tolerations: *tolerations
      postgres.scheduling.antiAffinity: *antiAffinity
      postgres.scheduling.priorityClassName: *priority
      postgres.scheduling.affinity: *affinity
      postgres.scheduling.topologySpreadConstraints: *spread
      postgres.schema: {set: invoices, effect: --schema=invoices, wrong: pg_own, change: Refused}
