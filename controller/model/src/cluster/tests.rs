mod recovery;
mod region;
mod replicas;
mod upgrade;
