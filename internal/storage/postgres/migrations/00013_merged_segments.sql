-- +goose Up
-- Small segments of the audit trail are merged. parts has the numbers of the merged ones. It is empty if the segment
-- waits for that.
ALTER TABLE trail_segment ADD COLUMN parts BYTEA NOT NULL DEFAULT '';
CREATE INDEX trail_segment_small ON trail_segment (file, account, region, seq, last_ms) WHERE length(parts) = 0 AND indexed = 1;

-- A search finds segments with more than a minute or an hour of events here, so it need not begin much later than its end.
CREATE INDEX trail_segment_medium ON trail_segment (last_ms) WHERE last_ms - first_ms > 60000;
CREATE INDEX trail_segment_long ON trail_segment (last_ms) WHERE last_ms - first_ms > 3600000;

-- Only events of earlier releases have IDs without a time.
CREATE INDEX trail_segment_ids ON trail_segment (last_ms) WHERE length(ids) > 0;
