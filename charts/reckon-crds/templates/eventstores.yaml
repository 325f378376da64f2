# Generated from crds/src by its tests: change the types, then run `UPDATE=1 cargo test -p reckon-crds`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  name: eventstores.reckon.dev
spec:
  group: reckon.dev
  names:
    categories:
    - reckon
    kind: EventStore
    plural: eventstores
    shortNames:
    - evs
    singular: eventstore
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - description: Ready voters and wanted voters
      jsonPath: .status.membersReady
      name: Members
      type: string
    - jsonPath: .status.leader
      name: Leader
      type: string
    - jsonPath: .status.version
      name: Version
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Status
      priority: 1
      type: string
    - description: The feature level of the store
      jsonPath: .status.featureLevel
      name: Level
      priority: 1
      type: integer
    - description: Whether the feature level is the newest that all members support, or why not
      jsonPath: .status.conditions[?(@.type=="FeatureLevelRaised")].reason
      name: Level Status
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - description: The reason of Ready, such as Standby, Hibernated or NoQuorum
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: State
      type: string
    - description: The age of the newest backup
      jsonPath: .status.backup.lastSuccess.time
      name: Last Backup
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: "A replicated event store: an odd number of nodes that hold the same events in the same order."
        properties:
          spec:
            description: The store that the operator creates and maintains.
            properties:
              access:
                description: Which callers may do what. Changes need no restart.
                properties:
                  grants:
                    description: >-
                      The rights of callers. The `ServiceAccount` `<store>-admin` and the store's
                      sinks need no grant.
                    items:
                      description: Allows a caller some actions on some streams or subscriptions.
                      maxProperties: 3
                      properties:
                        can:
                          description: The actions, such as `stream/append`, `stream/*` or `*`.
                          items:
                            type: string
                          maxItems: 32
                          minItems: 1
                          type: array
                        scopes:
                          description: |-
                            What the actions apply to: `stream/<name>`, `subscription/<name>`, `store` or `*`. A name that ends with `*` is
                            a prefix. In the `access.yaml` of a node, this field is called `on`.
                          items:
                            type: string
                          maxItems: 32
                          minItems: 1
                          type: array
                        to:
                          description: The caller.
                          properties:
                            certificate:
                              description: A DNS name or a URI in a client certificate.
                              maxLength: 1024
                              minLength: 1
                              nullable: true
                              type: string
                            did:
                              description: The `did:key` of a key that signs capability tokens.
                              maxLength: 128
                              minLength: 1
                              nullable: true
                              type: string
                            oidc:
                              description: A subject or a group of an OIDC provider.
                              nullable: true
                              properties:
                                group:
                                  description: One of the groups in the token.
                                  maxLength: 1024
                                  minLength: 1
                                  nullable: true
                                  type: string
                                issuer:
                                  description: The issuer of a provider in `access.oidc`.
                                  maxLength: 1024
                                  minLength: 1
                                  type: string
                                subject:
                                  description: The claim `sub` of the token.
                                  maxLength: 1024
                                  minLength: 1
                                  nullable: true
                                  type: string
                              required:
                              - issuer
                              type: object
                              x-kubernetes-validations:
                              - message: access.grants[].to.oidc must have exactly one of subject and group
                                rule: has(self.subject) != has(self.group)
                            serviceAccount:
                              description: "A `ServiceAccount`: `<name>` in the namespace of the store, or `<namespace>/<name>`."
                              maxLength: 317
                              minLength: 1
                              nullable: true
                              type: string
                            user:
                              description: |-
                                A user with a password, for clients of KurrentDB. The operator writes the password and a connection string to the
                                Secret `<store>-user-<name>`.
                              maxLength: 63
                              minLength: 1
                              nullable: true
                              pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                              type: string
                          type: object
                          x-kubernetes-validations:
                          - message: >-
                              access.grants[].to must have exactly one of serviceAccount, did, oidc,
                              certificate and user
                            rule: "(has(self.serviceAccount) ? 1 : 0) + (has(self.did) ? 1 : 0) + (has(self.oidc) ? 1 : 0) + (has(self.certificate) ? 1 : 0) + (has(self.user) ? 1 : 0) == 1"
                      required:
                      - can
                      - scopes
                      - to
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 256
                    type: array
                  mode:
                    description: Whether calls need credentials.
                    enum:
                    - Disabled
                    - Optional
                    - Required
                    nullable: true
                    type: string
                  oidc:
                    description: The OIDC providers whose tokens the store accepts.
                    items:
                      description: An OIDC provider. The nodes fetch its keys; the operator never connects to it.
                      properties:
                        audience:
                          description: "The audience that tokens must have. Absent: `reckon://<namespace>/<store>`."
                          maxLength: 1024
                          minLength: 1
                          nullable: true
                          type: string
                        groupsClaim:
                          description: "The claim with the groups of the caller. Absent: `groups`."
                          maxLength: 253
                          minLength: 1
                          nullable: true
                          type: string
                        issuer:
                          description: The HTTPS URL in the claim `iss` of its tokens.
                          maxLength: 1024
                          minLength: 1
                          type: string
                        jwks:
                          description: The keys of the provider as JSON text, for nodes that cannot reach it.
                          maxLength: 32768
                          minLength: 1
                          nullable: true
                          type: string
                        trustedCertificates:
                          description: >-
                            PEM text with the certificates of the private authorities of the provider's
                            server.
                          maxLength: 32768
                          minLength: 1
                          nullable: true
                          type: string
                      required:
                      - issuer
                      type: object
                    maxItems: 8
                    type: array
                  rotatePasswords:
                    description: >-
                      Replaces the passwords of all users whenever this text changes. The previous
                      ones stay valid for 24 hours.
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                type: object
              archive:
                description: "Where the store archives events before it removes them. Absent: it cannot write or read archives."
                nullable: true
                properties:
                  allowChange:
                    description: |-
                      If true, `url` and `volume` can be changed, and a later update can remove `archive`. The store then cannot read
                      archives that were not copied to the new location.
                    nullable: true
                    type: boolean
                  credentials:
                    description: |-
                      A Secret in the same namespace. Its keys become environment variables of the nodes. If the credentials of
                      `backup` or `restoreFrom` have the same key, the value from there is used.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  url:
                    description: As in `backup.url`, but with `file:///archives/folder` on the claim in `volume`.
                    maxLength: 1024
                    minLength: 6
                    type: string
                  volume:
                    description: >-
                      The `PersistentVolumeClaim` for a `file:` URL, in the same namespace. Every pod
                      mounts it at `/archives`.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                required:
                - url
                type: object
                x-kubernetes-validations:
                - message: >-
                    archive.url must be s3://bucket/prefix, gs://bucket/prefix,
                    az://container/prefix or file:///archives/folder, without credentials or query
                  rule: "self.url.matches('^((s3|gs|az)://[^/?#@: ]+(/[^?#]*)?|file:///[^?#]+)$')"
                - message: "archive.volume names the claim of a file: URL: it is required with a file: URL and not allowed with others"
                  rule: self.url.startsWith('file:') == has(self.volume)
                - message: archive.url must be within file:///archives, where archive.volume is mounted
                  rule: "!has(self.volume) || (self.url.matches('^file:///archives(/|$)') && !self.url.contains('/..'))"
              backup:
                description: "Scheduled backups of the store. Absent: no backups are made."
                nullable: true
                properties:
                  continuous:
                    description: |-
                      Also uploads the changes between the backups, so that a disaster loses only seconds. Absent: it loses all
                      changes since the last backup.
                    nullable: true
                    properties:
                      interval:
                        default: 5s
                        description: >-
                          The time between two increments while the store changes; from 1 second to 1
                          minute. A change replaces the pods.
                        maxLength: 28
                        type: string
                        x-kubernetes-validations:
                        - message: backup.continuous.interval must be from 1s to 1m, such as 5s
                          rule: >-
                            self.matches('^([0-9]{1,5}(h|m)|[0-9]{1,9}([.][0-9]{1,9})?(s|ms)){1,4}$') &&
                            duration(self) >= duration('1s') && duration(self) <= duration('1m')
                      window:
                        default: 604800s
                        description: >-
                          How long each point is kept, with the backup before it, whatever `keep` says;
                          at least 1 minute.
                        maxLength: 28
                        type: string
                        x-kubernetes-validations:
                        - message: backup.continuous.window must be at least 1m, such as 12h or 7d
                          rule: >-
                            self.matches('^[1-9][0-9]{0,3}d$') ||
                            (self.matches('^([0-9]{1,5}(h|m)|[0-9]{1,9}([.][0-9]{1,9})?(s|ms)){1,4}$') && duration(self) >= duration('1m'))
                    type: object
                  credentials:
                    description: |-
                      A Secret in the same namespace. Its keys become environment variables of the nodes, such as `AWS_ACCESS_KEY_ID`.
                      When it changes, the operator replaces the pods. Absent: the nodes use the identity that their cloud gives them.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  keep:
                    description: "Which backups to keep when a new one is made. Absent: all."
                    nullable: true
                    properties:
                      last:
                        description: Keep this many of the newest backups.
                        format: int32
                        maximum: 100000.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      within:
                        description: >-
                          Keep backups that are not older than this, such as `12h` or `30d`; at least 1
                          minute.
                        maxLength: 28
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: backup.keep.within must be at least 1m, such as 12h or 30d
                          rule: >-
                            self.matches('^[1-9][0-9]{0,3}d$') ||
                            (self.matches('^([0-9]{1,5}(h|m)|[0-9]{1,9}([.][0-9]{1,9})?(s|ms)){1,4}$') && duration(self) >= duration('1m'))
                    type: object
                    x-kubernetes-validations:
                    - message: backup.keep must have last, within, or both
                      rule: has(self.last) || has(self.within)
                  request:
                    description: |-
                      Makes a backup whenever this text changes, also with `suspend`. `status.backup.request` repeats it when that
                      backup is complete.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  schedule:
                    description: |-
                      When to make backups: five cron fields in UTC (minute, hour, day of month, month, day of week), `@hourly`,
                      `@daily`, `@weekly`, `@monthly` or `@yearly`, or an interval such as `@every 6h`. The first backup is made as soon
                      as the store runs.
                    maxLength: 128
                    type: string
                  suspend:
                    default: false
                    description: If true, no scheduled backups are started. A continuous backup goes on.
                    type: boolean
                  url:
                    description: |-
                      Where to store the backups: `s3://bucket/prefix`, `gs://bucket/prefix`, `az://container/prefix`, or
                      `file:///backups/folder` on the claim in `volume`.
                    maxLength: 1024
                    minLength: 6
                    type: string
                  volume:
                    description: |-
                      The `PersistentVolumeClaim` for a `file:` URL, in the same namespace. Every pod of the store mounts it at
                      `/backups`.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                required:
                - schedule
                - url
                type: object
                x-kubernetes-validations:
                - message: >-
                    backup.url must be s3://bucket/prefix, gs://bucket/prefix,
                    az://container/prefix or file:///backups/folder, without credentials or query
                  rule: "self.url.matches('^((s3|gs|az)://[^/?#@: ]+(/[^?#]*)?|file:///[^?#]+)$')"
                - message: >-
                    backup.schedule must be five fields of cron in UTC, such as `0 3 * * *` for
                    03:00 every day, or @hourly, @daily, @weekly, @monthly, @yearly or an interval such
                    as @every 6h
                  rule: >-
                    self.schedule.matches('^ *([-0-9*/,]+(
                    +[-0-9A-Za-z*/,#?]+){4}|@(yearly|annually|monthly|weekly|daily|midnight|hourly|every +([0-9]{1,5}[smhd])+)) *$')
                - message: "backup.volume names the claim of a file: URL: it is required with a file: URL and not allowed with others"
                  rule: self.url.startsWith('file:') == has(self.volume)
                - message: backup.url must be within file:///backups, where backup.volume is mounted
                  rule: "!has(self.volume) || (self.url.matches('^file:///backups(/|$)') && !self.url.contains('/..'))"
              config:
                description: |-
                  Settings of the nodes, with the names and values of the node's configuration file. The operator overrides the
                  settings that it controls: names, advertised addresses, formation, discovery and the data folder.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              deletionProtection:
                default: false
                description: |-
                  If true, the store cannot be deleted. The API server refuses the deletion if the chart's admission policy is
                  installed. If the API server has accepted it, the operator keeps the store running.
                type: boolean
              encryption:
                description: >-
                  The encryption of streams, which makes their data erasable. It cannot be
                  removed.
                nullable: true
                properties:
                  masterKeySecret:
                    description: |-
                      A Secret in the same namespace. Each entry is a master key of 32 bytes, raw, in hex or in base64; the last name
                      is the current one. Without this Secret, encrypted data cannot be read or restored.
                    maxLength: 253
                    minLength: 1
                    type: string
                  streams:
                    description: >-
                      Which key encrypts the new events of which streams. A rule that is removed here
                      stays in the store.
                    items:
                      description: >-
                        Encrypts the data of new events. The rule for a stream has precedence, then the
                        longest prefix.
                      properties:
                        key:
                          description: "The name of the key. Absent: each stream has its own key, with the name of the stream."
                          maxLength: 512
                          minLength: 1
                          nullable: true
                          type: string
                        prefix:
                          description: "The start of the names of streams. An empty text: all streams."
                          maxLength: 512
                          nullable: true
                          type: string
                        stream:
                          description: The name of one stream.
                          maxLength: 512
                          minLength: 1
                          nullable: true
                          type: string
                      type: object
                      x-kubernetes-validations:
                      - message: encryption.streams[] must have exactly one of stream and prefix
                        rule: has(self.stream) != has(self.prefix)
                    maxItems: 100
                    type: array
                required:
                - masterKeySecret
                type: object
              hibernate:
                default: false
                description: |-
                  If true, the store has no pods. Its volumes, configuration and identity are kept, but events cannot be read or
                  appended.
                type: boolean
              image:
                description: "The container image of the nodes. Absent: the image that belongs to the operator's version."
                maxLength: 512
                minLength: 1
                nullable: true
                type: string
              imagePullSecrets:
                description: >-
                  Secrets with credentials of image registries. The pods of the store's sinks use
                  them too.
                items:
                  description: A Secret with the credentials of an image registry.
                  properties:
                    name:
                      description: The name of the Secret, in the namespace of the store.
                      maxLength: 253
                      minLength: 1
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              links:
                description: >-
                  Links, which derive streams from other streams. A link that is removed here is
                  deleted; its stream stays.
                items:
                  description: |-
                    Derives the stream `$link:<name>` from other streams; without `stream` and `pattern`, from all. A change applies from
                    the checkpoint of the link on. The source and `backfill` cannot be changed.
                  properties:
                    acceptIncomplete:
                      default: false
                      description: >-
                        If true, the link is created although its backfill lacks events that were
                        truncated or scavenged.
                      type: boolean
                    acceptUncovered:
                      default: false
                      description: >-
                        If true, the transform may copy encrypted data into metadata, type or tags,
                        which no erasure covers.
                      type: boolean
                    backfill:
                      default: false
                      description: If true, the link also processes the events from before its first start.
                      type: boolean
                    filter:
                      description: "A CEL expression over `event` that selects events. Absent: all."
                      minLength: 1
                      type: string
                    maxAge:
                      description: >-
                        Removes derived events that are older than this, such as `12h` or `30d`; at
                        least 1 minute.
                      maxLength: 28
                      type: string
                      x-kubernetes-validations:
                      - message: links[].maxAge must be at least 1m, such as 12h or 30d
                        rule: >-
                          self.matches('^[1-9][0-9]{0,3}d$') ||
                          (self.matches('^([0-9]{1,5}(h|m)|[0-9]{1,9}([.][0-9]{1,9})?(s|ms)){1,4}$') && duration(self) >= duration('1m'))
                    maxEvents:
                      description: Removes the oldest derived events until the stream has this number.
                      format: int64
                      minimum: 1.0
                      nullable: true
                      type: integer
                    name:
                      description: The name of the link.
                      maxLength: 256
                      minLength: 1
                      type: string
                    pattern:
                      description: "The source: the streams that match a pattern, as in `retention.rules`."
                      maxLength: 1024
                      minLength: 1
                      nullable: true
                      type: string
                    skipFailed:
                      default: false
                      description: >-
                        If true, the link skips and counts the events that fail, instead of stopping at
                        them.
                      type: boolean
                    stream:
                      description: "The source: one stream."
                      maxLength: 512
                      minLength: 1
                      nullable: true
                      type: string
                    suspend:
                      default: false
                      description: If true, the link is stopped. Later it continues where it stopped.
                      type: boolean
                    transform:
                      description: |-
                        A CEL expression over `event` that returns a map with any of `data`, `metadata`, `event_type` and `tags`.
                        Absent: events are copied.
                      minLength: 1
                      type: string
                  required:
                  - name
                  type: object
                  x-kubernetes-validations:
                  - message: links[] must have at most one of stream and pattern
                    rule: "!has(self.stream) || !has(self.pattern)"
                maxItems: 256
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              monitoring:
                description: The log level, and the export of spans and logs by OpenTelemetry.
                nullable: true
                properties:
                  logLevel:
                    description: |-
                      `error`, `warn`, `info`, `debug` or `trace`, and levels of modules, as in `info,reckon_node::raft=debug`. Absent:
                      the setting `logging.level`. In a release, `trace` shows the same as `debug`.
                    maxLength: 1024
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        monitoring.logLevel must be error, warn, info, debug or trace, and may be
                        followed by levels of modules such as ,reckon_node::raft=debug
                      rule: >-
                        self.matches('^(error|warn|info|debug|trace)(,[a-z0-9_:]+=(off|error|warn|info|debug|trace))*$')
                  otlp:
                    description: |-
                      The OpenTelemetry collector for the spans and logs of the nodes and of the store's sinks. A change restarts the
                      sinks.
                    nullable: true
                    properties:
                      credentials:
                        description: |-
                          A Secret in the same namespace. Its keys, such as `OTEL_EXPORTER_OTLP_HEADERS`, become environment variables of
                          the nodes and sinks at their start. Another name restarts them.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                        type: string
                      endpoint:
                        description: Its base URL, such as `http://collector.monitoring:4318`.
                        maxLength: 1024
                        type: string
                        x-kubernetes-validations:
                        - message: >-
                            monitoring.otlp.endpoint must be a URL such as http://collector:4318, without
                            credentials or query
                          rule: self.matches('^https?://[^/@?#$ ]+(/[^?#$ ]*)?$')
                      logs:
                        description: "If false, only spans are sent. Absent: true."
                        nullable: true
                        type: boolean
                      protocol:
                        default: http/protobuf
                        description: "`http/protobuf`, usually on port 4318, or `grpc`, usually on port 4317."
                        enum:
                        - http/protobuf
                        - grpc
                        type: string
                    required:
                    - endpoint
                    type: object
                type: object
              networkPolicy:
                description: |-
                  Which pods and addresses may connect to the nodes. Absent: the operator creates no `NetworkPolicy`, and only the
                  cluster's own policies apply.
                nullable: true
                properties:
                  clients:
                    description: |-
                      Which clients may connect to the client port, as the `from` list of a `NetworkPolicy`. Absent: every pod in the
                      namespace. An empty list: no clients.
                    items:
                      properties:
                        ipBlock:
                          properties:
                            cidr:
                              type: string
                            except:
                              items:
                                type: string
                              type: array
                          required:
                          - cidr
                          type: object
                        namespaceSelector:
                          anyOf:
                          - maxProperties: 1
                            required:
                            - matchLabels
                          - maxProperties: 1
                            required:
                            - matchExpressions
                          - maxProperties: 2
                            required:
                            - matchExpressions
                            - matchLabels
                          - maxProperties: 0
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        podSelector:
                          anyOf:
                          - maxProperties: 1
                            required:
                            - matchLabels
                          - maxProperties: 1
                            required:
                            - matchExpressions
                          - maxProperties: 2
                            required:
                            - matchExpressions
                            - matchLabels
                          - maxProperties: 0
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                    type: array
                  metrics:
                    description: |-
                      What may connect to the metrics port, as the `from` list of a `NetworkPolicy`. Absent: every address, because
                      health probes come from addresses without labels.
                    items:
                      properties:
                        ipBlock:
                          properties:
                            cidr:
                              type: string
                            except:
                              items:
                                type: string
                              type: array
                          required:
                          - cidr
                          type: object
                        namespaceSelector:
                          anyOf:
                          - maxProperties: 1
                            required:
                            - matchLabels
                          - maxProperties: 1
                            required:
                            - matchExpressions
                          - maxProperties: 2
                            required:
                            - matchExpressions
                            - matchLabels
                          - maxProperties: 0
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        podSelector:
                          anyOf:
                          - maxProperties: 1
                            required:
                            - matchLabels
                          - maxProperties: 1
                            required:
                            - matchExpressions
                          - maxProperties: 2
                            required:
                            - matchExpressions
                            - matchLabels
                          - maxProperties: 0
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                    type: array
                type: object
              paused:
                default: false
                description: >-
                  If true, the operator reports the status, and changes only the signing keys of
                  tokens. It renews no certificates.
                type: boolean
              podMetadata:
                description: Additional labels and annotations for the pods.
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: Annotations.
                    type: object
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels. Labels that the operator sets have precedence.
                    type: object
                type: object
              protocols:
                description: >-
                  The protocols of other stores that the nodes serve. A change restarts the pods
                  one after the other.
                nullable: true
                properties:
                  kurrentdb:
                    default: false
                    description: |-
                      If true, programs that are written for KurrentDB can use the store. Its Services also get the port 2113. Needs
                      version 0.2.3.
                    type: boolean
                type: object
              readReplicas:
                description: >-
                  Further pods that serve reads, behind the Service `<name>-read`. They do not
                  count for the quorum or for `Ready`.
                nullable: true
                properties:
                  count:
                    description: >-
                      The number of read replicas. The leader sends its whole log to each. The volume
                      of a removed one is deleted.
                    format: int32
                    maximum: 8.0
                    minimum: 0.0
                    type: integer
                  maxLag:
                    default: 30s
                    description: |-
                      The longest time by which a read replica may be behind the leader, from 2 seconds to 12 hours. Beyond it, the pod
                      is not ready and refuses requests for events.
                    maxLength: 28
                    type: string
                    x-kubernetes-validations:
                    - message: readReplicas.maxLag must be from 2s to 12h, such as 30s or 5m
                      rule: >-
                        self.matches('^([0-9]{1,5}(h|m)|[0-9]{1,9}([.][0-9]{1,9})?(s|ms)){1,4}$') &&
                        duration(self) >= duration('2s') && duration(self) <= duration('12h')
                  resources:
                    description: "CPU and memory of each read replica. Absent: as in `spec.resources`."
                    nullable: true
                    properties:
                      limits:
                        additionalProperties:
                          minimum: 0.0
                          pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][+-]?[0-9]+))?$
                          x-kubernetes-preserve-unknown-fields: true
                        description: The most resources that the container may use.
                        type: object
                      requests:
                        additionalProperties:
                          minimum: 0.0
                          pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][+-]?[0-9]+))?$
                          x-kubernetes-preserve-unknown-fields: true
                        description: The resources that Kubernetes reserves for the container.
                        type: object
                    type: object
                  scheduling:
                    description: |-
                      On which Kubernetes nodes the read replicas may run. Absent: as in `spec.scheduling`. They are spread apart from
                      each other, not from the voters.
                    nullable: true
                    properties:
                      affinity:
                        description: "Affinity, as in a pod. It replaces `antiAffinity: Preferred`, and is added to `Required`."
                        properties:
                          nodeAffinity:
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    preference:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                enum:
                                                - In
                                                - NotIn
                                                - Exists
                                                - DoesNotExist
                                                - Gt
                                                - Lt
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchFields:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                enum:
                                                - In
                                                - NotIn
                                                - Exists
                                                - DoesNotExist
                                                - Gt
                                                - Lt
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                      type: object
                                    weight:
                                      format: int32
                                      maximum: 100.0
                                      minimum: 1.0
                                      type: integer
                                  required:
                                  - preference
                                  - weight
                                  type: object
                                type: array
                              requiredDuringSchedulingIgnoredDuringExecution:
                                properties:
                                  nodeSelectorTerms:
                                    items:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                enum:
                                                - In
                                                - NotIn
                                                - Exists
                                                - DoesNotExist
                                                - Gt
                                                - Lt
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchFields:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                enum:
                                                - In
                                                - NotIn
                                                - Exists
                                                - DoesNotExist
                                                - Gt
                                                - Lt
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                      type: object
                                    type: array
                                required:
                                - nodeSelectorTerms
                                type: object
                            type: object
                          podAffinity:
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    podAffinityTerm:
                                      properties:
                                        labelSelector:
                                          anyOf:
                                          - maxProperties: 1
                                            required:
                                            - matchLabels
                                          - maxProperties: 1
                                            required:
                                            - matchExpressions
                                          - maxProperties: 2
                                            required:
                                            - matchExpressions
                                            - matchLabels
                                          - maxProperties: 0
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    enum:
                                                    - In
                                                    - NotIn
                                                    - Exists
                                                    - DoesNotExist
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                          x-kubernetes-preserve-unknown-fields: true
                                        matchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        mismatchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        namespaceSelector:
                                          anyOf:
                                          - maxProperties: 1
                                            required:
                                            - matchLabels
                                          - maxProperties: 1
                                            required:
                                            - matchExpressions
                                          - maxProperties: 2
                                            required:
                                            - matchExpressions
                                            - matchLabels
                                          - maxProperties: 0
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    enum:
                                                    - In
                                                    - NotIn
                                                    - Exists
                                                    - DoesNotExist
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                          x-kubernetes-preserve-unknown-fields: true
                                        namespaces:
                                          items:
                                            type: string
                                          type: array
                                        topologyKey:
                                          type: string
                                      required:
                                      - topologyKey
                                      type: object
                                    weight:
                                      format: int32
                                      maximum: 100.0
                                      minimum: 1.0
                                      type: integer
                                  required:
                                  - podAffinityTerm
                                  - weight
                                  type: object
                                type: array
                              requiredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    labelSelector:
                                      anyOf:
                                      - maxProperties: 1
                                        required:
                                        - matchLabels
                                      - maxProperties: 1
                                        required:
                                        - matchExpressions
                                      - maxProperties: 2
                                        required:
                                        - matchExpressions
                                        - matchLabels
                                      - maxProperties: 0
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                enum:
                                                - In
                                                - NotIn
                                                - Exists
                                                - DoesNotExist
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      anyOf:
                                      - maxProperties: 1
                                        required:
                                        - matchLabels
                                      - maxProperties: 1
                                        required:
                                        - matchExpressions
                                      - maxProperties: 2
                                        required:
                                        - matchExpressions
                                        - matchLabels
                                      - maxProperties: 0
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                enum:
                                                - In
                                                - NotIn
                                                - Exists
                                                - DoesNotExist
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                type: array
                            type: object
                          podAntiAffinity:
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    podAffinityTerm:
                                      properties:
                                        labelSelector:
                                          anyOf:
                                          - maxProperties: 1
                                            required:
                                            - matchLabels
                                          - maxProperties: 1
                                            required:
                                            - matchExpressions
                                          - maxProperties: 2
                                            required:
                                            - matchExpressions
                                            - matchLabels
                                          - maxProperties: 0
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    enum:
                                                    - In
                                                    - NotIn
                                                    - Exists
                                                    - DoesNotExist
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                          x-kubernetes-preserve-unknown-fields: true
                                        matchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        mismatchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        namespaceSelector:
                                          anyOf:
                                          - maxProperties: 1
                                            required:
                                            - matchLabels
                                          - maxProperties: 1
                                            required:
                                            - matchExpressions
                                          - maxProperties: 2
                                            required:
                                            - matchExpressions
                                            - matchLabels
                                          - maxProperties: 0
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    enum:
                                                    - In
                                                    - NotIn
                                                    - Exists
                                                    - DoesNotExist
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                          x-kubernetes-preserve-unknown-fields: true
                                        namespaces:
                                          items:
                                            type: string
                                          type: array
                                        topologyKey:
                                          type: string
                                      required:
                                      - topologyKey
                                      type: object
                                    weight:
                                      format: int32
                                      maximum: 100.0
                                      minimum: 1.0
                                      type: integer
                                  required:
                                  - podAffinityTerm
                                  - weight
                                  type: object
                                type: array
                              requiredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    labelSelector:
                                      anyOf:
                                      - maxProperties: 1
                                        required:
                                        - matchLabels
                                      - maxProperties: 1
                                        required:
                                        - matchExpressions
                                      - maxProperties: 2
                                        required:
                                        - matchExpressions
                                        - matchLabels
                                      - maxProperties: 0
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                enum:
                                                - In
                                                - NotIn
                                                - Exists
                                                - DoesNotExist
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      anyOf:
                                      - maxProperties: 1
                                        required:
                                        - matchLabels
                                      - maxProperties: 1
                                        required:
                                        - matchExpressions
                                      - maxProperties: 2
                                        required:
                                        - matchExpressions
                                        - matchLabels
                                      - maxProperties: 0
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                enum:
                                                - In
                                                - NotIn
                                                - Exists
                                                - DoesNotExist
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                type: array
                            type: object
                        type: object
                      antiAffinity:
                        default: Preferred
                        description: |-
                          Whether two of these pods may run on the same Kubernetes node. `Preferred`: only if there is no other node
                          for them. `Required`: never; a pod without a node of its own stays pending.
                        enum:
                        - Preferred
                        - Required
                        type: string
                      nodeSelector:
                        additionalProperties:
                          type: string
                        description: Labels that a Kubernetes node must have, as in a pod.
                        type: object
                      priorityClassName:
                        description: >-
                          The `PriorityClass` of the pods. It decides which pods are scheduled first when
                          resources are short.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      tolerations:
                        description: Taints that the pods tolerate, as in a pod.
                        items:
                          properties:
                            effect:
                              enum:
                              - NoSchedule
                              - PreferNoSchedule
                              - NoExecute
                              type: string
                            key:
                              type: string
                            operator:
                              enum:
                              - Exists
                              - Equal
                              - Lt
                              - Gt
                              type: string
                            tolerationSeconds:
                              format: int64
                              type: integer
                            value:
                              type: string
                          type: object
                        type: array
                      topologySpreadConstraints:
                        description: |-
                          How the pods are spread over the cluster, as in a pod. A constraint without `labelSelector` applies to these
                          pods. Absent: evenly over zones if possible. An empty list: no constraints.
                        items:
                          properties:
                            labelSelector:
                              anyOf:
                              - maxProperties: 1
                                required:
                                - matchLabels
                              - maxProperties: 1
                                required:
                                - matchExpressions
                              - maxProperties: 2
                                required:
                                - matchExpressions
                                - matchLabels
                              - maxProperties: 0
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        enum:
                                        - In
                                        - NotIn
                                        - Exists
                                        - DoesNotExist
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  type: object
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            matchLabelKeys:
                              items:
                                type: string
                              type: array
                            maxSkew:
                              format: int32
                              minimum: 1.0
                              type: integer
                            minDomains:
                              format: int32
                              minimum: 1.0
                              type: integer
                            nodeAffinityPolicy:
                              enum:
                              - Honor
                              - Ignore
                              type: string
                            nodeTaintsPolicy:
                              enum:
                              - Honor
                              - Ignore
                              type: string
                            topologyKey:
                              minLength: 1
                              type: string
                            whenUnsatisfiable:
                              enum:
                              - DoNotSchedule
                              - ScheduleAnyway
                              type: string
                          required:
                          - maxSkew
                          - topologyKey
                          - whenUnsatisfiable
                          type: object
                        type: array
                    type: object
                required:
                - count
                type: object
              remediation:
                default:
                  quorumLossGrace: 300s
                description: What the operator does when the store cannot recover by itself.
                properties:
                  approve:
                    description: |-
                      Approves the plan in `status.remediation` that has this `nonce`, and the loss that the plan names. A nonce that
                      is not the current plan's has no effect. Each nonce is carried out at most once.
                    maxLength: 64
                    minLength: 1
                    nullable: true
                    type: string
                  quorumLossGrace:
                    default: 300s
                    description: |-
                      How long the store must have no leader before the operator publishes a plan to continue without the quorum. At
                      least 10 seconds. The plan comes earlier if the volumes of a majority are known to be lost.
                    maxLength: 28
                    type: string
                    x-kubernetes-validations:
                    - message: "remediation.quorumLossGrace must be at least 10s, such as 90s, 5m or 1d: an election needs time"
                      rule: >-
                        self.matches('^[1-9][0-9]{0,3}d$') ||
                        (self.matches('^([0-9]{1,5}(h|m)|[0-9]{1,9}([.][0-9]{1,9})?(s|ms)){1,4}$') && duration(self) >= duration('10s'))
                  replaceAfter:
                    description: |-
                      Lets the operator replace a lost member without an approval, after this time; at least 1 minute. A member is
                      lost if it was unavailable for this time while the other members had a quorum, and its volume cannot be mounted
                      again: its claim is lost, or all Kubernetes nodes that could mount it are gone. The operator removes the member,
                      deletes its volume claim whatever `storage.reclaimPolicy` is, and its pod joins as a new member with an empty
                      volume. Absent: lost members are not replaced automatically.
                    maxLength: 28
                    type: string
                    x-kubernetes-validations:
                    - message: "remediation.replaceAfter must be at least 1m, such as 12h or 30d: a member that only restarts must not be replaced"
                      rule: >-
                        self.matches('^[1-9][0-9]{0,3}d$') ||
                        (self.matches('^([0-9]{1,5}(h|m)|[0-9]{1,9}([.][0-9]{1,9})?(s|ms)){1,4}$') && duration(self) >= duration('1m'))
                type: object
              replicas:
                default: 3
                description: |-
                  The number of voters; each is a pod with its own volume. 1 voter tolerates no failure, 3 tolerate one, 5 two and
                  7 three.
                format: int32
                maximum: 7.0
                minimum: 1.0
                type: integer
                x-kubernetes-validations:
                - message: "replicas must be 1, 3, 5 or 7: an even number of voters tolerates no more failures than one voter less"
                  rule: self in [1, 3, 5, 7]
              resources:
                default:
                  requests:
                    cpu: 100m
                    memory: 128Mi
                description: CPU and memory of each node.
                properties:
                  limits:
                    additionalProperties:
                      minimum: 0.0
                      pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][+-]?[0-9]+))?$
                      x-kubernetes-preserve-unknown-fields: true
                    description: The most resources that the container may use.
                    type: object
                  requests:
                    additionalProperties:
                      minimum: 0.0
                      pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][+-]?[0-9]+))?$
                      x-kubernetes-preserve-unknown-fields: true
                    description: The resources that Kubernetes reserves for the container.
                    type: object
                type: object
              restart:
                description: >-
                  Restarts the pods one after the other whenever this text changes, for example
                  to the current time.
                maxLength: 63
                minLength: 1
                nullable: true
                type: string
              restoreFrom:
                description: |-
                  The backup that a new store starts from; immutable. Once the store exists, it has no effect and may be removed.
                  Absent: the store starts empty.
                nullable: true
                properties:
                  acceptIncomplete:
                    description: |-
                      If true, a point is restored although it may lack requested events, as for a `time` between two backups, or
                      although its master key is missing. `status.restored.notices` says what it lacks. Otherwise such a restore fails.
                    nullable: true
                    type: boolean
                  backupID:
                    description: Use the backup or increment with this id.
                    maxLength: 128
                    minLength: 1
                    nullable: true
                    type: string
                  clusterID:
                    description: "The cluster id of the store that was backed up. Absent: the only store that has backups there."
                    maxLength: 128
                    minLength: 1
                    nullable: true
                    type: string
                  credentials:
                    description: |-
                      A Secret in the same namespace. Its keys become environment variables of the nodes. For this `url`, they replace
                      those of `backup.credentials`.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  position:
                    description: Use the newest point that has only positions below this one.
                    format: int64
                    minimum: 0.0
                    type: integer
                  time:
                    description: Use the newest point that has no change later than this time.
                    format: date-time
                    type: string
                  url:
                    description: "Where the backups are: as in `backup.url`, but with `file:///restore/folder` on the claim in `volume`."
                    maxLength: 1024
                    minLength: 6
                    type: string
                  volume:
                    description: |-
                      The `PersistentVolumeClaim` for a `file:` URL, in the same namespace. Every pod of the store mounts it at
                      `/restore`: read-only, except in a standby.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                required:
                - url
                type: object
                x-kubernetes-validations:
                - message: >-
                    restoreFrom.url must be s3://bucket/prefix, gs://bucket/prefix,
                    az://container/prefix or file:///restore/folder, without credentials or query
                  rule: "self.url.matches('^((s3|gs|az)://[^/?#@: ]+(/[^?#]*)?|file:///[^?#]+)$')"
                - message: "restoreFrom.volume names the claim of a file: URL: it is required with a file: URL and not allowed with others"
                  rule: self.url.startsWith('file:') == has(self.volume)
                - message: >-
                    restoreFrom.url must be within file:///restore, where restoreFrom.volume is
                    mounted
                  rule: "!has(self.volume) || (self.url.matches('^file:///restore(/|$)') && !self.url.contains('/..'))"
                - message: >-
                    restoreFrom must have at most one of position, time and backupID; without them
                    the newest backup is used
                  rule: "[has(self.position), has(self.time), has(self.backupID)].filter(given, given).size() <= 1"
              retention:
                description: |-
                  Which old events the store removes in the background. Absent: none, unless rules were set with `reckon
                  retention`.
                nullable: true
                properties:
                  maxHold:
                    description: |-
                      How long subscriptions hold events back, such as `30d`; at least 1 minute. Older events are removed although a
                      subscription has still to deliver them. Absent: without a limit, so a forgotten subscription can fill the disk.
                    maxLength: 28
                    type: string
                    x-kubernetes-validations:
                    - message: retention.maxHold must be at least 1m, such as 12h or 30d
                      rule: >-
                        self.matches('^[1-9][0-9]{0,3}d$') ||
                        (self.matches('^([0-9]{1,5}(h|m)|[0-9]{1,9}([.][0-9]{1,9})?(s|ms)){1,4}$') && duration(self) >= duration('1m'))
                  rules:
                    description: >-
                      The first rule whose pattern matches a stream applies to it. Streams without a
                      rule keep their events.
                    items:
                      description: >-
                        Removes the events of a stream that are too old or too many. Without `maxAge`
                        and `maxEvents` it keeps all events.
                      properties:
                        archive:
                          description: |-
                            If true, the events are written to `spec.archive` and verified before they are removed. Required in a rule with
                            a limit if the store has `spec.archive`.
                          nullable: true
                          type: boolean
                        maxAge:
                          description: >-
                            Removes events that are older than this, such as `12h` or `30d`; at least 1
                            minute.
                          maxLength: 28
                          type: string
                          x-kubernetes-validations:
                          - message: retention.rules[].maxAge must be at least 1m, such as 12h or 30d
                            rule: >-
                              self.matches('^[1-9][0-9]{0,3}d$') ||
                              (self.matches('^([0-9]{1,5}(h|m)|[0-9]{1,9}([.][0-9]{1,9})?(s|ms)){1,4}$') && duration(self) >= duration('1m'))
                        maxEvents:
                          description: Removes the oldest events of a stream until it has this number.
                          format: int64
                          minimum: 1.0
                          nullable: true
                          type: integer
                        pattern:
                          description: |-
                            A pattern for the whole name of a stream: `*` is any text, `?` one character, and `\` makes the next character
                            literal.
                          maxLength: 1024
                          minLength: 1
                          type: string
                        requireSnapshot:
                          default: true
                          description: |-
                            Keeps the events that no snapshot of their stream includes: without them, no program could compute the state of
                            the stream again.
                          type: boolean
                      required:
                      - pattern
                      type: object
                    maxItems: 100
                    minItems: 1
                    type: array
                  window:
                    description: "When the rules may be applied. Absent: always."
                    nullable: true
                    properties:
                      duration:
                        description: The length of the window, such as `4h`; at least 1 minute.
                        maxLength: 28
                        type: string
                        x-kubernetes-validations:
                        - message: retention.window.duration must be at least 1m, such as 30m or 4h
                          rule: >-
                            self.matches('^[1-9][0-9]{0,3}d$') ||
                            (self.matches('^([0-9]{1,5}(h|m)|[0-9]{1,9}([.][0-9]{1,9})?(s|ms)){1,4}$') && duration(self) >= duration('1m'))
                      schedule:
                        description: |-
                          When the window begins: five cron fields in UTC (minute, hour, day of month, month, day of week), or `@hourly`,
                          `@daily`, `@weekly`, `@monthly` or `@yearly`.
                        maxLength: 128
                        type: string
                        x-kubernetes-validations:
                        - message: >-
                            retention.window.schedule must be five fields of cron in UTC, such as `0 2 * *
                            *` for 02:00 every day, or @hourly, @daily, @weekly, @monthly or @yearly
                          rule: >-
                            self.matches('^ *([-0-9*/,]+(
                            +[-0-9A-Za-z*/,#?]+){4}|@(yearly|annually|monthly|weekly|daily|midnight|hourly)) *$')
                    required:
                    - duration
                    - schedule
                    type: object
                required:
                - rules
                type: object
              scheduling:
                default:
                  antiAffinity: Preferred
                description: On which Kubernetes nodes the pods may run.
                properties:
                  affinity:
                    description: "Affinity, as in a pod. It replaces `antiAffinity: Preferred`, and is added to `Required`."
                    properties:
                      nodeAffinity:
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                preference:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            - Gt
                                            - Lt
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchFields:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            - Gt
                                            - Lt
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                  type: object
                                weight:
                                  format: int32
                                  maximum: 100.0
                                  minimum: 1.0
                                  type: integer
                              required:
                              - preference
                              - weight
                              type: object
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            properties:
                              nodeSelectorTerms:
                                items:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            - Gt
                                            - Lt
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchFields:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            - Gt
                                            - Lt
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                  type: object
                                type: array
                            required:
                            - nodeSelectorTerms
                            type: object
                        type: object
                      podAffinity:
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                podAffinityTerm:
                                  properties:
                                    labelSelector:
                                      anyOf:
                                      - maxProperties: 1
                                        required:
                                        - matchLabels
                                      - maxProperties: 1
                                        required:
                                        - matchExpressions
                                      - maxProperties: 2
                                        required:
                                        - matchExpressions
                                        - matchLabels
                                      - maxProperties: 0
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                enum:
                                                - In
                                                - NotIn
                                                - Exists
                                                - DoesNotExist
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      anyOf:
                                      - maxProperties: 1
                                        required:
                                        - matchLabels
                                      - maxProperties: 1
                                        required:
                                        - matchExpressions
                                      - maxProperties: 2
                                        required:
                                        - matchExpressions
                                        - matchLabels
                                      - maxProperties: 0
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                enum:
                                                - In
                                                - NotIn
                                                - Exists
                                                - DoesNotExist
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  format: int32
                                  maximum: 100.0
                                  minimum: 1.0
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                labelSelector:
                                  anyOf:
                                  - maxProperties: 1
                                    required:
                                    - matchLabels
                                  - maxProperties: 1
                                    required:
                                    - matchExpressions
                                  - maxProperties: 2
                                    required:
                                    - matchExpressions
                                    - matchLabels
                                  - maxProperties: 0
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                matchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  anyOf:
                                  - maxProperties: 1
                                    required:
                                    - matchLabels
                                  - maxProperties: 1
                                    required:
                                    - matchExpressions
                                  - maxProperties: 2
                                    required:
                                    - matchExpressions
                                    - matchLabels
                                  - maxProperties: 0
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                namespaces:
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            type: array
                        type: object
                      podAntiAffinity:
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                podAffinityTerm:
                                  properties:
                                    labelSelector:
                                      anyOf:
                                      - maxProperties: 1
                                        required:
                                        - matchLabels
                                      - maxProperties: 1
                                        required:
                                        - matchExpressions
                                      - maxProperties: 2
                                        required:
                                        - matchExpressions
                                        - matchLabels
                                      - maxProperties: 0
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                enum:
                                                - In
                                                - NotIn
                                                - Exists
                                                - DoesNotExist
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      anyOf:
                                      - maxProperties: 1
                                        required:
                                        - matchLabels
                                      - maxProperties: 1
                                        required:
                                        - matchExpressions
                                      - maxProperties: 2
                                        required:
                                        - matchExpressions
                                        - matchLabels
                                      - maxProperties: 0
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                enum:
                                                - In
                                                - NotIn
                                                - Exists
                                                - DoesNotExist
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  format: int32
                                  maximum: 100.0
                                  minimum: 1.0
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                labelSelector:
                                  anyOf:
                                  - maxProperties: 1
                                    required:
                                    - matchLabels
                                  - maxProperties: 1
                                    required:
                                    - matchExpressions
                                  - maxProperties: 2
                                    required:
                                    - matchExpressions
                                    - matchLabels
                                  - maxProperties: 0
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                matchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  anyOf:
                                  - maxProperties: 1
                                    required:
                                    - matchLabels
                                  - maxProperties: 1
                                    required:
                                    - matchExpressions
                                  - maxProperties: 2
                                    required:
                                    - matchExpressions
                                    - matchLabels
                                  - maxProperties: 0
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                namespaces:
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            type: array
                        type: object
                    type: object
                  antiAffinity:
                    default: Preferred
                    description: |-
                      Whether two of these pods may run on the same Kubernetes node. `Preferred`: only if there is no other node
                      for them. `Required`: never; a pod without a node of its own stays pending.
                    enum:
                    - Preferred
                    - Required
                    type: string
                  nodeSelector:
                    additionalProperties:
                      type: string
                    description: Labels that a Kubernetes node must have, as in a pod.
                    type: object
                  priorityClassName:
                    description: >-
                      The `PriorityClass` of the pods. It decides which pods are scheduled first when
                      resources are short.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  tolerations:
                    description: Taints that the pods tolerate, as in a pod.
                    items:
                      properties:
                        effect:
                          enum:
                          - NoSchedule
                          - PreferNoSchedule
                          - NoExecute
                          type: string
                        key:
                          type: string
                        operator:
                          enum:
                          - Exists
                          - Equal
                          - Lt
                          - Gt
                          type: string
                        tolerationSeconds:
                          format: int64
                          type: integer
                        value:
                          type: string
                      type: object
                    type: array
                  topologySpreadConstraints:
                    description: |-
                      How the pods are spread over the cluster, as in a pod. A constraint without `labelSelector` applies to these
                      pods. Absent: evenly over zones if possible. An empty list: no constraints.
                    items:
                      properties:
                        labelSelector:
                          anyOf:
                          - maxProperties: 1
                            required:
                            - matchLabels
                          - maxProperties: 1
                            required:
                            - matchExpressions
                          - maxProperties: 2
                            required:
                            - matchExpressions
                            - matchLabels
                          - maxProperties: 0
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        matchLabelKeys:
                          items:
                            type: string
                          type: array
                        maxSkew:
                          format: int32
                          minimum: 1.0
                          type: integer
                        minDomains:
                          format: int32
                          minimum: 1.0
                          type: integer
                        nodeAffinityPolicy:
                          enum:
                          - Honor
                          - Ignore
                          type: string
                        nodeTaintsPolicy:
                          enum:
                          - Honor
                          - Ignore
                          type: string
                        topologyKey:
                          minLength: 1
                          type: string
                        whenUnsatisfiable:
                          enum:
                          - DoNotSchedule
                          - ScheduleAnyway
                          type: string
                      required:
                      - maxSkew
                      - topologyKey
                      - whenUnsatisfiable
                      type: object
                    type: array
                type: object
              schemas:
                description: >-
                  The schemas of event types. A schema that is removed here stays in the store,
                  with its enforcement.
                items:
                  description: The schemas of one event type.
                  properties:
                    enforcement:
                      default: None
                      description: |-
                        What happens to an event that violates its schema. `None`: events are not validated. `Warn`: it is counted and
                        appended. `Reject`: the append is refused.
                      enum:
                      - None
                      - Warn
                      - Reject
                      type: string
                    eventType:
                      description: The event type.
                      maxLength: 512
                      minLength: 1
                      type: string
                    versions:
                      description: >-
                        The versions. A registered version cannot be changed, and a new one must be
                        higher than all registered ones.
                      items:
                        description: One version of an event type.
                        properties:
                          description:
                            description: A text for people.
                            type: string
                          jsonSchema:
                            description: "A JSON Schema for the data. Absent: any data."
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          rules:
                            description: CEL expressions over `event`, which must all be true.
                            items:
                              type: string
                            maxItems: 16
                            type: array
                          upcasts:
                            description: Steps that convert events of lower versions when they are read.
                            items:
                              description: Converts an event from one version to the next.
                              properties:
                                fromVersion:
                                  description: The version that is converted.
                                  format: int32
                                  maximum: 2147483647.0
                                  minimum: 1.0
                                  type: integer
                                transform:
                                  description: >-
                                    A CEL expression over `event` that returns a map with `data`, and optionally
                                    `metadata`.
                                  minLength: 1
                                  type: string
                              required:
                              - fromVersion
                              - transform
                              type: object
                            maxItems: 100
                            type: array
                          version:
                            description: The `schema_version` of the events.
                            format: int32
                            maximum: 2147483647.0
                            minimum: 1.0
                            type: integer
                        required:
                        - version
                        type: object
                      maxItems: 100
                      minItems: 1
                      type: array
                      x-kubernetes-list-map-keys:
                      - version
                      x-kubernetes-list-type: map
                  required:
                  - eventType
                  - versions
                  type: object
                maxItems: 256
                type: array
                x-kubernetes-list-map-keys:
                - eventType
                x-kubernetes-list-type: map
              serviceAccount:
                description: Metadata for the `ServiceAccount` of the pods.
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: |-
                      Annotations of the `ServiceAccount`, such as `eks.amazonaws.com/role-arn` or `iam.gke.io/gcp-service-account`.
                      With them, backups sign in to a cloud without keys.
                    type: object
                  token:
                    description: |-
                      A token of the `ServiceAccount` for a cloud that has no webhook in this cluster. The nodes mount it as
                      `/var/run/reckon/identity/token`.
                    nullable: true
                    properties:
                      audience:
                        description: The audience that the cloud expects.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      configMap:
                        description: >-
                          A `ConfigMap` whose keys become files beside the token, such as Google's
                          credential configuration.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                    required:
                    - audience
                    type: object
                type: object
              services:
                description: Additional metadata for the store's Services.
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: Annotations.
                    type: object
                type: object
              standby:
                description: |-
                  Makes a new store follow the backups in `restoreFrom`, and serve no clients until it is promoted. It has no
                  effect afterwards. Absent: the store is restored at once.
                nullable: true
                properties:
                  approveLoss:
                    description: >-
                      Approves the loss in `status.standby` that has this `lossNonce`. Another nonce
                      has no effect.
                    maxLength: 64
                    minLength: 1
                    nullable: true
                    type: string
                  promote:
                    default: false
                    description: >-
                      If true, the standby closes its source, and replaces it. This cannot be taken
                      back.
                    type: boolean
                type: object
              storage:
                description: The volumes of the nodes.
                properties:
                  autoGrow:
                    description: |-
                      Grows the volumes automatically when they fill up. The grown size is shown in `status.storage`; `size` here does
                      not change. Absent: the volumes keep the size in `size`.
                    nullable: true
                    properties:
                      maxSize:
                        description: The largest size that volumes grow to automatically; at least `storage.size`.
                        maxLength: 32
                        minLength: 1
                        pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][+-]?[0-9]+))?$
                        type: string
                      step:
                        default: 20%
                        description: |-
                          How much the volumes grow in one step: a percentage of their size from `1%` to `100%`, or a quantity such as
                          `10Gi`.
                        maxLength: 32
                        minLength: 1
                        pattern: >-
                          ^(([1-9][0-9]?|100)%|([0-9]+(\.[0-9]*)?|\.[0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][+-]?[0-9]+))?)$
                        type: string
                      thresholdPercent:
                        default: 80
                        description: >-
                          The used share of a volume's file system, in percent, above which all volumes
                          grow.
                        format: int32
                        maximum: 95.0
                        minimum: 50.0
                        type: integer
                    required:
                    - maxSize
                    type: object
                    x-kubernetes-validations:
                    - message: "storage.autoGrow.step must be greater than zero: a percentage of the size such as 20%, or a quantity such as 10Gi"
                      rule: self.step.endsWith('%') || quantity(self.step).isGreaterThan(quantity('0'))
                  claimMetadata:
                    description: >-
                      Additional labels and annotations for the volume claims, also for those that
                      exist.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: Annotations.
                        type: object
                      labels:
                        additionalProperties:
                          type: string
                        description: Labels. Labels that the operator sets have precedence.
                        type: object
                    type: object
                  reclaimPolicy:
                    default: Retain
                    description: |-
                      What happens to volume claims that are no longer used, after the store is deleted or a node is removed.
                      `Retain`: the claim is kept, and a new store with the same name uses it again. `Delete`: the claim is deleted
                      after its pod.
                    enum:
                    - Retain
                    - Delete
                    type: string
                  size:
                    description: |-
                      The size of each node's volume. To grow, the storage class must allow volume expansion. A smaller size moves
                      the members to new volumes, one after the other.
                    maxLength: 32
                    minLength: 1
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][+-]?[0-9]+))?$
                    type: string
                  storageClassName:
                    description: |-
                      The storage class of the volumes. Another class moves the members to new volumes, one after the other. Absent:
                      new volumes get the cluster's default class, and no member moves.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                required:
                - size
                type: object
                x-kubernetes-validations:
                - message: storage.size must be greater than zero
                  rule: quantity(self.size).isGreaterThan(quantity('0'))
                - message: storage.autoGrow.maxSize must be at least storage.size
                  rule: "!has(self.autoGrow) || quantity(self.autoGrow.maxSize).compareTo(quantity(self.size)) >= 0"
              tls:
                description: TLS for clients and between members. Changes need no restart.
                properties:
                  clientCertificates:
                    description: |-
                      Names of client certificates that the operator issues and renews. Each is in the Secret `<store>-client-<name>`,
                      and has the rights of the grants to `certificate: <name>`.
                    items:
                      maxLength: 63
                      pattern: ^[a-z]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    maxItems: 32
                    type: array
                    x-kubernetes-list-type: set
                  issuerRef:
                    description: |-
                      An issuer of cert-manager, from which the operator requests the certificate that the nodes show to clients. The
                      certificate is for `names`; without `names`, for the store's Services.
                    nullable: true
                    properties:
                      group:
                        description: "Its API group. Absent: `cert-manager.io`."
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      kind:
                        description: "Its kind, such as `ClusterIssuer`. Absent: `Issuer`."
                        maxLength: 63
                        minLength: 1
                        nullable: true
                        type: string
                      name:
                        description: The name of the issuer.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                  names:
                    description: >-
                      DNS names and IP addresses by which clients reach the store, in addition to
                      those of its Services.
                    items:
                      maxLength: 253
                      pattern: ^(\*\.)?[a-z0-9:]([-a-z0-9.:]*[a-z0-9:])?$
                      type: string
                    maxItems: 32
                    type: array
                  plainText:
                    description: Whether clients may connect without TLS.
                    enum:
                    - Allowed
                    - Refused
                    nullable: true
                    type: string
                  rolloverDelay:
                    description: |-
                      The time that applications get to load the new authority before the nodes use it, and again to load new client
                      certificates before the old authority is dropped. Absent: `10m` after `rotateCA`, and `30d` for an authority that
                      is replaced because of its age.
                    maxLength: 28
                    type: string
                    x-kubernetes-validations:
                    - message: tls.rolloverDelay must be at least 1s, such as 10m or 7d
                      rule: >-
                        self.matches('^[1-9][0-9]{0,3}d$') ||
                        (self.matches('^([0-9]{1,5}(h|m)|[0-9]{1,9}([.][0-9]{1,9})?(s|ms)){1,4}$') && duration(self) >= duration('1s'))
                  rotateCA:
                    description: >-
                      Replaces the store's certificate authority whenever this text changes, for
                      example to the current time.
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                  secretName:
                    description: |-
                      A Secret with `tls.crt` and `tls.key`. The nodes show this certificate to clients instead of the operator's.
                      Members always use the operator's certificates with each other.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  trustedClientCertificates:
                    description: Other authorities whose client certificates the store accepts.
                    nullable: true
                    properties:
                      configMap:
                        description: The name of a `ConfigMap` in the same namespace.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      key:
                        default: ca.crt
                        description: The key of the `ConfigMap` or Secret that holds the certificates.
                        maxLength: 253
                        minLength: 1
                        type: string
                      secret:
                        description: The name of a Secret in the same namespace.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: trustedCertificates must have exactly one of configMap and secret
                      rule: has(self.configMap) != has(self.secret)
                type: object
                x-kubernetes-validations:
                - message: tls must not have both secretName and issuerRef
                  rule: "!(has(self.secretName) && has(self.issuerRef))"
              trustedCertificates:
                description: |-
                  Certificates of private authorities that the pods trust in addition to the public ones, for example for an
                  object store. The pods of the store's sinks trust them too, unless the sink has its own.
                nullable: true
                properties:
                  configMap:
                    description: The name of a `ConfigMap` in the same namespace.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  key:
                    default: ca.crt
                    description: The key of the `ConfigMap` or Secret that holds the certificates.
                    maxLength: 253
                    minLength: 1
                    type: string
                  secret:
                    description: The name of a Secret in the same namespace.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - message: trustedCertificates must have exactly one of configMap and secret
                  rule: has(self.configMap) != has(self.secret)
              updates:
                default:
                  holdFeatureLevel: false
                description: How the store is upgraded to a new version.
                properties:
                  holdFeatureLevel:
                    default: false
                    description: |-
                      If true, the operator does not raise the feature level. Otherwise it raises the level at the end of an upgrade,
                      when all members support the next one. Until then `spec.image` can go back to the previous version; afterwards
                      older versions are refused.
                    type: boolean
                type: object
            required:
            - storage
            type: object
            x-kubernetes-validations:
            - message: "with spec.archive, each retention rule with maxAge or maxEvents must have archive: true or false"
              rule: "!has(self.archive) || !has(self.retention) || self.retention.rules.all(rule, has(rule.archive) || (!has(rule.maxAge) && !has(rule.maxEvents)))"
          status:
            description: The state of the store as the operator last observed it.
            nullable: true
            properties:
              awaitsEncryption:
                description: >-
                  True while a new store lacks a rule of `spec.encryption`. Its Services for
                  clients select no pod meanwhile.
                nullable: true
                type: boolean
              backup:
                description: The state of the backups. Absent without `spec.backup`.
                nullable: true
                properties:
                  continuous:
                    description: The points of the continuous backup. It is updated every few seconds.
                    nullable: true
                    properties:
                      lagSeconds:
                        description: The age of the oldest change that the location lacks.
                        format: int64
                        minimum: 0.0
                        type: integer
                      newest:
                        description: The same for the newest point.
                        format: date-time
                        type: string
                      oldest:
                        description: "The time of the last event in the oldest point of this epoch. Absent: that point has no events."
                        format: date-time
                        type: string
                      position:
                        description: The newest point has every position below this one.
                        format: int64
                        minimum: 0.0
                        type: integer
                      seenAt:
                        description: When these values last changed.
                        format: date-time
                        type: string
                    required:
                    - lagSeconds
                    - position
                    - seenAt
                    type: object
                  lastFailure:
                    description: The last failed attempt. Absent if a later backup succeeded.
                    nullable: true
                    properties:
                      attempts:
                        description: The number of failed attempts since the last success.
                        format: int32
                        type: integer
                      message:
                        description: Why the attempt failed.
                        type: string
                      request:
                        description: >-
                          The value of `spec.backup.request` with which the attempt began. Another one
                          ends the backoff.
                        nullable: true
                        type: string
                      time:
                        description: When the attempt failed.
                        format: date-time
                        type: string
                      url:
                        description: Where the backup should have been stored.
                        type: string
                    required:
                    - attempts
                    - message
                    - time
                    - url
                    type: object
                  lastSuccess:
                    description: The newest backup.
                    nullable: true
                    properties:
                      id:
                        description: The id of the backup.
                        type: string
                      position:
                        description: The backup has every position below this one.
                        format: int64
                        minimum: 0.0
                        type: integer
                      pruningFailure:
                        description: >-
                          Why old backups could not be removed after this one. The operator tries again
                          after the next backup.
                        nullable: true
                        type: string
                      sizeBytes:
                        description: >-
                          The size of all files of the backup, in bytes. Files that it shares with other
                          backups are included.
                        format: int64
                        minimum: 0.0
                        type: integer
                      time:
                        description: When the backup was started.
                        format: date-time
                        type: string
                    required:
                    - id
                    - position
                    - sizeBytes
                    - time
                    type: object
                  nextAt:
                    description: "When the next backup is due, by the schedule or as a retry. Absent: none is due."
                    format: date-time
                    type: string
                  podUID:
                    description: "The pod that has last tried the location. When it is replaced, a new pod tries: it may have other keys."
                    nullable: true
                    type: string
                  request:
                    description: The value of `spec.backup.request` with which the newest backup began.
                    nullable: true
                    type: string
                  running:
                    description: >-
                      The backup that is being made. The operator writes this before it starts the
                      backup.
                    nullable: true
                    properties:
                      pod:
                        description: The pod that makes the backup.
                        type: string
                      request:
                        description: The value of `spec.backup.request` at that time.
                        nullable: true
                        type: string
                      startedAt:
                        description: When the backup was started.
                        format: date-time
                        type: string
                    required:
                    - pod
                    - startedAt
                    type: object
                  url:
                    description: The location that this status describes. Absent until its backups were listed.
                    nullable: true
                    type: string
                type: object
              clusterID:
                description: The identity of the store. Once it is set, the store is never initialised again.
                nullable: true
                type: string
              conditions:
                description: The current conditions of the store, one per type.
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              consistency:
                description: The result of the checks of a store's members.
                enum:
                - Healthy
                - Degraded
                - NoQuorum
                - SplitBrain
                nullable: true
                type: string
              epoch:
                description: |-
                  The generation of the store's history. It starts at 1 and grows when the store continues without its quorum or
                  starts from a backup. Members of an earlier epoch are fenced.
                format: int64
                minimum: 0.0
                type: integer
              featureLevel:
                description: |-
                  The feature level of the store. While the level is being raised, the new level; without a leader, the last known
                  one. Versions that do not support this level cannot run the store.
                format: int32
                minimum: 1.0
                type: integer
              initialisation:
                description: >-
                  The volume that becomes the store's first member. The operator writes this
                  before it initialises the store.
                nullable: true
                properties:
                  clusterID:
                    description: The new store's identity.
                    type: string
                  pod:
                    description: The pod that is initialised.
                    type: string
                  podUID:
                    description: The UID of the pod when it was chosen.
                    type: string
                  restoreFrom:
                    description: "The backup that the store starts from. Absent: it starts empty."
                    nullable: true
                    properties:
                      acceptIncomplete:
                        description: |-
                          If true, a point is restored although it may lack requested events, as for a `time` between two backups, or
                          although its master key is missing. `status.restored.notices` says what it lacks. Otherwise such a restore fails.
                        nullable: true
                        type: boolean
                      backupID:
                        description: Use the backup or increment with this id.
                        maxLength: 128
                        minLength: 1
                        nullable: true
                        type: string
                      clusterID:
                        description: "The cluster id of the store that was backed up. Absent: the only store that has backups there."
                        maxLength: 128
                        minLength: 1
                        nullable: true
                        type: string
                      credentials:
                        description: |-
                          A Secret in the same namespace. Its keys become environment variables of the nodes. For this `url`, they replace
                          those of `backup.credentials`.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      position:
                        description: Use the newest point that has only positions below this one.
                        format: int64
                        minimum: 0.0
                        type: integer
                      time:
                        description: Use the newest point that has no change later than this time.
                        format: date-time
                        type: string
                      url:
                        description: "Where the backups are: as in `backup.url`, but with `file:///restore/folder` on the claim in `volume`."
                        maxLength: 1024
                        minLength: 6
                        type: string
                      volume:
                        description: |-
                          The `PersistentVolumeClaim` for a `file:` URL, in the same namespace. Every pod of the store mounts it at
                          `/restore`: read-only, except in a standby.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                    required:
                    - url
                    type: object
                    x-kubernetes-validations:
                    - message: >-
                        restoreFrom.url must be s3://bucket/prefix, gs://bucket/prefix,
                        az://container/prefix or file:///restore/folder, without credentials or query
                      rule: "self.url.matches('^((s3|gs|az)://[^/?#@: ]+(/[^?#]*)?|file:///[^?#]+)$')"
                    - message: "restoreFrom.volume names the claim of a file: URL: it is required with a file: URL and not allowed with others"
                      rule: self.url.startsWith('file:') == has(self.volume)
                    - message: >-
                        restoreFrom.url must be within file:///restore, where restoreFrom.volume is
                        mounted
                      rule: "!has(self.volume) || (self.url.matches('^file:///restore(/|$)') && !self.url.contains('/..'))"
                    - message: >-
                        restoreFrom must have at most one of position, time and backupID; without them
                        the newest backup is used
                      rule: "[has(self.position), has(self.time), has(self.backupID)].filter(given, given).size() <= 1"
                  volumeClaimUID:
                    description: The UID of the pod's volume claim.
                    type: string
                  volumeID:
                    description: The id of the volume, assigned by the node.
                    type: string
                required:
                - clusterID
                - pod
                - podUID
                - volumeClaimUID
                - volumeID
                type: object
              leader:
                description: The pod of the leader.
                nullable: true
                type: string
              links:
                description: >-
                  The links that the operator has created or adopted. It deletes them when they
                  leave `spec.links`.
                items:
                  type: string
                type: array
              members:
                description: The members in the store's committed membership.
                items:
                  description: A member of the store.
                  properties:
                    awaySince:
                      description: >-
                        Since when the member has been unavailable while the store had a leader. Absent
                        if it is available.
                      format: date-time
                      type: string
                    kubernetesNode:
                      description: The Kubernetes node of the member's pod.
                      nullable: true
                      type: string
                    name:
                      description: The name of the member, which is the name of its pod.
                      type: string
                    nodeID:
                      description: The member's node id. Ids are never reused.
                      format: int64
                      minimum: 1.0
                      type: integer
                    ready:
                      description: Whether the pod is ready and runs this member.
                      type: boolean
                    role:
                      description: "The member's Raft role: `Leader`, `Follower` (votes) or `Learner` (does not vote)."
                      enum:
                      - Leader
                      - Follower
                      - Learner
                      type: string
                    scrubbedAt:
                      description: |-
                        When the member last completed a scrub, which reads all its files to find damage. Absent if it has completed
                        none, or did not answer.
                      format: date-time
                      type: string
                    version:
                      description: The member's version. Absent if it did not answer.
                      nullable: true
                      type: string
                    volumeID:
                      description: The id of the member's volume.
                      nullable: true
                      type: string
                  required:
                  - name
                  - nodeID
                  - ready
                  - role
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - nodeID
                x-kubernetes-list-type: map
              membersReady:
                description: Ready voters and wanted voters, such as `3/3`.
                nullable: true
                type: string
              observedGeneration:
                description: The generation of the specification that this status describes.
                format: int64
                nullable: true
                type: integer
              operation:
                description: The operation in progress. There is at most one.
                nullable: true
                properties:
                  deadline:
                    description: |-
                      When the operation should be complete. After this time the store is reported as stalled, and the operation
                      continues.
                    format: date-time
                    type: string
                  nodeID:
                    description: The node id of the member that the operation changes.
                    format: int64
                    minimum: 1.0
                    type: integer
                  pod:
                    description: The pod that the operation changes.
                    nullable: true
                    type: string
                  podUID:
                    description: The pod's UID when the operation started.
                    nullable: true
                    type: string
                  startedAt:
                    description: When the operation started.
                    format: date-time
                    type: string
                  target:
                    description: The number of voters after the operation.
                    format: int32
                    type: integer
                  type:
                    description: "What the operation does: `ScaleUp`, `ScaleDown`, `ReplaceMember` or `RestartPod`."
                    enum:
                    - ScaleUp
                    - ScaleDown
                    - ReplaceMember
                    - RestartPod
                    type: string
                required:
                - deadline
                - startedAt
                - target
                - type
                type: object
              progress:
                description: >-
                  The last position that the operator saw while the store had a leader. It is
                  updated every few seconds.
                nullable: true
                properties:
                  nextPosition:
                    description: All positions below this one were assigned.
                    format: int64
                    minimum: 0.0
                    type: integer
                  seenAt:
                    description: When the operator saw it.
                    format: date-time
                    type: string
                required:
                - nextPosition
                - seenAt
                type: object
              readReplicas:
                description: The read replicas. Absent without them.
                nullable: true
                properties:
                  members:
                    description: The read replicas in the membership. Without a leader, the last known ones.
                    items:
                      description: A member of the store.
                      properties:
                        awaySince:
                          description: >-
                            Since when the member has been unavailable while the store had a leader. Absent
                            if it is available.
                          format: date-time
                          type: string
                        kubernetesNode:
                          description: The Kubernetes node of the member's pod.
                          nullable: true
                          type: string
                        name:
                          description: The name of the member, which is the name of its pod.
                          type: string
                        nodeID:
                          description: The member's node id. Ids are never reused.
                          format: int64
                          minimum: 1.0
                          type: integer
                        ready:
                          description: Whether the pod is ready and runs this member.
                          type: boolean
                        role:
                          description: "The member's Raft role: `Leader`, `Follower` (votes) or `Learner` (does not vote)."
                          enum:
                          - Leader
                          - Follower
                          - Learner
                          type: string
                        scrubbedAt:
                          description: |-
                            When the member last completed a scrub, which reads all its files to find damage. Absent if it has completed
                            none, or did not answer.
                          format: date-time
                          type: string
                        version:
                          description: The member's version. Absent if it did not answer.
                          nullable: true
                          type: string
                        volumeID:
                          description: The id of the member's volume.
                          nullable: true
                          type: string
                      required:
                      - name
                      - nodeID
                      - ready
                      - role
                      type: object
                    type: array
                  readyReplicas:
                    description: The number of pods that serve reads.
                    format: int32
                    type: integer
                  replicas:
                    description: The number of pods.
                    format: int32
                    type: integer
                required:
                - readyReplicas
                - replicas
                type: object
              readyReplicas:
                default: 0
                description: The number of ready pods.
                format: int32
                type: integer
              remediated:
                description: The last 20 remediation plans that were carried out, oldest first.
                items:
                  description: A remediation plan that was carried out. The record is permanent.
                  properties:
                    completedAt:
                      description: When the plan was completed.
                      format: date-time
                      type: string
                    epoch:
                      description: The epoch of the store after the plan.
                      format: int64
                      minimum: 0.0
                      type: integer
                    nonce:
                      description: The nonce of the plan.
                      type: string
                    summary:
                      description: The summary of the plan.
                      type: string
                    type:
                      description: "What the plan did: `NewEpoch` or `SetAside`."
                      enum:
                      - NewEpoch
                      - SetAside
                      type: string
                  required:
                  - completedAt
                  - epoch
                  - nonce
                  - summary
                  - type
                  type: object
                type: array
              remediation:
                description: >-
                  The remediation plan that waits for approval in `spec.remediation.approve`, or
                  is being carried out.
                nullable: true
                properties:
                  approvedAt:
                    description: When the operator saw the approval and began to carry out the plan.
                    format: date-time
                    type: string
                  givenUp:
                    description: >-
                      Members whose events would be lost, as far as the operator can tell. Their
                      volumes are kept.
                    items:
                      description: A member and how far its data reaches.
                      properties:
                        lastEventTime:
                          description: The time of the member's last event.
                          format: date-time
                          type: string
                        lastLogIndex:
                          description: The index of the last entry in the member's log.
                          format: int64
                          minimum: 0.0
                          type: integer
                        nextPosition:
                          description: The member has every position below this one. Absent if the node did not answer.
                          format: int64
                          minimum: 0.0
                          type: integer
                        nodeID:
                          description: The member's node id.
                          format: int64
                          minimum: 1.0
                          type: integer
                        pod:
                          description: The member's pod.
                          type: string
                        volumeID:
                          description: The id of the member's volume. Absent if the node did not answer.
                          nullable: true
                          type: string
                      required:
                      - nodeID
                      type: object
                    type: array
                  nonce:
                    description: |-
                      Identifies this plan. It is a digest of the facts that the plan is based on, so it changes when they change. To
                      approve the plan, set `spec.remediation.approve` to it.
                    type: string
                  proposedAt:
                    description: When the plan was published.
                    format: date-time
                    type: string
                  summary:
                    description: What the plan does and which events it would lose, as text.
                    type: string
                  survivor:
                    description: The member that the store would continue with. Only in a `NewEpoch` plan.
                    nullable: true
                    properties:
                      lastEventTime:
                        description: The time of the member's last event.
                        format: date-time
                        type: string
                      lastLogIndex:
                        description: The index of the last entry in the member's log.
                        format: int64
                        minimum: 0.0
                        type: integer
                      nextPosition:
                        description: The member has every position below this one. Absent if the node did not answer.
                        format: int64
                        minimum: 0.0
                        type: integer
                      nodeID:
                        description: The member's node id.
                        format: int64
                        minimum: 1.0
                        type: integer
                      pod:
                        description: The member's pod.
                        type: string
                      volumeID:
                        description: The id of the member's volume. Absent if the node did not answer.
                        nullable: true
                        type: string
                    required:
                    - nodeID
                    type: object
                  type:
                    description: |-
                      What the plan does. `NewEpoch`: the store continues with one surviving member, in a new epoch, because its
                      quorum is lost. `SetAside`: the data of a fenced member is moved to the folder `aside` on its volume, and its
                      pod joins as a new member.
                    enum:
                    - NewEpoch
                    - SetAside
                    type: string
                required:
                - nonce
                - proposedAt
                - summary
                - type
                type: object
              replicas:
                default: 0
                description: The number of pods.
                format: int32
                type: integer
              restored:
                description: "The point that a restore or a promotion has reached. Absent: the store began empty."
                nullable: true
                properties:
                  backupID:
                    description: The id of the backup or increment.
                    type: string
                  clusterID:
                    description: The cluster id of the store that was backed up.
                    type: string
                  lastEvent:
                    description: "The time of its last event. Absent: it has none."
                    format: date-time
                    type: string
                  notices:
                    description: >-
                      How it differs from the requested state, for example by missing events before
                      `restoreFrom.time`.
                    items:
                      type: string
                    type: array
                  position:
                    description: It has every position below this one.
                    format: int64
                    minimum: 0.0
                    type: integer
                required:
                - backupID
                - clusterID
                - position
                type: object
              retention:
                description: What the retention rules have removed. Absent without `spec.retention`.
                nullable: true
                properties:
                  events:
                    default: 0
                    description: The number of events that it removed.
                    format: int64
                    minimum: 0.0
                    type: integer
                  held:
                    description: "The oldest event that a subscription holds back. Absent: none does."
                    nullable: true
                    properties:
                      progressAt:
                        description: When the subscription last made progress.
                        format: date-time
                        type: string
                      storedAt:
                        description: When the event was stored.
                        format: date-time
                        type: string
                      subscription:
                        description: The subscription, or a link as `$link:<name>`.
                        type: string
                    required:
                    - progressAt
                    - storedAt
                    - subscription
                    type: object
                  lastPass:
                    description: When the last pass ended. Absent before the first one.
                    format: date-time
                    type: string
                  streams:
                    default: 0
                    description: The number of streams from which it removed events.
                    format: int64
                    minimum: 0.0
                    type: integer
                  streamsHeld:
                    default: 0
                    description: >-
                      The number of streams of which events remain because subscriptions have still
                      to deliver them.
                    format: int64
                    minimum: 0.0
                    type: integer
                  streamsWithoutSnapshot:
                    default: 0
                    description: The number of streams of which events remain because no snapshot includes them.
                    format: int64
                    minimum: 0.0
                    type: integer
                type: object
              security:
                description: >-
                  TLS and access control. Absent until the operator has created the store's
                  certificates.
                nullable: true
                properties:
                  anonymousCalls:
                    default: 0
                    description: >-
                      The number of calls without credentials that the nodes have accepted since they
                      started.
                    format: int64
                    minimum: 0.0
                    type: integer
                  authorities:
                    description: The certificates of the store's CA, as PEM. A gateway trusts them.
                    nullable: true
                    type: string
                  clientCertificates:
                    description: The names of the client certificates that the operator has issued.
                    items:
                      type: string
                    type: array
                  countedAt:
                    description: When these two numbers last changed. They are updated at most every ten seconds.
                    format: date-time
                    type: string
                  digest:
                    default: ""
                    description: >-
                      The digest of the security files. Each node reports the digest of the files
                      that it has loaded.
                    type: string
                  members:
                    description: |-
                      TLS between members: `Accept` (they accept it, but connect without), `Dial` (they connect with it) or `Required`
                      (they also refuse connections without it).
                    enum:
                    - Accept
                    - Dial
                    - Required
                    type: string
                  mode:
                    description: "Whether calls need credentials: `Disabled`, `Optional` or `Required`."
                    enum:
                    - Disabled
                    - Optional
                    - Required
                    type: string
                  plainConnections:
                    default: 0
                    description: The number of open client connections without TLS.
                    format: int64
                    minimum: 0.0
                    type: integer
                  plainText:
                    description: "Whether clients may connect without TLS: `Allowed` or `Refused`."
                    enum:
                    - Allowed
                    - Refused
                    type: string
                  requiresCredentials:
                    description: Whether the nodes have loaded the mode `Required`.
                    type: boolean
                  rotatedCA:
                    description: The value of `spec.tls.rotateCA` whose rollover is complete.
                    nullable: true
                    type: string
                  sidecarNamespaces:
                    description: The namespaces in which the operator keeps these certificates for sidecars.
                    items:
                      type: string
                    type: array
                  sinks:
                    description: The subscriptions whose sinks have their grant on the nodes.
                    items:
                      type: string
                    type: array
                  tls:
                    description: Whether all members accept TLS and tokens.
                    type: boolean
                  unspecified:
                    description: |-
                      The last settings that the store had without `spec.tls.plainText` and `spec.access.mode`. When you remove such a
                      field, the store becomes at least that strict.
                    nullable: true
                    properties:
                      mode:
                        description: The setting without `spec.access.mode`.
                        enum:
                        - Disabled
                        - Optional
                        - Required
                        type: string
                      plainText:
                        description: The setting without `spec.tls.plainText`.
                        enum:
                        - Allowed
                        - Refused
                        type: string
                    required:
                    - mode
                    - plainText
                    type: object
                  users:
                    description: The users for whom the operator has written a Secret.
                    items:
                      type: string
                    type: array
                required:
                - members
                - mode
                - plainText
                - tls
                type: object
              selector:
                description: The label selector of the pods, for the scale subresource.
                nullable: true
                type: string
              standby:
                description: The state of a standby, from its first backup until its promotion.
                nullable: true
                properties:
                  lagSeconds:
                    description: The time since it last had the newest point of the location.
                    format: int64
                    minimum: 0.0
                    type: integer
                  lastEvent:
                    description: "The time of its last event. Absent: it has none."
                    format: date-time
                    type: string
                  lossNonce:
                    description: |-
                      Present if the source does not close after `promote`. To give up its events from `position` on, set
                      `spec.standby.approveLoss` to this nonce.
                    nullable: true
                    type: string
                  position:
                    description: The pod has every position below this one.
                    format: int64
                    minimum: 0.0
                    type: integer
                  seenAt:
                    description: When these values last changed.
                    format: date-time
                    type: string
                  sourceSeenAt:
                    description: >-
                      When the source last wrote to the location. An idle source does that once a
                      minute.
                    format: date-time
                    type: string
                required:
                - lagSeconds
                - position
                - seenAt
                type: object
              storage:
                description: The volumes of the nodes.
                nullable: true
                properties:
                  acceptedClass:
                    description: >-
                      The value of `spec.storage.storageClassName` after the last move; empty while a
                      claim has another class. Another class begins a move.
                    nullable: true
                    type: string
                  acceptedSize:
                    description: >-
                      The last value of `spec.storage.size` that all claims have requested. A smaller
                      one begins a move.
                    maxLength: 32
                    minLength: 1
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][+-]?[0-9]+))?$
                    type: string
                  capacity:
                    description: The current size of the smallest volume.
                    maxLength: 32
                    minLength: 1
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][+-]?[0-9]+))?$
                    type: string
                  grownAt:
                    description: When the volumes last grew automatically.
                    format: date-time
                    type: string
                  grownTo:
                    description: |-
                      The size that automatic growth has reached. It stays when automatic growth is turned off, until
                      `spec.storage.size` is lowered.
                    maxLength: 32
                    minLength: 1
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][+-]?[0-9]+))?$
                    type: string
                  recentGrowths:
                    description: |-
                      When the volumes grew automatically in the 24 hours up to `grownAt`, including `grownAt`. Each growth doubles
                      the next step.
                    items:
                      format: date-time
                      type: string
                    type: array
                  recoveryClaimUID:
                    description: |-
                      The UID of the claim in `spareClaim` during a recovery. It may have the only copy of some events, so it stays
                      whatever `spec.storage.reclaimPolicy` is.
                    nullable: true
                    type: string
                  retainedClaimUID:
                    description: >-
                      The UID of a retained claim that had the name in `spareClaim` before the move.
                      The end of the move keeps it.
                    nullable: true
                    type: string
                  size:
                    description: "The wanted size of each volume: the specified size, or a larger one after automatic growth."
                    maxLength: 32
                    minLength: 1
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][+-]?[0-9]+))?$
                    type: string
                  spareClaim:
                    description: "During a move to other volumes: the claim of the additional voter. It is deleted afterwards."
                    nullable: true
                    type: string
                  vacatedClaim:
                    description: "During a move: the claim whose member the move removes. Only this one may be deleted."
                    nullable: true
                    type: string
                type: object
              version:
                description: >-
                  The version of the nodes. If they differ, the oldest one; for a silent node,
                  the last known one.
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: EventStore
        type: object
        x-kubernetes-validations:
        - message: "metadata.name must have at most 52 characters: pods, Services and labels are named after it"
          rule: size(self.metadata.name) <= 52
        - message: "metadata.name must start with a letter and consist of lower-case letters, digits and '-': Services are named after it"
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
        - message: "metadata.name must have at most 47 characters with spec.readReplicas: their StatefulSet is <name>-read"
          rule: "!has(self.spec.readReplicas) || size(self.metadata.name) <= 47"
        - message: "spec.restoreFrom is immutable: only a new store can be restored"
          rule: "!has(self.spec.restoreFrom) || !has(oldSelf.spec.restoreFrom) || self.spec.restoreFrom == oldSelf.spec.restoreFrom"
        - message: "spec.restoreFrom can be removed only when the store exists: delete this EventStore to give up its restore"
          rule: >-
            has(self.spec.restoreFrom) || !has(oldSelf.spec.restoreFrom) ||
            (has(oldSelf.status) && has(oldSelf.status.clusterID))
        - message: "spec.restoreFrom cannot be added: only a new store can be restored"
          rule: "!has(self.spec.restoreFrom) || has(oldSelf.spec.restoreFrom) || (has(oldSelf.status) && has(oldSelf.status.initialisation) && has(oldSelf.status.initialisation.restoreFrom) && self.spec.restoreFrom.url == oldSelf.status.initialisation.restoreFrom.url && (has(self.spec.restoreFrom.clusterID) ? has(oldSelf.status.initialisation.restoreFrom.clusterID) && self.spec.restoreFrom.clusterID == oldSelf.status.initialisation.restoreFrom.clusterID : !has(oldSelf.status.initialisation.restoreFrom.clusterID)) && (has(self.spec.restoreFrom.backupID) ? has(oldSelf.status.initialisation.restoreFrom.backupID) && self.spec.restoreFrom.backupID == oldSelf.status.initialisation.restoreFrom.backupID : !has(oldSelf.status.initialisation.restoreFrom.backupID)) && (has(self.spec.restoreFrom.position) ? has(oldSelf.status.initialisation.restoreFrom.position) && self.spec.restoreFrom.position == oldSelf.status.initialisation.restoreFrom.position : !has(oldSelf.status.initialisation.restoreFrom.position)) && (has(self.spec.restoreFrom.time) ? has(oldSelf.status.initialisation.restoreFrom.time) && self.spec.restoreFrom.time == oldSelf.status.initialisation.restoreFrom.time : !has(oldSelf.status.initialisation.restoreFrom.time)))"
        - message: "spec.standby needs spec.restoreFrom without position, time and backupID: a standby follows the newest point"
          rule: "!has(self.spec.standby) || (has(self.spec.restoreFrom) && !has(self.spec.restoreFrom.position) && !has(self.spec.restoreFrom.time) && !has(self.spec.restoreFrom.backupID))"
        - message: "spec.standby cannot be added: create a new EventStore with empty volumes"
          rule: "!has(self.spec.standby) || has(oldSelf.spec.standby)"
        - message: "spec.standby cannot be removed before its promotion is complete, and standby.promote cannot be taken back: delete the standby instead"
          rule: "!has(oldSelf.spec.standby) || (has(oldSelf.status) && has(oldSelf.status.clusterID)) || (has(self.spec.standby) && (self.spec.standby.promote || !oldSelf.spec.standby.promote))"
        - message: "spec.encryption cannot be removed: encrypted events need their master key"
          rule: "!has(oldSelf.spec.encryption) || has(self.spec.encryption)"
        - message: "spec.archive cannot be removed: its archives would become unreadable. To remove it anyway, first apply archive.allowChange: true"
          rule: "!has(oldSelf.spec.archive) || has(self.spec.archive) || (has(oldSelf.spec.archive.allowChange) && oldSelf.spec.archive.allowChange)"
        - message: "archive.url and archive.volume cannot be changed: no archive is moved. Copy the objects to the new location, and set archive.allowChange: true"
          rule: "!has(oldSelf.spec.archive) || !has(self.spec.archive) || (has(self.spec.archive.allowChange) && self.spec.archive.allowChange) || (self.spec.archive.url == oldSelf.spec.archive.url && (!has(self.spec.archive.volume) || !has(oldSelf.spec.archive.volume) || self.spec.archive.volume == oldSelf.spec.archive.volume))"
        - message: retention.rules[].archive needs spec.archive
          rule: >-
            has(self.spec.archive) || !has(self.spec.retention) ||
            self.spec.retention.rules.all(rule, !has(rule.archive) || !rule.archive)
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
