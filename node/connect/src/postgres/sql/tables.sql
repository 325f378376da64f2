-- The tables of a sink. `{schema}` is replaced by the name of their schema.

CREATE TABLE {schema}.events (
    position bigint PRIMARY KEY,
    version bigint NOT NULL,
    epoch_us bigint NOT NULL,
    recorded_at timestamptz NOT NULL,
    occurred_at_us bigint,
    schema_version bigint NOT NULL,
    event_id uuid NOT NULL,
    erased boolean NOT NULL,
    stream text NOT NULL,
    type text NOT NULL,
    tags text[] NOT NULL,
    data jsonb,
    data_bytes bytea,
    data_content_type text NOT NULL,
    metadata jsonb,
    metadata_bytes bytea,
    metadata_content_type text NOT NULL,
    causation_id text,
    correlation_id text,
    actor_id text,
    encryption_key text,
    key_id text,
    traceparent text,
    upcast_error text,
    UNIQUE (stream, version)
);
CREATE INDEX ON {schema}.events (key_id) WHERE key_id IS NOT NULL;

CREATE TABLE {schema}.checkpoint (
    -- Logical replication needs a key.
    id boolean PRIMARY KEY DEFAULT true CHECK (id),
    next_position bigint NOT NULL DEFAULT 0,
    caught_up boolean NOT NULL DEFAULT false,
    -- The checkpoints of the writer and of the eraser.
    changes text NOT NULL DEFAULT '',
    erasures text NOT NULL DEFAULT '',
    setup_digest text NOT NULL,
    -- The file of this table at the last write. A table that was restored from a dump has another one.
    table_id oid,
    -- A restore drops foreign keys first, and creates them after all rows and triggers.
    CONSTRAINT schema_is_complete FOREIGN KEY (id) REFERENCES {schema}.checkpoint
);

CREATE TABLE {schema}.erased_keys (
    key_id text PRIMARY KEY,
    -- Why the update of its rows has yet to succeed.
    failure text,
    -- After a failure: whether the rows could not be cleared without triggers either, and whether a retry has failed.
    has_data boolean NOT NULL DEFAULT false,
    is_retried boolean NOT NULL DEFAULT false
);
CREATE INDEX ON {schema}.erased_keys (key_id) WHERE failure IS NOT NULL;
