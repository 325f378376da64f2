-- Version 0.2.4 has not recorded the objects of its setup, but has created them in the transaction of `checkpoint`.
-- That proves nothing after a restore, which creates the keys in another order.
UPDATE {schema}.reckon_state SET setup_objects = (
    WITH objects AS (SELECT * FROM {schema}.reckon_objects('{schema}'))
    SELECT array_agg(name) FROM objects
    WHERE created_by = (SELECT created_by FROM objects WHERE name = 'table checkpoint')
      AND (SELECT oid FROM pg_constraint WHERE conrelid = '{schema}.events'::regclass AND contype = 'p')
        < (SELECT oid FROM pg_constraint WHERE conrelid = '{schema}.checkpoint'::regclass AND contype = 'p'));

-- It has recorded the id of the table, which is also that of its file until a `VACUUM FULL`.
UPDATE {schema}.checkpoint SET table_id = pg_relation_filenode(tableoid) WHERE table_id <> pg_relation_filenode(tableoid);
