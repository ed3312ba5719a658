//! The files of `migrations/`, embedded in the binary.
//!
//! They are listed by hand because sqlx's macro that reads the directory compiles a second copy of the Postgres driver, 31 crates in
//! all. A test compares the list with the directory.

use std::sync::LazyLock;

use sqlx::SqlStr;
use sqlx::migrate::{Migration, MigrationType, Migrator};

/// Number, name and SQL of each migration. The database stores the checksum of the SQL.
const FILES: [(i64, &str, &str); 6] = [
    (1, "create store", include_str!("../../../migrations/0001_create_store.sql")),
    (2, "add audit gap", include_str!("../../../migrations/0002_add_audit_gap.sql")),
    (3, "add digest", include_str!("../../../migrations/0003_add_digest.sql")),
    (4, "key by uid", include_str!("../../../migrations/0004_key_by_uid.sql")),
    (5, "let audit be trimmed", include_str!("../../../migrations/0005_let_audit_be_trimmed.sql")),
    (6, "add usage record", include_str!("../../../migrations/0006_add_usage_record.sql")),
];

pub(super) static MIGRATIONS: LazyLock<Migrator> = LazyLock::new(|| {
    let migration = |(number, name, text): (i64, &'static str, &'static str)| {
        Migration::new(number, name.into(), MigrationType::Simple, SqlStr::from_static(text), false)
    };
    Migrator::with_migrations(FILES.map(migration).into())
});
