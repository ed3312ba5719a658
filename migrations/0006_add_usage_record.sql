-- The closed usage intervals of resources. Open intervals are in resource.body.

CREATE TABLE usage_record (
    log_index  bigint  NOT NULL,
    ordinal    integer NOT NULL,
    tenant_uid uuid    NOT NULL,
    uid        uuid    NOT NULL,
    from_ms    bigint  NOT NULL,
    to_ms      bigint  NOT NULL,
    body       json    NOT NULL,
    PRIMARY KEY (log_index, ordinal)
);
-- A statement reads a tenant's records resource by resource, so that it needs no memory for their sums.
CREATE INDEX usage_record_resource ON usage_record (tenant_uid, uid, to_ms);
COMMENT ON TABLE usage_record IS 'The intervals in which resources held billable quantities. The rows are identical on every replica, and are never changed or deleted. Those of the entries in audit_gap may be missing.';
COMMENT ON COLUMN usage_record.log_index IS 'Log index of the entry that closed the interval.';
COMMENT ON COLUMN usage_record.ordinal IS 'Position among the records of that entry.';
COMMENT ON COLUMN usage_record.tenant_uid IS 'Uid of the tenant. A tenant that reuses the name of a deleted one has another uid.';
COMMENT ON COLUMN usage_record.uid IS 'Uid of the resource.';
COMMENT ON COLUMN usage_record.from_ms IS 'Start of the interval (included), in milliseconds since 1970 UTC by the clock of State.';
COMMENT ON COLUMN usage_record.to_ms IS 'End of the interval (excluded), in the same unit.';
COMMENT ON COLUMN usage_record.body IS 'The whole record with its resource, meters and labels, byte for byte as the model wrote it.';
