//! Wire types between Rempart's machines, generated from the `.proto` files beside this crate.
//!
//! Only messages that cross a machine boundary live here. The tenant API is in `rempart-api`.

/// The session between a hypervisor agent and the controllers (`agent/v1/agent.proto`).
#[allow(missing_docs, unreachable_pub, clippy::all, rust_2018_idioms)]
pub mod agent {
    /// Version 1.
    pub mod v1 {
        tonic::include_proto!("rempart.agent.v1");
    }
}

/// Backups of volumes (`backup/v1/backup.proto`), and the relay for those of the control plane (`backup/v1/relay.proto`).
#[allow(missing_docs, unreachable_pub, clippy::all, rust_2018_idioms)]
pub mod backup {
    /// Maximum size of a message of the relay, which holds one file or one listing.
    pub const MAX_RELAY_MESSAGE_BYTES: usize = 64 << 20;
    /// Time limit of a host for one request of the relay.
    pub const RELAY_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(200);

    /// Version 1.
    pub mod v1 {
        tonic::include_proto!("rempart.backup.v1");
    }
}

/// Bytes of images (`blob/v1/blob.proto`).
#[allow(missing_docs, unreachable_pub, clippy::all, rust_2018_idioms)]
pub mod blob {
    /// Version 1.
    pub mod v1 {
        tonic::include_proto!("rempart.blob.v1");
    }
}

pub mod console;

/// Enrolment: issues certificates to controllers and hosts (`enrol/v1/enrol.proto`).
#[allow(missing_docs, unreachable_pub, clippy::all, rust_2018_idioms)]
pub mod enrol {
    /// Version 1.
    pub mod v1 {
        tonic::include_proto!("rempart.enrol.v1");
    }
}

/// Metrics of instances (`metrics/v1/metrics.proto`).
#[allow(missing_docs, unreachable_pub, clippy::all, rust_2018_idioms)]
pub mod metrics {
    /// Version 1.
    pub mod v1 {
        tonic::include_proto!("rempart.metrics.v1");
    }
}

/// Consensus and leader calls between controller replicas (`raft/v1/raft.proto`).
#[allow(missing_docs, unreachable_pub, clippy::all, rust_2018_idioms)]
pub mod raft {
    /// Version 1.
    pub mod v1 {
        tonic::include_proto!("rempart.raft.v1");
    }
}

pub mod refusal;

/// Many unary calls on one stream (`trunk/v1/trunk.proto`).
#[allow(missing_docs, unreachable_pub, clippy::all, rust_2018_idioms)]
pub mod trunk {
    /// Version 1.
    pub mod v1 {
        tonic::include_proto!("rempart.trunk.v1");
    }
}
