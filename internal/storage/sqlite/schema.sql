-- Generated from the migrations. DO NOT EDIT.
-- To update it: go test ./internal/storage/sqlite -run TestNewestSchema -update

CREATE TABLE goose_db_version (
		id INTEGER PRIMARY KEY AUTOINCREMENT,
		version_id INTEGER NOT NULL,
		is_applied INTEGER NOT NULL,
		tstamp TIMESTAMP DEFAULT (datetime('now'))
	);

CREATE TABLE setting (
    name  TEXT PRIMARY KEY,
    value BLOB NOT NULL
, proof BLOB NOT NULL DEFAULT x'') STRICT, WITHOUT ROWID;

CREATE TABLE kms_key (
    account        TEXT    NOT NULL,
    region         TEXT    NOT NULL,
    id             TEXT    NOT NULL,
    version        INTEGER NOT NULL,
    created_ms     INTEGER NOT NULL,
    description    TEXT    NOT NULL,
    spec           TEXT    NOT NULL,
    usage          TEXT    NOT NULL,
    origin         TEXT    NOT NULL,
    state          TEXT    NOT NULL,
    deletion_ms    INTEGER NOT NULL, -- 0 unless state is PendingDeletion
    store_id       TEXT    NOT NULL, -- '' in the default store
    policy         TEXT    NOT NULL,
    tags           TEXT    NOT NULL, -- JSON: [["key","value"], …]
    material_id    TEXT    NOT NULL,
    wrapped        BLOB    NOT NULL, -- material under the root key
    backing_key_id TEXT    NOT NULL, due_ms INTEGER NOT NULL DEFAULT 0, primary_region TEXT NOT NULL DEFAULT '', details TEXT NOT NULL DEFAULT '{}', proof BLOB NOT NULL DEFAULT x'', ciphertext_format INTEGER NOT NULL DEFAULT 0,
    PRIMARY KEY (account, region, id)
) STRICT;

CREATE TABLE kms_alias (
    account    TEXT    NOT NULL,
    region     TEXT    NOT NULL,
    name       TEXT    NOT NULL,
    key_id     TEXT    NOT NULL,
    created_ms INTEGER NOT NULL,
    updated_ms INTEGER NOT NULL, proof BLOB NOT NULL DEFAULT x'',
    PRIMARY KEY (account, region, name),
    FOREIGN KEY (account, region, key_id) REFERENCES kms_key (account, region, id) ON DELETE CASCADE
) STRICT, WITHOUT ROWID;

CREATE TABLE kms_key_count (
    account TEXT    NOT NULL,
    region  TEXT    NOT NULL,
    keys    INTEGER NOT NULL,
    PRIMARY KEY (account, region)
) STRICT, WITHOUT ROWID;

CREATE TABLE kms_discard (
    seq            INTEGER PRIMARY KEY AUTOINCREMENT,
    account        TEXT NOT NULL,
    region         TEXT NOT NULL,
    id             TEXT NOT NULL,
    origin         TEXT NOT NULL,
    store_id       TEXT NOT NULL,
    backing_key_id TEXT NOT NULL, proof BLOB NOT NULL DEFAULT x'',
    UNIQUE (account, region, id)
) STRICT;

CREATE TABLE key_store (
    id                  TEXT    PRIMARY KEY,
    account             TEXT    NOT NULL,
    region              TEXT    NOT NULL,
    version             INTEGER NOT NULL,
    name                TEXT    NOT NULL,
    created_ms          INTEGER NOT NULL,
    cluster_id          TEXT    NOT NULL,
    cluster_certificate BLOB    NOT NULL,
    trust_anchor        TEXT    NOT NULL,
    state               TEXT    NOT NULL,
    error_code          TEXT    NOT NULL, -- '' unless state is FAILED
    last_error_code     TEXT    NOT NULL,
    attempt             INTEGER NOT NULL,
    password            BLOB    NOT NULL,
    candidate           BLOB    NOT NULL, -- empty unless a rotation is unfinished
    client              BLOB    NOT NULL, guesses INTEGER NOT NULL DEFAULT 0, password_version INTEGER NOT NULL DEFAULT 0, proxy TEXT NOT NULL DEFAULT 'null', proof BLOB NOT NULL DEFAULT x'',
    UNIQUE (account, region, name),
    CHECK (error_code = '' OR state = 'FAILED')
) STRICT;

CREATE TABLE cluster (
    account    TEXT    NOT NULL,
    region     TEXT    NOT NULL,
    id         TEXT    NOT NULL UNIQUE,
    version    INTEGER NOT NULL,
    created_ms INTEGER NOT NULL,
    body       TEXT    NOT NULL, proof BLOB NOT NULL DEFAULT x'',
    PRIMARY KEY (account, region, id)
) STRICT;

CREATE TABLE vpc (
    account    TEXT    NOT NULL,
    region     TEXT    NOT NULL,
    id         TEXT    NOT NULL UNIQUE,
    cidr       TEXT    NOT NULL,
    is_default INTEGER NOT NULL,
    tags       TEXT    NOT NULL, version INTEGER NOT NULL DEFAULT 0, dns TEXT NOT NULL DEFAULT '{"support":true,"hostnames":true}', -- JSON
    PRIMARY KEY (account, region, id)
) STRICT;

CREATE TABLE subnet (
    account    TEXT    NOT NULL,
    region     TEXT    NOT NULL,
    id         TEXT    NOT NULL UNIQUE,
    vpc_id     TEXT    NOT NULL REFERENCES vpc (id),
    zone       TEXT    NOT NULL,
    cidr       TEXT    NOT NULL,
    is_default INTEGER NOT NULL,
    tags       TEXT    NOT NULL, version INTEGER NOT NULL DEFAULT 0, options TEXT NOT NULL DEFAULT '{"hostnameType":"ip-name"}', acl_id TEXT NOT NULL DEFAULT '', acl_association TEXT NOT NULL DEFAULT '', -- JSON
    PRIMARY KEY (account, region, id)
) STRICT;

CREATE TABLE security_group (
    account     TEXT    NOT NULL,
    region      TEXT    NOT NULL,
    id          TEXT    NOT NULL UNIQUE,
    version     INTEGER NOT NULL,
    vpc_id      TEXT    NOT NULL REFERENCES vpc (id),
    name        TEXT    NOT NULL,
    description TEXT    NOT NULL,
    rules       TEXT    NOT NULL, -- JSON
    tags        TEXT    NOT NULL, requester TEXT NOT NULL DEFAULT '', retired INTEGER NOT NULL DEFAULT 0, -- JSON
    PRIMARY KEY (account, region, id),
    UNIQUE (vpc_id, name)
) STRICT;

CREATE TABLE network_interface (
    account     TEXT    NOT NULL,
    region      TEXT    NOT NULL,
    id          TEXT    NOT NULL UNIQUE,
    vpc_id      TEXT    NOT NULL REFERENCES vpc (id),
    subnet_id   TEXT    NOT NULL REFERENCES subnet (id),
    zone        TEXT    NOT NULL,
    address     TEXT    NOT NULL,
    mac         TEXT    NOT NULL,
    groups      TEXT    NOT NULL, -- JSON
    description TEXT    NOT NULL,
    requester   TEXT    NOT NULL,
    created_ms  INTEGER NOT NULL,
    tags        TEXT    NOT NULL, version INTEGER NOT NULL DEFAULT 0, source_dest_check INTEGER NOT NULL DEFAULT 1, client_token TEXT NOT NULL DEFAULT '', -- JSON
    PRIMARY KEY (account, region, id),
    UNIQUE (subnet_id, address)
) STRICT;

CREATE TABLE access_key (
    id            TEXT    PRIMARY KEY,
    account       TEXT    NOT NULL,
    principal_id  TEXT    NOT NULL,
    status        TEXT    NOT NULL CHECK (status IN ('Active', 'Inactive')),
    sealed_secret BLOB    NOT NULL,
    created_ms    INTEGER NOT NULL
, used_ms INTEGER NOT NULL DEFAULT 0, used_service TEXT NOT NULL DEFAULT '', used_region TEXT NOT NULL DEFAULT '', proof BLOB NOT NULL DEFAULT x'') STRICT, WITHOUT ROWID;

CREATE TABLE trail_segment (
    seq      INTEGER PRIMARY KEY AUTOINCREMENT,
    account  TEXT    NOT NULL,
    region   TEXT    NOT NULL,
    first_ms INTEGER NOT NULL,
    last_ms  INTEGER NOT NULL,
    count    INTEGER NOT NULL CHECK (count > 0),
    file     INTEGER NOT NULL, -- trail_file.seq; 0 before delivery
    ids      BLOB    NOT NULL, -- before data: searching it must not read data
    data     BLOB    NOT NULL
, indexed INTEGER NOT NULL DEFAULT 0, parts BLOB NOT NULL DEFAULT x'', counted INTEGER NOT NULL DEFAULT 0) STRICT;

CREATE TABLE trail_term (
    term    INTEGER NOT NULL,
    last_ms INTEGER NOT NULL,
    segment INTEGER NOT NULL,
    PRIMARY KEY (term, last_ms, segment)
) STRICT, WITHOUT ROWID;

CREATE TABLE trail_file (
    seq       INTEGER PRIMARY KEY AUTOINCREMENT,
    account   TEXT    NOT NULL,
    region    TEXT    NOT NULL,
    kind      TEXT    NOT NULL CHECK (kind IN ('log', 'digest')),
    path      TEXT    NOT NULL UNIQUE,
    start_ms  INTEGER NOT NULL,
    end_ms    INTEGER NOT NULL,
    digest    INTEGER NOT NULL, -- of a log: the digest that lists it; 0 before
    written   INTEGER NOT NULL,
    hash      TEXT    NOT NULL,
    file_hash TEXT    NOT NULL,
    oldest_ms INTEGER NOT NULL,
    newest_ms INTEGER NOT NULL,
    signature TEXT    NOT NULL
) STRICT;

CREATE TABLE network_acl (
    account    TEXT    NOT NULL,
    region     TEXT    NOT NULL,
    id         TEXT    NOT NULL UNIQUE,
    version    INTEGER NOT NULL,
    vpc_id     TEXT    NOT NULL REFERENCES vpc (id),
    is_default INTEGER NOT NULL,
    entries    TEXT    NOT NULL, -- JSON
    tags       TEXT    NOT NULL, -- JSON
    PRIMARY KEY (account, region, id)
) STRICT;

CREATE TABLE backup (
    account    TEXT    NOT NULL,
    region     TEXT    NOT NULL,
    id         TEXT    NOT NULL UNIQUE,
    version    INTEGER NOT NULL,
    created_ms INTEGER NOT NULL,
    body       TEXT    NOT NULL, proof BLOB NOT NULL DEFAULT x'',
    PRIMARY KEY (account, region, id)
) STRICT;

CREATE TABLE account (
    id         TEXT    PRIMARY KEY,
    name       TEXT    NOT NULL,
    created_ms INTEGER NOT NULL
, proof BLOB NOT NULL DEFAULT x'') STRICT, WITHOUT ROWID;

CREATE TABLE iam_entity (
    account    TEXT    NOT NULL REFERENCES account (id),
    kind       TEXT    NOT NULL CHECK (kind IN ('user', 'group', 'role')),
    name       TEXT    NOT NULL COLLATE NOCASE,
    id         TEXT    NOT NULL UNIQUE,
    version    INTEGER NOT NULL,
    path       TEXT    NOT NULL,
    created_ms INTEGER NOT NULL,
    boundary   TEXT    NOT NULL,
    attached   TEXT    NOT NULL,
    inline     TEXT    NOT NULL,
    groups     TEXT    NOT NULL,
    tags       TEXT    NOT NULL,
    role       TEXT    NOT NULL, name_key TEXT NOT NULL GENERATED ALWAYS AS (lower(name)) VIRTUAL, proof BLOB NOT NULL DEFAULT x'',
    PRIMARY KEY (account, kind, name)
) STRICT;

CREATE TABLE iam_policy (
    account     TEXT    NOT NULL REFERENCES account (id),
    name        TEXT    NOT NULL COLLATE NOCASE,
    id          TEXT    NOT NULL UNIQUE,
    version     INTEGER NOT NULL,
    path        TEXT    NOT NULL,
    description TEXT    NOT NULL,
    created_ms  INTEGER NOT NULL,
    updated_ms  INTEGER NOT NULL,
    in_effect   TEXT    NOT NULL,
    versions    TEXT    NOT NULL,
    next        INTEGER NOT NULL,
    tags        TEXT    NOT NULL, name_key TEXT NOT NULL GENERATED ALWAYS AS (lower(name)) VIRTUAL, proof BLOB NOT NULL DEFAULT x'',
    PRIMARY KEY (account, name)
) STRICT;

CREATE TABLE iam_provider (
    account     TEXT    NOT NULL REFERENCES account (id),
    url         TEXT    NOT NULL COLLATE NOCASE,
    version     INTEGER NOT NULL,
    plain       INTEGER NOT NULL,
    clients     TEXT    NOT NULL,
    thumbprints TEXT    NOT NULL,
    created_ms  INTEGER NOT NULL,
    tags        TEXT    NOT NULL, url_key TEXT NOT NULL GENERATED ALWAYS AS (lower(url)) VIRTUAL, registration TEXT NOT NULL DEFAULT 'null', client_secret BLOB NOT NULL DEFAULT x'', authorities TEXT NOT NULL DEFAULT '', confined INTEGER NOT NULL DEFAULT 0, proof BLOB NOT NULL DEFAULT x'',
    PRIMARY KEY (account, url)
) STRICT;

CREATE TABLE session (
    id            TEXT    PRIMARY KEY,
    account       TEXT    NOT NULL,
    principal_id  TEXT    NOT NULL,
    sealed_secret BLOB    NOT NULL,
    token_hash    BLOB    NOT NULL,
    created_ms    INTEGER NOT NULL,
    expires_ms    INTEGER NOT NULL,
    facts         TEXT    NOT NULL
, proof BLOB NOT NULL DEFAULT x'') STRICT, WITHOUT ROWID;

CREATE TABLE kms_grant (
    account      TEXT    NOT NULL,
    region       TEXT    NOT NULL,
    key_id       TEXT    NOT NULL,
    id           TEXT    NOT NULL,
    name         TEXT    NOT NULL,
    grantee      TEXT    NOT NULL,
    grantee_arn  TEXT    NOT NULL,
    retiring     TEXT    NOT NULL, -- '' where nobody was named
    retiring_arn TEXT    NOT NULL,
    issuer       TEXT    NOT NULL,
    fingerprint  TEXT    NOT NULL, -- '' for grants without a name
    created_ms   INTEGER NOT NULL,
    terms        TEXT    NOT NULL, proof BLOB NOT NULL DEFAULT x'', -- JSON: operations and constraints
    PRIMARY KEY (account, region, key_id, id),
    FOREIGN KEY (account, region, key_id) REFERENCES kms_key (account, region, id) ON DELETE CASCADE
) STRICT, WITHOUT ROWID;

CREATE TABLE kms_grant_count (
    account TEXT    NOT NULL,
    region  TEXT    NOT NULL,
    key_id  TEXT    NOT NULL,
    grants  INTEGER NOT NULL,
    PRIMARY KEY (account, region, key_id),
    FOREIGN KEY (account, region, key_id) REFERENCES kms_key (account, region, id) ON DELETE CASCADE
) STRICT, WITHOUT ROWID;

CREATE TABLE kms_last_usage (
    account    TEXT    NOT NULL,
    region     TEXT    NOT NULL,
    key_id     TEXT    NOT NULL,
    operation  TEXT    NOT NULL,
    used_ms    INTEGER NOT NULL,
    event_id   TEXT    NOT NULL,
    request_id TEXT    NOT NULL,
    PRIMARY KEY (account, region, key_id),
    FOREIGN KEY (account, region, key_id) REFERENCES kms_key (account, region, id) ON DELETE CASCADE
) STRICT, WITHOUT ROWID;

CREATE TABLE kms_usage_tracking (
    started_ms INTEGER NOT NULL
) STRICT;

CREATE TABLE audit_packed (
    position INTEGER NOT NULL
) STRICT;

CREATE TABLE iam_role_deletion (
    account  TEXT    NOT NULL REFERENCES account (id),
    id       TEXT    NOT NULL,
    ended_ms INTEGER NOT NULL,
    PRIMARY KEY (account, id)
) STRICT, WITHOUT ROWID;

CREATE TABLE "audit_batch" (
    seq    INTEGER PRIMARY KEY AUTOINCREMENT,
    events BLOB    NOT NULL,
    after  INTEGER NOT NULL
) STRICT;

CREATE TABLE unclaimed_backing_key (
    backing_key_id TEXT    PRIMARY KEY,
    store_id       TEXT    NOT NULL,
    requested_ms   INTEGER NOT NULL,
    abandoned      INTEGER NOT NULL -- 1: no KMS key may use it any more
, proof BLOB NOT NULL DEFAULT x'') STRICT, WITHOUT ROWID;

CREATE TABLE change_count (
    newest INTEGER NOT NULL
, journal INTEGER NOT NULL DEFAULT 0) STRICT;

CREATE TABLE refusal (
    id          TEXT    NOT NULL PRIMARY KEY,
    account     TEXT    NOT NULL,
    refused_ms  INTEGER NOT NULL,
    explanation BLOB    NOT NULL
) STRICT;

CREATE TABLE backup_part (
    id   TEXT    NOT NULL, -- of the backup
    part INTEGER NOT NULL,
    data BLOB    NOT NULL,
    PRIMARY KEY (id, part)
) STRICT;

CREATE TABLE kms_key_use (
    day       INTEGER NOT NULL, -- since 1970
    account   TEXT    NOT NULL,
    region    TEXT    NOT NULL,
    key_id    TEXT    NOT NULL,
    principal TEXT    NOT NULL,
    operation TEXT    NOT NULL,
    succeeded INTEGER NOT NULL,
    refused   INTEGER NOT NULL,
    last_ms   INTEGER NOT NULL,
    PRIMARY KEY (day, account, region, key_id, principal, operation)
) STRICT, WITHOUT ROWID;

CREATE TABLE iam_list (
    account TEXT NOT NULL,
    list    TEXT NOT NULL, -- 'user', 'group', 'role' or 'policy'; 'attached' or 'boundary' of a policy, 'member' of a group
    name    TEXT NOT NULL, -- the policy's ARN, or the group's name in lower case
    id      TEXT NOT NULL,
    PRIMARY KEY (account, list, name, id)
) STRICT, WITHOUT ROWID;

CREATE TABLE iam_list_length (
    account TEXT    NOT NULL,
    list    TEXT    NOT NULL,
    name    TEXT    NOT NULL,
    length  INTEGER NOT NULL,
    PRIMARY KEY (account, list, name)
) STRICT, WITHOUT ROWID;

CREATE TABLE cluster_copy (
    id       TEXT PRIMARY KEY, -- of the backup
    serial   INTEGER NOT NULL, -- orders the backups of a cluster; 0 if unknown
    kind     TEXT NOT NULL,
    manifest BLOB NOT NULL -- sealed; empty if unknown
, proof BLOB NOT NULL DEFAULT x'') STRICT;

CREATE TABLE account_alias (
    account TEXT PRIMARY KEY REFERENCES account (id),
    alias   TEXT NOT NULL UNIQUE
, proof BLOB NOT NULL DEFAULT x'') STRICT, WITHOUT ROWID;

CREATE TABLE iam_instance_profile (
    account    TEXT    NOT NULL REFERENCES account (id),
    name       TEXT    NOT NULL,
    name_key   TEXT    NOT NULL GENERATED ALWAYS AS (lower(name)) VIRTUAL,
    id         TEXT    NOT NULL UNIQUE,
    version    INTEGER NOT NULL,
    path       TEXT    NOT NULL,
    created_ms INTEGER NOT NULL,
    role_id    TEXT    NOT NULL,
    tags       TEXT    NOT NULL, proof BLOB NOT NULL DEFAULT x'',
    UNIQUE (account, name_key)
) STRICT;

CREATE TABLE kms_test_ciphertext (
    account    TEXT NOT NULL,
    region     TEXT NOT NULL,
    key_id     TEXT NOT NULL,
    ciphertext TEXT NOT NULL, proof BLOB NOT NULL DEFAULT x'',
    PRIMARY KEY (account, region, key_id),
    FOREIGN KEY (account, region, key_id) REFERENCES kms_key (account, region, id) ON DELETE CASCADE
) STRICT, WITHOUT ROWID;

CREATE TABLE remains (
    seq    INTEGER PRIMARY KEY,
    source TEXT NOT NULL, -- the table, or '' for the whole file
    purge  TEXT NOT NULL DEFAULT '' -- ID of the purge that will remove the mark
) STRICT;

CREATE TABLE iam_revocation (
    account    TEXT    NOT NULL,
    name       TEXT    NOT NULL,
    target     TEXT    NOT NULL,
    person     TEXT    NOT NULL,
    created_ms INTEGER NOT NULL,
    until_ms   INTEGER NOT NULL,
    barred     INTEGER NOT NULL, proof BLOB NOT NULL DEFAULT x'',
    PRIMARY KEY (account, name, target, person)
) STRICT, WITHOUT ROWID;

CREATE TABLE sign_in (
    id         TEXT    NOT NULL PRIMARY KEY,
    person     BLOB    NOT NULL,
    holder     TEXT    NOT NULL,
    role_id    TEXT    NOT NULL,
    expires_ms INTEGER NOT NULL,
    sealed     BLOB    NOT NULL
, proof BLOB NOT NULL DEFAULT x'') STRICT;

CREATE TABLE trail_minute (
    account          TEXT    NOT NULL,
    region           TEXT    NOT NULL,
    minute           INTEGER NOT NULL, -- since 1970
    succeeded        INTEGER NOT NULL,
    failed           INTEGER NOT NULL,
    first_failure_ms INTEGER NOT NULL, -- 0 if none failed
    last_failure_ms  INTEGER NOT NULL,
    PRIMARY KEY (account, region, minute)
) STRICT, WITHOUT ROWID;

CREATE TABLE org_policy (
    id          TEXT PRIMARY KEY,
    kind        TEXT NOT NULL,
    name        TEXT NOT NULL,
    description TEXT NOT NULL,
    document    TEXT NOT NULL,
    tags        TEXT NOT NULL,
    proof       BLOB NOT NULL
) STRICT;

CREATE TABLE org_target (
    id          TEXT    PRIMARY KEY,
    scps        TEXT    NOT NULL,
    rcps        TEXT    NOT NULL,
    tags        TEXT    NOT NULL,
    email       TEXT    NOT NULL,
    access_role TEXT    NOT NULL,
    closed_ms   INTEGER NOT NULL,
    reopened_ms INTEGER NOT NULL,
    proof       BLOB NOT NULL
) STRICT;

INSERT INTO audit_packed (position) VALUES
    (0);

INSERT INTO change_count (newest, journal) VALUES
    (0, 0);

INSERT INTO goose_db_version (id, version_id, is_applied) VALUES
    (1, 0, 1),
    (10, 10, 1),
    (11, 11, 1),
    (12, 12, 1),
    (13, 13, 1),
    (14, 14, 1),
    (15, 15, 1),
    (16, 16, 1),
    (17, 17, 1),
    (18, 18, 1),
    (19, 19, 1),
    (2, 1, 1),
    (20, 20, 1),
    (21, 21, 1),
    (22, 22, 1),
    (23, 23, 1),
    (24, 24, 1),
    (25, 25, 1),
    (26, 26, 1),
    (27, 27, 1),
    (28, 28, 1),
    (29, 29, 1),
    (3, 2, 1),
    (30, 30, 1),
    (31, 31, 1),
    (32, 32, 1),
    (33, 33, 1),
    (34, 34, 1),
    (35, 35, 1),
    (36, 36, 1),
    (37, 37, 1),
    (38, 38, 1),
    (39, 39, 1),
    (4, 3, 1),
    (40, 40, 1),
    (41, 41, 1),
    (42, 42, 1),
    (43, 43, 1),
    (44, 44, 1),
    (45, 45, 1),
    (46, 46, 1),
    (5, 4, 1),
    (6, 5, 1),
    (7, 6, 1),
    (8, 8, 1),
    (9, 9, 1);

INSERT INTO setting (name, value, proof) VALUES
    ('oldest schema', X'3436', X'');

DELETE FROM sqlite_sequence;

INSERT INTO sqlite_sequence (name, seq) VALUES
    ('goose_db_version', 46);

CREATE INDEX kms_key_store ON kms_key (store_id) WHERE store_id <> '';

CREATE INDEX kms_alias_key ON kms_alias (account, region, key_id, name);

CREATE UNIQUE INDEX vpc_default ON vpc (account, region) WHERE is_default;

CREATE INDEX network_interface_requester ON network_interface (requester) WHERE requester <> '';

CREATE INDEX trail_segment_file ON trail_segment (file, account, region, seq);

CREATE INDEX trail_segment_age ON trail_segment (last_ms);

CREATE INDEX trail_file_planned ON trail_file (seq) WHERE written = 0;

CREATE INDEX trail_file_scope ON trail_file (account, region, kind, seq);

CREATE INDEX trail_file_digest ON trail_file (digest, seq) WHERE kind = 'log';

CREATE UNIQUE INDEX network_interface_token ON network_interface (account, region, client_token) WHERE client_token <> '';

CREATE INDEX network_interface_address ON network_interface (vpc_id, address);

CREATE UNIQUE INDEX network_acl_default ON network_acl (vpc_id) WHERE is_default;

CREATE INDEX kms_key_due ON kms_key (due_ms) WHERE due_ms > 0;

CREATE INDEX kms_key_id ON kms_key (id);

CREATE INDEX session_by_end ON session (expires_ms);

CREATE INDEX access_key_by_principal ON access_key (account, principal_id);

CREATE INDEX kms_grant_grantee ON kms_grant (account, region, key_id, grantee, id);

CREATE INDEX kms_grant_retiring ON kms_grant (region, retiring, id) WHERE retiring <> '';

CREATE UNIQUE INDEX kms_grant_fingerprint ON kms_grant (account, region, key_id, fingerprint) WHERE fingerprint <> '';

CREATE INDEX iam_role_deletion_by_end ON iam_role_deletion (ended_ms);

CREATE UNIQUE INDEX iam_entity_name ON iam_entity (account, kind, name_key);

CREATE UNIQUE INDEX iam_policy_name ON iam_policy (account, name_key);

CREATE UNIQUE INDEX iam_provider_url ON iam_provider (account, url_key);

CREATE INDEX kms_key_deletion ON kms_key (deletion_ms) WHERE deletion_ms > 0;

CREATE INDEX kms_key_expiry ON kms_key (due_ms) WHERE due_ms > 0 AND deletion_ms = 0 AND origin = 'EXTERNAL';

CREATE INDEX refusal_by_time ON refusal (refused_ms);

CREATE INDEX trail_segment_unindexed ON trail_segment (last_ms) WHERE indexed = 0;

CREATE INDEX trail_segment_small ON trail_segment (file, account, region, seq, last_ms) WHERE length(parts) = 0 AND indexed = 1;

CREATE INDEX trail_segment_medium ON trail_segment (last_ms) WHERE last_ms - first_ms > 60000;

CREATE INDEX trail_segment_long ON trail_segment (last_ms) WHERE last_ms - first_ms > 3600000;

CREATE INDEX trail_segment_ids ON trail_segment (last_ms) WHERE length(ids) > 0;

CREATE INDEX iam_list_id ON iam_list (id);

CREATE TRIGGER iam_list_inserted AFTER INSERT ON iam_list BEGIN
    INSERT INTO iam_list_length (account, list, name, length) VALUES (NEW.account, NEW.list, NEW.name, 1)
        ON CONFLICT (account, list, name) DO UPDATE SET length = length + 1;
END;

CREATE TRIGGER iam_list_deleted AFTER DELETE ON iam_list BEGIN
    UPDATE iam_list_length SET length = length - 1 WHERE account = OLD.account AND list = OLD.list AND name = OLD.name;
    DELETE FROM iam_list_length WHERE account = OLD.account AND list = OLD.list AND name = OLD.name AND length = 0;
END;

CREATE VIEW iam_listed (account, list, name, id) AS
    SELECT account, kind, '', id FROM iam_entity
    UNION ALL SELECT account, 'boundary', boundary, id FROM iam_entity WHERE boundary <> ''
    UNION ALL SELECT account, 'attached', value, iam_entity.id FROM iam_entity, json_each(attached) j WHERE j.type = 'text'
    UNION ALL SELECT account, 'member', lower(value), iam_entity.id FROM iam_entity, json_each(groups) j WHERE j.type = 'text';

CREATE TRIGGER iam_entity_inserted AFTER INSERT ON iam_entity BEGIN
    INSERT INTO iam_list SELECT * FROM iam_listed WHERE id = NEW.id ON CONFLICT DO NOTHING;
END;

CREATE TRIGGER iam_entity_updated AFTER UPDATE ON iam_entity
WHEN (OLD.attached, OLD.boundary, OLD.groups) <> (NEW.attached, NEW.boundary, NEW.groups) BEGIN
    DELETE FROM iam_list WHERE id = NEW.id;
    INSERT INTO iam_list SELECT * FROM iam_listed WHERE id = NEW.id ON CONFLICT DO NOTHING;
END;

CREATE TRIGGER iam_entity_deleted AFTER DELETE ON iam_entity BEGIN
    DELETE FROM iam_list WHERE id = OLD.id;
END;

CREATE TRIGGER iam_policy_inserted AFTER INSERT ON iam_policy BEGIN
    INSERT INTO iam_list VALUES (NEW.account, 'policy', '', NEW.id);
END;

CREATE TRIGGER iam_policy_deleted AFTER DELETE ON iam_policy BEGIN
    DELETE FROM iam_list WHERE id = OLD.id;
END;

CREATE UNIQUE INDEX kms_key_external ON kms_key (store_id, backing_key_id) WHERE origin = 'EXTERNAL_KEY_STORE';

CREATE TRIGGER kms_key_remains AFTER DELETE ON kms_key BEGIN
    INSERT INTO remains (source) VALUES ('kms_key');
END;

CREATE TRIGGER kms_material_remains AFTER UPDATE ON kms_key
WHEN length(OLD.wrapped) > 0 AND OLD.wrapped <> NEW.wrapped OR instr(OLD.details, '"wrapped"') > 0 AND OLD.details <> NEW.details BEGIN
    INSERT INTO remains (source) VALUES ('kms_key');
END;

CREATE TRIGGER backup_part_remains AFTER DELETE ON backup_part BEGIN
    INSERT INTO remains (source) VALUES ('backup_part');
END;

CREATE INDEX sign_in_person ON sign_in (person);

CREATE INDEX sign_in_expires ON sign_in (expires_ms);

CREATE INDEX trail_segment_uncounted ON trail_segment (last_ms) WHERE counted < count;
