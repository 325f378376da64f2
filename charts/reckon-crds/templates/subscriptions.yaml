# Generated from crds/src by its tests: change the types, then run `UPDATE=1 cargo test -p reckon-crds`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  name: subscriptions.reckon.dev
spec:
  group: reckon.dev
  names:
    categories:
    - reckon
    kind: Subscription
    plural: subscriptions
    shortNames:
    - rsub
    singular: subscription
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.storeRef.name
      name: Store
      type: string
    - jsonPath: .status.type
      name: Type
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - description: Selected events that are not processed yet, rounded
      jsonPath: .status.lagEvents
      name: Lag
      type: integer
    - description: Parked events
      jsonPath: .status.parked
      name: Parked
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Status
      priority: 1
      type: string
    - jsonPath: .status.mode
      name: Mode
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: "A subscription of a store: it delivers selected events to consumers that connect, to an HTTP endpoint, or to PostgreSQL."
        properties:
          spec:
            description: Which events of a store to deliver, how, and where to.
            properties:
              acceptIncomplete:
                description: |-
                  If true, the subscription is registered although selected events from its start on are removed, or its start is
                  after the end of the store. `postgres.acceptIncomplete` implies it.
                nullable: true
                type: boolean
              ackTimeout:
                default: 30s
                description: |-
                  How long a consumer may take to acknowledge the next event of a key, from 100 ms to 12 h. After this time the
                  event is redelivered.
                maxLength: 28
                type: string
                x-kubernetes-validations:
                - message: ackTimeout must be from 100ms to 12h, such as 30s or 1h30m
                  rule: >-
                    self.matches('^([0-9]{1,5}(h|m)|[0-9]{1,9}([.][0-9]{1,9})?(s|ms)){1,4}$') &&
                    duration(self) >= duration('100ms') && duration(self) <= duration('12h')
              bufferSize:
                default: 1000
                description: The most events that the store reads ahead of the consumers.
                format: int32
                maximum: 100000.0
                minimum: 1.0
                type: integer
              bufferWarningPercent:
                default: 80
                description: The used share of the buffer, in percent, above which the store warns.
                format: int32
                maximum: 100.0
                minimum: 1.0
                type: integer
              deletionPolicy:
                default: Delete
                description: |-
                  What happens to the subscription in the store, with its subscription checkpoint and parked events, when this
                  resource is deleted. `Delete`: it is deleted. `Retain`: it is kept, and a resource with the same definition uses
                  it again.
                enum:
                - Delete
                - Retain
                type: string
              description:
                description: A text for people. It has no effect.
                maxLength: 1024
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: description must have at most 1024 bytes of UTF-8
                  rule: size(bytes(self)) <= 1024
              holdKey:
                description: |-
                  If true, the later events of a key wait behind its parked event. Otherwise they overtake it. Absent: true for a
                  new subscription; an existing one keeps its value.
                nullable: true
                type: boolean
              keyExpression:
                description: |-
                  A CEL expression over `event` that returns the event's key, a string; immutable. Events with the same key are
                  delivered in order. Absent: the key is the stream.
                maxLength: 4096
                minLength: 1
                nullable: true
                type: string
              maxInFlight:
                default: 1000
                description: "The most pending events: delivered, but not acknowledged."
                format: int32
                maximum: 100000.0
                minimum: 1.0
                type: integer
              maxRetries:
                default: 10
                description: >-
                  How many times a failed event is retried before it is parked. With 0 it is
                  parked after the first failure.
                format: int32
                maximum: 2147483647.0
                minimum: 0.0
                type: integer
              name:
                description: "The name of the subscription in the store; immutable. Absent: the name of this resource."
                maxLength: 256
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: name must have at most 256 bytes of UTF-8
                  rule: size(bytes(self)) <= 256
                - message: name must not have control characters
                  rule: self.matches('^\\P{Cc}*$')
              partition:
                description: Deliver only one share of the streams; immutable.
                nullable: true
                properties:
                  count:
                    description: How many shares there are.
                    format: int32
                    maximum: 2147483647.0
                    minimum: 1.0
                    type: integer
                  index:
                    description: The number of this share, from 0.
                    format: int32
                    maximum: 2147483647.0
                    minimum: 0.0
                    type: integer
                required:
                - count
                - index
                type: object
                x-kubernetes-validations:
                - message: "partition.index must be less than partition.count: it counts from 0"
                  rule: self.index < self.count
              poolSize:
                default: 1
                description: >-
                  The most consumers that receive events at the same time. Further consumers are
                  on standby.
                format: int32
                maximum: 1024.0
                minimum: 1.0
                type: integer
              postgres:
                description: >-
                  The schema in PostgreSQL that receives the events, with their removals and
                  erasures. Needs feature level 8.
                nullable: true
                properties:
                  acceptIncomplete:
                    default: false
                    description: |-
                      If true, the sink continues if selected events were removed before it got them, or if its selector cannot use a
                      value.
                    type: boolean
                  acceptUnconverted:
                    description: >-
                      If true, an event whose upcast fails is inserted in its older version.
                      Otherwise the sink stops before it.
                    nullable: true
                    type: boolean
                  image:
                    description: "The container image of the pods. Absent: `connectImage` of the operator's chart."
                    maxLength: 512
                    minLength: 1
                    nullable: true
                    type: string
                  keepRemoved:
                    default: false
                    description: |-
                      If true, the rows of deleted, truncated and scavenged events stay. Erasures still clear them. The schema then keeps
                      them for good.
                    enum:
                    - true
                    - false
                    nullable: true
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
                  rebuild:
                    description: |-
                      If true, a changed setup fills its tables from the table `events`, and they then replace the old ones. Otherwise a
                      changed setup only causes a warning.
                    nullable: true
                    type: boolean
                  replicas:
                    default: 1
                    description: >-
                      The number of pods. One of them writes at a time. With 0, the table gets
                      neither events nor erasures.
                    format: int32
                    maximum: 8.0
                    minimum: 0.0
                    type: integer
                  resources:
                    default:
                      requests:
                        cpu: 10m
                        memory: 128Mi
                    description: CPU and memory of each pod.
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
                    description: "On which Kubernetes nodes the pods may run. Absent: on any."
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
                  schema:
                    description: >-
                      The schema for the tables; immutable. It is created if it does not exist, and
                      never dropped.
                    maxLength: 63
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        postgres.schema must consist of a-z, 0-9 and _, and begin with neither a digit
                        nor pg_
                      rule: self.matches('^[a-z_][a-z0-9_]*$') && !self.startsWith('pg_')
                    - message: "postgres.schema is immutable, because the old one would miss erasures: create another Subscription"
                      rule: self == oldSelf
                  setupFrom:
                    description: >-
                      The `ConfigMap` with SQL that runs once, in the transaction that creates the
                      tables.
                    nullable: true
                    properties:
                      key:
                        description: The key.
                        maxLength: 253
                        minLength: 1
                        type: string
                      name:
                        description: The name of the `ConfigMap`.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - key
                    - name
                    type: object
                  trustedCertificates:
                    description: |-
                      The only authorities that may sign the certificate of the database. Absent: the public ones, and those that the
                      store trusts.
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
                  upcast:
                    default: false
                    description: If true, events are converted to the current schema version of their type.
                    type: boolean
                  urlFrom:
                    description: |-
                      The Secret with the URL of the database, such as the key `uri` of the Secret `<cluster>-app` of CloudNativePG.
                      When it changes, the operator restarts the pods.
                    properties:
                      key:
                        description: The key.
                        maxLength: 253
                        minLength: 1
                        type: string
                      name:
                        description: The name of the Secret.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - key
                    - name
                    type: object
                required:
                - schema
                - urlFrom
                type: object
                x-kubernetes-validations:
                - message: postgres.acceptUnconverted needs postgres.upcast
                  rule: "!has(self.acceptUnconverted) || !self.acceptUnconverted || (has(self.upcast) && self.upcast)"
              retryBackoff:
                default:
                  max: 30s
                  min: 100ms
                description: The time between two attempts to deliver an event.
                properties:
                  max:
                    default: 30s
                    description: The longest time, at most 12 h.
                    maxLength: 28
                    type: string
                    x-kubernetes-validations:
                    - message: retryBackoff.max must be from 1ms to 12h, such as 30s or 10m
                      rule: >-
                        self.matches('^([0-9]{1,5}(h|m)|[0-9]{1,9}([.][0-9]{1,9})?(s|ms)){1,4}$') &&
                        duration(self) >= duration('1ms') && duration(self) <= duration('12h')
                  min:
                    default: 100ms
                    description: The time after the first failure, at least 1 ms.
                    maxLength: 28
                    type: string
                    x-kubernetes-validations:
                    - message: retryBackoff.min must be from 1ms to 12h, such as 500ms or 30s
                      rule: >-
                        self.matches('^([0-9]{1,5}(h|m)|[0-9]{1,9}([.][0-9]{1,9})?(s|ms)){1,4}$') &&
                        duration(self) >= duration('1ms') && duration(self) <= duration('12h')
                type: object
                x-kubernetes-validations:
                - message: >-
                    retryBackoff.min must not be longer than retryBackoff.max, which is 30s by
                    default
                  rule: "!self.min.matches('^([0-9]{1,5}(h|m)|[0-9]{1,9}([.][0-9]{1,9})?(s|ms)){1,4}$') || !self.max.matches('^([0-9]{1,5}(h|m)|[0-9]{1,9}([.][0-9]{1,9})?(s|ms)){1,4}$') || duration(self.min) <= duration(self.max)"
              selector:
                description: Which events to deliver; immutable.
                properties:
                  all:
                    description: "`true`: all events."
                    nullable: true
                    type: boolean
                  eventPattern:
                    description: >-
                      The events that match a pattern of stream ids, or of fields in the event's
                      envelope and metadata.
                    nullable: true
                    properties:
                      fields:
                        description: |-
                          An object whose fields must all be equal in the event. Each field is compared with the field of the same name in
                          the event's envelope (`event_type`, `stream_id`, `tags`, `actor_id`, …), or else in its metadata.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      stream:
                        description: |-
                          A pattern of stream ids: `*` stands for any characters or none, `?` for one character, and `\` makes the next
                          character literal.
                        maxLength: 1024
                        minLength: 1
                        nullable: true
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: selector.eventPattern must have exactly one of stream and fields
                      rule: has(self.stream) != has(self.fields)
                  eventPayload:
                    description: The events whose data meets conditions.
                    nullable: true
                    properties:
                      conditions:
                        description: Conditions that the event must all meet.
                        items:
                          description: A condition on one field of the data.
                          properties:
                            field:
                              description: "The path of the field: `a.b` is the field `b` in the field `a`."
                              maxLength: 1024
                              minLength: 1
                              type: string
                            operator:
                              default: Eq
                              description: |-
                                How to compare the field with `value`: `Eq` (equal), `Ne` (not equal), `Gt` (greater), `Gte` (greater or equal),
                                `Lt` (less), `Lte` (less or equal) or `In` (one of a list).
                              enum:
                              - Eq
                              - Ne
                              - Gt
                              - Gte
                              - Lt
                              - Lte
                              - In
                              type: string
                            value:
                              description: "The value to compare with: a string, a number, true, false or null; for `In` a list of them. Absent: null."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          required:
                          - field
                          type: object
                        maxItems: 64
                        type: array
                      expression:
                        description: A CEL expression over `event` that returns a bool.
                        maxLength: 4096
                        minLength: 1
                        nullable: true
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: selector.eventPayload must have conditions, an expression, or both
                      rule: has(self.expression) || (has(self.conditions) && size(self.conditions) > 0)
                  eventType:
                    description: The events of this type.
                    maxLength: 512
                    minLength: 1
                    nullable: true
                    type: string
                  stream:
                    description: "The events of the stream with exactly this id. `$all`: all events."
                    maxLength: 512
                    minLength: 1
                    nullable: true
                    type: string
                  tags:
                    description: The events with any or all of these tags.
                    nullable: true
                    properties:
                      all:
                        default: false
                        description: If true, the event must have all of the tags. Otherwise one is enough.
                        type: boolean
                      names:
                        description: The tags.
                        items:
                          maxLength: 256
                          minLength: 1
                          type: string
                        maxItems: 100
                        minItems: 1
                        type: array
                    required:
                    - names
                    type: object
                type: object
                x-kubernetes-validations:
                - message: >-
                    selector must have exactly one of all, stream, eventType, eventPattern,
                    eventPayload and tags
                  rule: "[has(self.all), has(self.stream), has(self.eventType), has(self.eventPattern), has(self.eventPayload), has(self.tags)].filter(given, given).size() == 1"
                - message: "selector.all can only be true: to select fewer events, set another field instead"
                  rule: "!has(self.all) || self.all"
                - message: "selector is immutable: create another Subscription"
                  rule: self == oldSelf
              sink:
                description: "The HTTP endpoint that receives the events. Absent: consumers connect to the store to receive them."
                nullable: true
                properties:
                  acceptUnconverted:
                    description: >-
                      If true, an event whose upcast fails is sent in its older version. Otherwise it
                      is parked. Needs version 0.3.0.
                    nullable: true
                    type: boolean
                  batchMax:
                    default: 1
                    description: >-
                      The most events in one request. Above 1, requests always have the CloudEvents
                      JSON batch format.
                    format: int32
                    maximum: 1000.0
                    minimum: 1.0
                    type: integer
                  concurrency:
                    default: 8
                    description: The most requests in progress per pod.
                    format: int32
                    maximum: 256.0
                    minimum: 1.0
                    type: integer
                  headers:
                    additionalProperties:
                      type: string
                    description: >-
                      Headers of every request. They are stored in the store's log, so use
                      `headersFrom` for secrets.
                    maxProperties: 32
                    type: object
                  headersFrom:
                    description: |-
                      Headers of every request whose values are in Secrets of the subscription's namespace. Only the sink's pods
                      receive the values. When a Secret changes, the operator restarts the pods.
                    items:
                      description: A header whose value is in a Secret.
                      properties:
                        name:
                          description: The name of the header.
                          maxLength: 256
                          minLength: 1
                          pattern: ^[!#$%&'*+.^_`|~0-9A-Za-z-]+$
                          type: string
                        secretKeyRef:
                          description: The Secret and the key that hold the value.
                          properties:
                            key:
                              description: The key.
                              maxLength: 253
                              minLength: 1
                              type: string
                            name:
                              description: The name of the Secret.
                              maxLength: 253
                              minLength: 1
                              type: string
                          required:
                          - key
                          - name
                          type: object
                      required:
                      - name
                      - secretKeyRef
                      type: object
                    maxItems: 32
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  image:
                    description: "The container image of the pods. Absent: the image of the store's nodes."
                    maxLength: 512
                    minLength: 1
                    nullable: true
                    type: string
                  mode:
                    default: Binary
                    description: |-
                      The format of a request with one event. `Binary`: attributes in headers, the event's data as the body.
                      `Structured`: one JSON object with attributes and data.
                    enum:
                    - Binary
                    - Structured
                    type: string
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
                  replicas:
                    default: 1
                    description: |-
                      The number of pods that deliver events. At most `poolSize` of them receive events; the others are on standby.
                      With 0 nothing is delivered.
                    format: int32
                    maximum: 1024.0
                    minimum: 0.0
                    type: integer
                  resources:
                    default:
                      requests:
                        cpu: 10m
                        memory: 32Mi
                    description: CPU and memory of each pod.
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
                    description: "On which Kubernetes nodes the pods may run. Absent: on any."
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
                  service:
                    description: A Service in the subscription's namespace that is the endpoint.
                    nullable: true
                    properties:
                      name:
                        description: The name of the Service.
                        maxLength: 63
                        minLength: 1
                        pattern: ^[a-z]([-a-z0-9]*[a-z0-9])?$
                        type: string
                      path:
                        default: /
                        description: The path of the URL.
                        maxLength: 1024
                        minLength: 1
                        pattern: ^/[^\s#]*$
                        type: string
                      port:
                        description: "The port of the Service. Absent: 80 for `http`, 443 for `https`."
                        format: int32
                        maximum: 65535.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      scheme:
                        default: http
                        description: "The scheme of the URL: `http`, or `https` if the Service uses TLS."
                        enum:
                        - http
                        - https
                        type: string
                    required:
                    - name
                    type: object
                  timeout:
                    default: 10s
                    description: How long to wait for the answer to a request, at most 10 minutes.
                    maxLength: 28
                    type: string
                    x-kubernetes-validations:
                    - message: sink.timeout must be from 1ms to 10m, such as 500ms or 30s
                      rule: >-
                        self.matches('^([0-9]{1,5}(h|m)|[0-9]{1,9}([.][0-9]{1,9})?(s|ms)){1,4}$') &&
                        duration(self) >= duration('1ms') && duration(self) <= duration('10m')
                  trustedCertificates:
                    description: |-
                      Certificates of private authorities that the pods trust in addition to the public ones. Absent: those of the
                      store.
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
                  upcast:
                    description: |-
                      If true, events are converted to the current schema version of their type. Needs version 0.2.1 and feature
                      level 5.
                    nullable: true
                    type: boolean
                  url:
                    description: The URL of the endpoint, `http://…` or `https://…`.
                    maxLength: 2048
                    minLength: 1
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - message: sink must have exactly one of url and service
                  rule: has(self.url) != has(self.service)
                - message: sink.url must be an absolute http:// or https:// URL
                  rule: "!has(self.url) || self.url.matches('^https?://[^/?#\\\\s]+[^\\\\s]*$')"
                - message: sink.headersFrom must not name a header that is in sink.headers
                  rule: "!has(self.headers) || !has(self.headersFrom) || self.headersFrom.all(from, !(from.name in self.headers))"
                - message: sink.acceptUnconverted needs sink.upcast
                  rule: "!has(self.acceptUnconverted) || !self.acceptUnconverted || (has(self.upcast) && self.upcast)"
              startFrom:
                description: "The event to start from; immutable. Absent: the first event."
                nullable: true
                properties:
                  beginning:
                    description: "`true`: start with the first event."
                    nullable: true
                    type: boolean
                  end:
                    description: "`true`: start with the first event that is appended after the subscription is created."
                    nullable: true
                    type: boolean
                  position:
                    description: Start at this position of the store.
                    format: int64
                    minimum: 0.0
                    type: integer
                  time:
                    description: Start with the first event at or after this time, in RFC 3339.
                    format: date-time
                    type: string
                  version:
                    description: Start at this version of the stream. Only with `selector.stream`.
                    format: int64
                    minimum: 0.0
                    type: integer
                type: object
                x-kubernetes-validations:
                - message: startFrom must have exactly one of beginning, end, position, time and version
                  rule: "[has(self.beginning), has(self.end), has(self.position), has(self.time), has(self.version)].filter(given, given).size() == 1"
                - message: "startFrom.beginning can only be true: to start elsewhere, set another field instead"
                  rule: "!has(self.beginning) || self.beginning"
                - message: "startFrom.end can only be true: to start elsewhere, set another field instead"
                  rule: "!has(self.end) || self.end"
              storeRef:
                description: |-
                  The store, in the same namespace; immutable. Stores of other namespaces are not allowed: a subscription sends
                  events to the address in its sink, so it would give access to stores that the user has no permission for.
                properties:
                  name:
                    description: The name of the `EventStore`.
                    maxLength: 253
                    minLength: 1
                    type: string
                required:
                - name
                type: object
                x-kubernetes-validations:
                - message: "storeRef is immutable: create another Subscription"
                  rule: self == oldSelf
              strategy:
                default: Block
                description: |-
                  What happens to new events when the buffer is full because consumers are slow. `Block`: they wait in the store.
                  `DropOldest`: the oldest undelivered events are dropped. `DropNewest`: new events are dropped. `Error`: the
                  consumers are disconnected; the subscription checkpoint is kept. Older events that consumers catch up on are
                  never dropped.
                enum:
                - Block
                - DropOldest
                - DropNewest
                - Error
                type: string
              type:
                description: |-
                  The type of the subscription, also with the prefix `by_`. It follows from the selector; if it is set, it must
                  match.
                enum:
                - all
                - stream
                - event_type
                - event_pattern
                - event_payload
                - tags
                - by_all
                - by_stream
                - by_event_type
                - by_event_pattern
                - by_event_payload
                - by_tags
                type: string
            required:
            - selector
            - storeRef
            type: object
            x-kubernetes-validations:
            - message: "name is immutable: create another Subscription"
              rule: >-
                has(self.name) == has(oldSelf.name) && (!has(self.name) || self.name ==
                oldSelf.name)
            - message: "startFrom is immutable: use `reckon subscription reset` to move the checkpoint"
              rule: >-
                has(self.startFrom) == has(oldSelf.startFrom) && (!has(self.startFrom) ||
                self.startFrom == oldSelf.startFrom)
            - message: "partition is immutable: create another Subscription"
              rule: >-
                has(self.partition) == has(oldSelf.partition) && (!has(self.partition) ||
                self.partition == oldSelf.partition)
            - message: "keyExpression is immutable: create another Subscription"
              rule: >-
                has(self.keyExpression) == has(oldSelf.keyExpression) &&
                (!has(self.keyExpression) || self.keyExpression == oldSelf.keyExpression)
            - message: type must be that of the selector, which is immutable
              rule: "!has(self.type) || self.type.replace('by_', '') == (has(self.selector.all) ? 'all' : has(self.selector.stream) ? 'stream' : has(self.selector.eventType) ? 'event_type' : has(self.selector.eventPattern) ? 'event_pattern' : has(self.selector.eventPayload) ? 'event_payload' : 'tags')"
            - message: startFrom.version is only for a selector of one stream
              rule: "!has(self.startFrom) || !has(self.startFrom.version) || has(self.selector.stream)"
            - message: postgres.rebuild needs postgres.setupFrom
              rule: "!has(self.postgres) || !has(self.postgres.rebuild) || !self.postgres.rebuild || has(self.postgres.setupFrom)"
            - message: "a Subscription has either sink or postgres: create one for each"
              rule: "!has(self.postgres) || !has(self.sink)"
            - message: "postgres gets all events in the store's order: remove partition, keyExpression and strategy"
              rule: "!has(self.postgres) || (!has(self.partition) && !has(self.keyExpression) && self.strategy == 'Block')"
          status:
            description: |-
              The state of the subscription as the operator last observed it. The numbers are from `lastRefreshed`, and the lag is
              rounded; the store's metrics are exact.
            nullable: true
            properties:
              checkpoint:
                description: Up to where the subscription has processed its events.
                nullable: true
                properties:
                  position:
                    description: All events below this position are processed, except pending ones.
                    format: int64
                    minimum: 0.0
                    type: integer
                  time:
                    description: When the subscription checkpoint was written. Absent if there is none yet.
                    format: date-time
                    type: string
                required:
                - position
                type: object
              conditions:
                description: The current conditions of the subscription, one per type.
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
              consumers:
                description: The number of connected consumers, including those on standby.
                format: int64
                minimum: 0.0
                type: integer
              dropped:
                description: >-
                  The number of events that `spec.strategy` has dropped since the subscription
                  was created.
                format: int64
                minimum: 0.0
                type: integer
              inFlight:
                description: "The number of pending events: delivered, but not acknowledged."
                format: int64
                minimum: 0.0
                type: integer
              key:
                description: >-
                  The key that the store derived from the subscription's name. Absent until the
                  store has the subscription.
                nullable: true
                type: string
              lagEvents:
                description: The number of selected events that are not processed yet, rounded.
                format: int64
                minimum: 0.0
                type: integer
              lagSeconds:
                description: The age of the oldest event that is not processed yet, in seconds, rounded.
                format: int64
                minimum: 0.0
                type: integer
              lastRefreshed:
                description: When the numbers above were read. They are only written when a change is seen.
                format: date-time
                type: string
              mode:
                description: What a subscription does.
                enum:
                - Idle
                - CatchingUp
                - Live
                nullable: true
                type: string
              observedGeneration:
                description: The generation of the specification that this status describes.
                format: int64
                nullable: true
                type: integer
              parked:
                description: The number of parked events.
                format: int64
                minimum: 0.0
                type: integer
              postgresSchema:
                description: >-
                  The schema of `spec.postgres`. It stays when that field is removed, and no
                  other schema can follow it.
                maxLength: 63
                nullable: true
                type: string
              sinkGoneGeneration:
                description: |-
                  The generation of the specification whose sink answered `410 Gone`. The sink has no pods until the specification
                  changes.
                format: int64
                nullable: true
                type: integer
              type:
                description: The type of the subscription, which follows from its selector.
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: Subscription
        type: object
        x-kubernetes-validations:
        - message: "metadata.name must have at most 58 characters: labels and the sink are named after it"
          rule: size(self.metadata.name) <= 58
        - message: "postgres.schema must equal status.postgresSchema, because that schema would miss erasures: create another Subscription"
          rule: "!has(self.spec.postgres) || has(oldSelf.spec.postgres) || !has(oldSelf.status) || !has(oldSelf.status.postgresSchema) || self.spec.postgres.schema == oldSelf.status.postgresSchema"
    served: true
    storage: true
    subresources:
      status: {}
