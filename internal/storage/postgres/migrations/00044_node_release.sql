-- +goose Up
-- The node's release, and the newest migration that it knows. Older releases write neither.
ALTER TABLE node
    ADD COLUMN release TEXT NOT NULL DEFAULT '0.11.0 or older',
    ADD COLUMN schema BIGINT NOT NULL DEFAULT 43,
    ADD COLUMN overdue TIMESTAMPTZ; -- when Tidy first found the node unresponsive

INSERT INTO setting (name, value) VALUES ('oldest schema', convert_to('43', 'UTF8'))
    ON CONFLICT (name) DO UPDATE SET value = excluded.value;

-- A node checks that setting before it joins, and the upgrade can finish between the two steps.
-- With the lock, Node.FinishUpgrade either finds the new row, or the trigger finds the new value.
CREATE OR REPLACE FUNCTION admit_node() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    oldest BIGINT;
BEGIN
    LOCK TABLE setting IN ROW SHARE MODE;
    SELECT substring(encode(value, 'escape') FROM '^[0-9]{1,9}$') INTO oldest
        FROM setting WHERE name = 'oldest schema';

    IF NEW.schema < oldest THEN
        RAISE 'the installation was upgraded, and this version of keyward can no longer join it';
    END IF;
    RETURN NEW;
END $$;

CREATE TRIGGER node_admitted BEFORE INSERT ON node FOR EACH ROW EXECUTE FUNCTION admit_node();
